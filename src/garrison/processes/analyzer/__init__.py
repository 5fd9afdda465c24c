"""The analyzer process, and the hub's side of it."""
