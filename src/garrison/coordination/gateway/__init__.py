"""How a restricted node reaches the cluster: only through a trusted one, by a table of rights."""
