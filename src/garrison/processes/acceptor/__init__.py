"""The acceptor processes, which hold agent connections, and the code in the main process that manages them."""
