"""Operations on users, roles, policies and tokens, and the check of each caller."""
