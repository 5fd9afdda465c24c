"""Replicates host states: nodes append them to the cluster's log, and every trusted node applies that log to its SQLite
file.
"""
