"""The state of every host, now and at any moment before: inventory, watched files, assessments, rootcheck.

Every trusted node applies the same log of the agents' messages to its own SQLite file, so that all reads are local.
Source: docs/decisions/033-host-states.md.
"""
