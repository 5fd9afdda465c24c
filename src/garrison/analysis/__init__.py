"""The analysis: compiles ruleset files, and has the native core return a verdict for each event.

Only `ruleset_reader` and `memory_store` do I/O.
"""
