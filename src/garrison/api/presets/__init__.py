"""Ready configurations for agent groups, with which hosts send the events that the rules need."""
