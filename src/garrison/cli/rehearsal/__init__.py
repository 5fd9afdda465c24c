"""`garrison rehearse`, `hunt`, `quiet` and `jobs`: long jobs over the history of all nodes."""
