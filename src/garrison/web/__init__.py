"""HTTP/1.1 over TLS on a node's port, with limits on everything that a peer can hold open.

`port` listens, `request` reads the request, `response` sends the response. `garrison.api` and `garrison.console` supply
the applications.
"""
