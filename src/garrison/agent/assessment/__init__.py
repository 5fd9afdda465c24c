"""Configuration assessment (SCA): policies in YAML, their checks on the host, and the results."""
