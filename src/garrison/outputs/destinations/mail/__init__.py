"""Alerts and daily reports by mail."""
