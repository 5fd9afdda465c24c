"""Limits on peers: rates, queues that are fair to source addresses, and numbers of connections."""
