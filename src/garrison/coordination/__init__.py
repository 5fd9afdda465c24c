"""The cluster engine, NATS JetStream: its certificates, its supervised process, and the Protocols (`link`) that wrap
it.
"""
