"""Sends the alerts of a node to other systems, at least once and in order. See docs/outputs.md."""
