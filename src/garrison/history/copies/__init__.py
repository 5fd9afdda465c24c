"""Copies of segments on another node and in an S3 bucket, so that the history survives its node."""
