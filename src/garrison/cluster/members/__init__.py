"""Manages which nodes are members of the cluster engine (NATS JetStream)."""
