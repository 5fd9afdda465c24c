"""Generates similar synthetic hosts for `garrison bench inventory`, and runs the measurements on them."""
