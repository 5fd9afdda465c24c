"""Makes the reference pages from the code: configuration, commands, API and metrics."""
