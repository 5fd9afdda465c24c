"""Decides whether one package is affected by one CVE, and gives the reason. Pure."""
