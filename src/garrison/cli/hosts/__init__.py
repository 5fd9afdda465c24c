"""`garrison hosts`: searches in the states of all hosts, and their differences."""
