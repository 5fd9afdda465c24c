"""`<syslog_output>`: alerts as syslog messages."""
