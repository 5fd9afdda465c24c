"""`garrison rehearse` (rule backtest), `hunt`, `quiet` and `jobs`: long-running jobs over the event history of all
nodes.
"""
