"""Similar hosts for `garrison bench inventory`, and the measurements with them."""
