"""Clusters on real networks: every host has a network namespace. `make test-network` runs these tests."""
