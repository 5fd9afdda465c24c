"""The API endpoints for rules, decoders and CDB lists."""
