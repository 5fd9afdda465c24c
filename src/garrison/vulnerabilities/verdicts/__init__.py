"""The verdict about one package and one CVE, with its reason. Pure."""
