"""Selections of host states as SQL on the store: kinds of rows, conditions, and changes."""
