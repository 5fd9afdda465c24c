"""The pages about the inventory, files and assessment of hosts."""
