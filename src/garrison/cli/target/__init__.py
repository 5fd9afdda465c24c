"""The node that a command talks to: on this host, or over HTTPS. Contexts and the log-in."""
