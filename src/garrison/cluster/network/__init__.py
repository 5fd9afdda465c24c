"""Finds a node's own entry in `<nodes>`, and runs the network checks of `garrison cluster doctor`."""
