"""Records which account changed what, and when."""
