"""The agents of the cluster: their names, keys, groups and status."""
