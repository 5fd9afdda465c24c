"""The benchmark scenarios.

Each module has a `run_..._benchmark(run)` function that drives the load and records the results.
"""
