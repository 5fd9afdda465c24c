"""The `nats-server` process of an engine member."""
