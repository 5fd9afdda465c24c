"""`<integration>`: a script of the site gets each alert."""
