"""Parts that the scanning modules share: tables, their synchronization with a manager, and their lifetime."""
