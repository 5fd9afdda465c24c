"""The acceptor processes, and the hub's side of them."""
