"""Alerts as messages of the chat and paging services that Apprise knows."""
