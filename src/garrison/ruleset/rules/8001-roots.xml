<!--
  One root for each category of events. Roots raise no alert, and every other rule is below one of them.
  The starter rules have the ids 200000 to 209999. Use 100000 to 120000 for your own.
-->

<group name="syslog,">
  <rule id="1" level="0" noalert="1">
    <category>syslog</category>
    <description>Root of the rules for log lines.</description>
  </rule>
</group>

<group name="firewall,">
  <rule id="2" level="0" noalert="1">
    <category>firewall</category>
    <description>Root of the rules for packet filters.</description>
  </rule>
</group>

<group name="ids,">
  <rule id="3" level="0" noalert="1">
    <category>ids</category>
    <description>Root of the rules for intrusion detection systems.</description>
  </rule>
</group>

<group name="web-log,">
  <rule id="4" level="0" noalert="1">
    <category>web-log</category>
    <description>Root of the rules for web servers.</description>
  </rule>
</group>

<group name="squid,">
  <rule id="5" level="0" noalert="1">
    <category>squid</category>
    <description>Root of the rules for web proxies.</description>
  </rule>
</group>

<group name="windows,">
  <rule id="6" level="0" noalert="1">
    <category>windows</category>
    <description>Root of the rules for Windows events.</description>
  </rule>
</group>

<group name="ossec,">
  <rule id="7" level="0" noalert="1">
    <category>ossec</category>
    <description>Root of the rules for reports of agents and the manager.</description>
  </rule>
</group>
