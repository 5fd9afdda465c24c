"""The status of each agent, and its exchange between nodes."""
