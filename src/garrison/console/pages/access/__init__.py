"""The pages about users, roles and rights."""
