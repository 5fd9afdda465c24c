"""Terminal helpers that all commands share: tables, confirmation prompts, errors, shell completion and man pages."""
