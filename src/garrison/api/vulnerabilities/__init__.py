"""The API endpoints for vulnerability findings, triage decisions and the vulnerability feed.

See docs/vulnerabilities.md.
"""
