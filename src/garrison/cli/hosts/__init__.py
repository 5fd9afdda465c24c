"""`garrison hosts`: searches the inventory of all hosts, and compares hosts."""
