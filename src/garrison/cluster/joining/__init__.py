"""A node that joins another cluster, or gets another name."""
