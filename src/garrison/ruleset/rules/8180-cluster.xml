<!-- The state of agents and their buffers, and the log of a node. -->

<group name="ossec,agents,">
  <rule id="201500" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>ossec</decoded_as>
    <description>Agents and manager: all reports.</description>
  </rule>

  <rule id="201501" level="3">
    <if_sid>201500</if_sid>
    <match>^ossec: Agent started: </match>
    <description>Agent started: $(extra_data).</description>
    <group>agent_started,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201502" level="3">
    <if_sid>201501</if_sid>
    <if_fts />
    <description>Agent started for the first time: $(extra_data).</description>
    <group>agent_started,first_time,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201503" level="3">
    <if_sid>201500</if_sid>
    <match>^ossec: Agent stopped: </match>
    <description>Agent stopped: $(extra_data).</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>agent_stopped,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201504" level="3">
    <if_sid>201500</if_sid>
    <match>^ossec: Agent disconnected: </match>
    <description>Agent disconnected: $(extra_data).</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>agent_disconnected,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201505" level="3">
    <if_sid>201500</if_sid>
    <match>^ossec: Agent removed: </match>
    <description>Agent removed: $(extra_data).</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>agent_removed,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201506" level="3">
    <if_sid>201500</if_sid>
    <match>^ossec: Manager started</match>
    <description>The manager started.</description>
    <group>manager_started,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201507" level="0">
    <if_sid>201500</if_sid>
    <match>^ossec: output: '</match>
    <description>Output of a command that an agent runs.</description>
  </rule>

  <rule id="201508" level="10" frequency="10" timeframe="120">
    <if_matched_sid>201504</if_matched_sid>
    <global_frequency />
    <description>Many agents were lost within two minutes.</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>agents_lost,service_availability,pci_dss_10.6.1,pci_dss_10.2.6,</group>
  </rule>

  <rule id="201509" level="7">
    <if_sid>201500</if_sid>
    <match>^ossec: Active response not carried out: </match>
    <options>no_ar</options>
    <description>An agent did not carry out an active response.</description>
    <group>active_response,</group>
  </rule>

  <rule id="201510" level="7">
    <if_sid>201500</if_sid>
    <match>^ossec: Agent misses data: </match>
    <options>no_ar</options>
    <description>An agent has lost or cut some of its data.</description>
    <group>data_loss,pci_dss_10.6.1,</group>
  </rule>

  <rule id="201511" level="10">
    <if_sid>201500</if_sid>
    <match>^ossec: Sender over budget: </match>
    <options>no_ar</options>
    <description>A sender is over its budget and is slowed down: $(extra_data).</description>
    <mitre>
      <id>T1499</id>
    </mitre>
    <group>agent_flooding,pci_dss_10.6.1,</group>
  </rule>
</group>

<group name="ossec,agent_buffer,">
  <rule id="201520" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>wazuh</decoded_as>
    <description>Buffers of agents: all reports.</description>
  </rule>

  <rule id="201521" level="7">
    <if_sid>201520</if_sid>
    <field name="level">%$</field>
    <description>An agent's buffer is at $(level).</description>
    <group>agent_flooding,pci_dss_10.6.1,</group>
  </rule>

  <rule id="201522" level="9">
    <if_sid>201520</if_sid>
    <field name="level">^full$</field>
    <description>An agent's buffer is full: events may be lost.</description>
    <group>agent_flooding,pci_dss_10.6.1,</group>
  </rule>

  <rule id="201523" level="12">
    <if_sid>201520</if_sid>
    <field name="level">^flooded$</field>
    <description>An agent's buffer is flooded: events are being lost.</description>
    <mitre>
      <id>T1499</id>
    </mitre>
    <group>agent_flooding,pci_dss_10.6.1,</group>
  </rule>

  <rule id="201524" level="3">
    <if_sid>201520</if_sid>
    <field name="level">^normal$</field>
    <description>An agent's buffer is back to normal.</description>
    <group>agent_flooding,pci_dss_10.6.1,</group>
  </rule>
</group>

<!-- The log of a node: enrollment, keys, the cluster engine and the master. -->

