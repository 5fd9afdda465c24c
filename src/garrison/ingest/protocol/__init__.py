"""The session of one agent, without its socket: data in, effects out."""
