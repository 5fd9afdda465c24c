"""Synchronizes the files that are identical on every node: group folders, custom rules, decoders, lists and the
enrollment password.
"""
