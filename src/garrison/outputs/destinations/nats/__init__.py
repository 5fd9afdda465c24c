"""Alerts as messages of a NATS stream."""
