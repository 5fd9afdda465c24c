"""Evaluates Sigma rules alongside the Wazuh rule tree: maps their log sources, indexes them, and builds their
verdicts.
"""
