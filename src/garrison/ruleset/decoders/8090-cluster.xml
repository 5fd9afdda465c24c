<!--
  Status reports of agents and the manager:
    ossec: Agent started: 'web01->10.0.0.5'.          wazuh: Agent buffer: '90%'.
    ossec: output: 'df -P': /dev/sda1  41152736 ...   (a command that an agent runs)
-->

<decoder name="ossec">
  <type>ossec</type>
  <prematch type="pcre2">^ossec: </prematch>
</decoder>

<decoder name="our-ossec-agent-started">
  <parent>ossec</parent>
  <type>ossec</type>
  <prematch type="pcre2">^ossec: Agent started: '</prematch>
  <regex type="pcre2">^ossec: Agent started: '(.*)'\.\s*$</regex>
  <order>extra_data</order>
  <fts>name, location</fts>
  <ftscomment>An agent started for the first time.</ftscomment>
</decoder>

<decoder name="our-ossec-agent">
  <parent>ossec</parent>
  <type>ossec</type>
  <prematch type="pcre2">^ossec: Agent (?:stopped|disconnected|removed): '</prematch>
  <regex type="pcre2">^ossec: Agent (?:stopped|disconnected|removed): '(.*)'\.\s*$</regex>
  <order>extra_data</order>
</decoder>

<decoder name="our-ossec-budget">
  <parent>ossec</parent>
  <type>ossec</type>
  <prematch type="pcre2">^ossec: Sender over budget: '</prematch>
  <regex type="pcre2">^ossec: Sender over budget: '(.*)'\.\s*$</regex>
  <order>extra_data</order>
</decoder>

<decoder name="our-ossec-output">
  <parent>ossec</parent>
  <type>ossec</type>
  <prematch type="pcre2">^ossec: output: '</prematch>
  <regex type="pcre2">^ossec: output: '([^']*)':</regex>
  <order>extra_data</order>
</decoder>

<decoder name="wazuh">
  <type>ossec</type>
  <prematch type="pcre2">^wazuh: Agent buffer: '</prematch>
</decoder>

<decoder name="our-wazuh-buffer">
  <parent>wazuh</parent>
  <type>ossec</type>
  <regex type="pcre2">^wazuh: Agent buffer: '([^']*)'</regex>
  <order>level</order>
</decoder>
