"""`<integration>`: passes each alert to a user-provided script."""
