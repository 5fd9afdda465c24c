"""Stores the current and past state of every host: inventory, monitored files (FIM), SCA results and rootcheck
findings.

Every trusted node applies the same log of the agents' messages to its own SQLite file, so that all reads are local.
Source: docs/decisions/033-host-states.md.
"""
