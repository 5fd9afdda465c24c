"""The pages about nodes and the cluster as a whole."""
