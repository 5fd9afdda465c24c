"""The server for agent connections on port 1514, the counterpart of wazuh-remoted."""
