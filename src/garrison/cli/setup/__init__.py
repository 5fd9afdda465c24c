"""Commands that create and check a configuration."""
