"""Editing of rules, lists and group files: drafts, diffs, and log test results."""
