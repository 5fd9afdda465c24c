"""Sigma rules beside the rule tree: their log sources, their index, and their verdict."""
