"""Agent enrollment on port 1515, where agents request their id and key."""
