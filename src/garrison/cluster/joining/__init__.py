"""Handles a node that joins a different cluster or is renamed."""
