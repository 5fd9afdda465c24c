"""Computes vulnerability findings by matching the hosts' packages against the feed.

It runs in a child process, which starts on demand.
"""
