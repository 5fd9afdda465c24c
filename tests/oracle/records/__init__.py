"""Plain and slow forms of the records that the core writes."""
