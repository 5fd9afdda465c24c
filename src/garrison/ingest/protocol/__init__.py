"""The sans-I/O protocol logic of one agent's session: it takes received data and returns effects to perform."""
