"""Basic parts for all other packages: clock, tasks, errors, files, logs."""
