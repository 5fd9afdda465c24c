"""Counts the log lines that each fault loses. Five agents send 500 numbered lines a second to one node."""
