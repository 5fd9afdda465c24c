"""The way of host states through the cluster: into the log, and from the log into the file of every trusted node."""
