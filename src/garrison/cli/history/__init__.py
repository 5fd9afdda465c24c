"""`garrison search` and `garrison history`."""
