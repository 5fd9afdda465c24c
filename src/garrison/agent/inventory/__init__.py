"""The inventory of the host (syscollector): system, packages, processes, ports, accounts, services."""
