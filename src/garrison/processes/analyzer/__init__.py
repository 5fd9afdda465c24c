"""The child process that analyzes events, and its client in the main process."""
