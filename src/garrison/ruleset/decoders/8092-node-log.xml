<!--
  The logs of a node:
    2026/11/25 01:51:24 wazuh-managerd: WARNING: (1408): Invalid ID 007 for the source ip: '203.0.113.9' (name 'web').
    2026/11/25 01:51:24 INFO: [Master] [Main] This node (node01) is the master now
-->

<decoder name="node-log">
  <prematch type="pcre2">^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d (?:wazuh-\w+: )?(?:DEBUG|INFO|WARNING|ERROR|CRITICAL): </prematch>
</decoder>

<!-- A line may contain text from a peer, so the patterns read an address only at fixed positions. -->
<decoder name="our-node-log-fields">
  <parent>node-log</parent>
  <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?([A-Z]+): </regex>
  <order>severity</order>
</decoder>

<decoder name="our-node-log-fields">
  <parent>node-log</parent>
  <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}(?:\(1408\): Invalid ID \S{1,16} for the source ip: '|\(1213\): Message from '|Invalid password provided by |Enrollment request of |\(1404\): [^']{1,120}'\d{1,16}' at '|Agent key generated for '[\w.-]{1,128}' \(requested by (?!any)|TLS handshake refused: [a-z ]{1,64}\((?:\[|(?=[\d.]+:)))(\d+(?:\.\d+){3}|[0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-node-log-fields">
  <parent>node-log</parent>
  <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}This node \((\S{1,64})\) is the master now</regex>
  <order>node</order>
</decoder>
