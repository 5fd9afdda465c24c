"""The sections of `ossec.conf` that send alerts to other systems. See docs/outputs.md."""
