"""`garrison feeds` and `garrison vulnerabilities`."""
