"""Simulates the control plane with virtual time and seeded network faults, and checks invariants; see `world`."""
