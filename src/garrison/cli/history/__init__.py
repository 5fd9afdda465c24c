"""`garrison search`, `garrison alerts` and `garrison history`."""
