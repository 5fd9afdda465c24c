"""Vulnerable packages of all hosts: findings, decisions, alerts and exports. See docs/vulnerabilities.md."""