<group name="ossec,node_log,">
  <rule id="201540" level="1" accuracy="0" noalert="1">
    <decoded_as>node-log</decoded_as>
    <description>Node's log: all lines.</description>
  </rule>

  <rule id="201541" level="5">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}Invalid password provided by </regex>
    <throttle timeframe="3600" series="enrollment">srcip</throttle>
    <description>Node: an agent sent a wrong password for enrollment from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failed,enrollment,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="201542" level="10" frequency="6" timeframe="300">
    <if_matched_sid>201541</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="enrollment">srcip</throttle>
    <description>Node: $(srcip) guesses the password for enrollment.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failures,enrollment,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="201543" level="4">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}(?:Enrollment request of \S+ refused: |Duplicate name \S+ rejecting enrollment)</regex>
    <description>Node: an enrollment was refused.</description>
    <group>enrollment,</group>
  </rule>

  <rule id="201544" level="3">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}Agent key generated for </regex>
    <description>Node: an agent was enrolled.</description>
    <group>enrollment,pci_dss_10.2.7,</group>
  </rule>

  <rule id="201545" level="5">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}\((?:1408|1213)\): </regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>Node: an agent that is not known or comes from the wrong address was refused.</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>agent_refused,access_denied,</group>
  </rule>

  <rule id="201546" level="7">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}\(140[46]\): </regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>Node: a message was sealed with a wrong key or broken on its way.</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>agent_refused,access_denied,</group>
  </rule>

  <rule id="201547" level="7">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}\(1407\): Duplicated counter for </regex>
    <description>Node: two senders use the key of one agent, or old messages are sent again.</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>agent_refused,replay,</group>
  </rule>

  <rule id="201548" level="10" frequency="12" timeframe="120">
    <if_sid>201545, 201546, 201547</if_sid>
    <if_matched_group>agent_refused</if_matched_group>
    <throttle timeframe="3600" />
    <description>Node: agents are refused repeatedly; somebody may be trying keys.</description>
    <mitre>
      <id>T1110</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="201549" level="4">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}This node \(\S+\) is the master now\s*$</regex>
    <description>Node: $(node) is the master now.</description>
    <group>cluster,leader_change,</group>
  </rule>

  <rule id="201550" level="8" frequency="4" timeframe="300">
    <if_matched_sid>201549</if_matched_sid>
    <global_frequency />
    <description>Node: the master changes repeatedly.</description>
    <group>cluster,service_availability,</group>
  </rule>

  <rule id="201551" level="5">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}This node is no longer the master: </regex>
    <description>Node: it is no longer the master.</description>
    <group>cluster,leader_change,</group>
  </rule>

  <rule id="201552" level="5">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}(?:No connection to the cluster engine at |The cluster engine (?:is away|at \S+ cannot be used): |Enrollment of a new agent from \S+ failed: the cluster engine is away )</regex>
    <description>Node: the cluster engine cannot be reached.</description>
    <group>cluster,service_availability,</group>
  </rule>

  <rule id="201553" level="8">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}TLS handshake refused: </regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>Node: a peer without the right cluster key connected to the engine.</description>
    <mitre>
      <id>T1210</id>
    </mitre>
    <group>cluster,access_denied,pci_dss_11.4,</group>
  </rule>

  <rule id="201554" level="10">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}Agents are handed over to other nodes, and none are taken: </regex>
    <description>Node: it takes no agents.</description>
    <group>cluster,node_health,service_availability,</group>
  </rule>

  <rule id="201555" level="3">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}Agents are taken again\.</regex>
    <description>Node: it takes agents again.</description>
    <group>cluster,node_health,</group>
  </rule>

  <rule id="201556" level="9">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}Message queue is full \(</regex>
    <description>Node: events may be lost, its queue is full.</description>
    <group>node_health,service_availability,</group>
  </rule>

  <rule id="201557" level="8">
    <if_sid>201540</if_sid>
    <regex type="pcre2">^\S+ \S+ (?:wazuh-\w+: )?[A-Z]+: (?:\[[^\]]{0,64}\] ){0,2}(?:the ruleset is broken \(|The ruleset on disk is not used;)</regex>
    <description>Node: the ruleset is broken.</description>
    <group>node_health,config_changed,</group>
  </rule>

  <rule id="201558" level="10">
    <if_sid>201540</if_sid>
    <field name="severity" type="pcre2">^CRITICAL$</field>
    <description>Node: fatal error.</description>
    <group>node_health,service_availability,</group>
  </rule>
</group>
