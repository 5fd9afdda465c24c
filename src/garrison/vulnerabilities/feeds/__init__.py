"""The advisories of the distributions: one reader for each format, and the signed file that holds them all."""
