"""The tests in `installed` need root and `make packages`. They run only if the command line names them."""

collect_ignore = ["installed"]
