"""The cluster raises the same alerts as one undisturbed analyzer: `make equivalence`."""
