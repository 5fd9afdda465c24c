"""Filters for the agent list, and bulk actions on many agents."""
