"""The request and response types that CLI tools and nodes exchange, by topic.

`garrison.core.rpc` describes how a request is registered.
"""
