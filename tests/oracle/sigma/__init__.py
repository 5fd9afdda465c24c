"""A plain evaluation of Sigma rules in Python, without an index. Tests compare the core with it."""
