"""The catalog of MITRE ATT&CK for Enterprise. LICENSE.txt has the terms of its data."""
