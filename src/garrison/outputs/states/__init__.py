"""The present inventory and vulnerabilities of all hosts in the indexes `wazuh-states-*`."""
