"""The API endpoints for nodes and for the cluster."""
