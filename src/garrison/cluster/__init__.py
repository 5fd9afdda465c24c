"""Cluster management: the master's duties, and the status and commands that every node offers."""
