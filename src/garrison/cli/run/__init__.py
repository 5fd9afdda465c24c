"""Commands that run a node, an agent or a benchmark in the foreground."""
