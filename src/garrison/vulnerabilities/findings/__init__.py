"""The join of verdicts and hosts. It runs in a child process, which starts on demand."""
