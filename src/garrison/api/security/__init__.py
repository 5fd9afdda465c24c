"""The API endpoints for users, roles, policies and tokens, and the authentication and authorization of callers."""
