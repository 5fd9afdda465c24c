"""Receives and sends control requests, both from CLI tools on this host and between nodes."""
