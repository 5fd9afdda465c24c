"""The pages, one module for each topic. `routes()` of a module returns the paths that it serves."""
