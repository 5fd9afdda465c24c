"""The behavior that all commands share: tables, questions, errors, completion and man pages."""
