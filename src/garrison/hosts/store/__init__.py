"""From the messages of agents to rows in the store, and the answers to integrity checks."""
