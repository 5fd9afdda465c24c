"""The history of a node: its alerts and events as Parquet files with typed columns. See docs/history.md.

    log file   [ sealed | sealed | sealed | not yet ]      alerts.json, or the spool of events
                   ▼        ▼        ▼
               segment  segment  segment                    logs/history/KIND/DAY/NAME.parquet

A segment is derived from a byte range of one log file, and its name identifies that range. No other state exists. A
reader takes the segments and the bytes that no segment covers, so it sees each record once, at any moment and after any
crash.
"""
