"""The HTTP API for programs written for Wazuh 4.x, on port 55000.

The modules for the response envelope, parameters, query language, permissions and routes do no I/O. `http` speaks HTTP,
`backend` connects the API to the node, and `ports` declares the protocols between both. Source:
docs/protocol/http-api.md.
"""
