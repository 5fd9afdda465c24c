"""The description of a node, certificates from the cluster's key, and identities issued to restricted nodes."""
