"""Turns agent messages into rows of the host state store, and builds the responses to integrity checks."""
