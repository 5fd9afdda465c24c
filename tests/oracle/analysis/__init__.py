"""A plain evaluation of decoders and XML rules, with which tests compare the core.

It has no prefilter, index, cache of results, time limit or eviction. Its memory is a dictionary. The expressions use
atomic groups, because some releases of Python 3.11 mishandle a possessive quantifier on a group.
"""
