"""The command-line programs: thin wrappers around the other packages."""
