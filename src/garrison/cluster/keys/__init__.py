"""Manages the cluster key, the identities issued to nodes, and key rotation while the nodes run."""
