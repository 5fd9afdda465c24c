"""Parses `etc/ossec.conf` and related configuration files into immutable values, and reports all errors at once."""
