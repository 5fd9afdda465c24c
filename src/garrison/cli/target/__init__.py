"""Selects and connects to the node that a CLI command addresses, locally or over HTTPS.

Includes saved contexts and login.
"""
