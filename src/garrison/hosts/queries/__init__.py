"""Queries the store of host states with SQL: kinds of rows, filter conditions, and changes over time."""
