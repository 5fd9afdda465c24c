"""The place of a node in the network: its own entry of `<nodes>`, and the checks of `garrison cluster doctor`."""
