"""Detects configuration drift: settings and files that should be equal on all nodes but differ."""
