"""Users, roles, policies and tokens: the accounts of a cluster, and their rights."""
