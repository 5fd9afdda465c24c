<!--
  Alerts of Falco, as JSON or text, and results of osquery, plain or from the agent's module.
  osquery names a result after its query, so some rules need the table's name in the query's name.
-->

<group name="falco,">
  <!-- `Hostname` is the member of the alert; `hostname` would be the sender. -->
  <rule id="205400" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="priority" type="osmatch">^Emergency$|^Alert$|^Critical$|^Error$|^Warning$|^Notice$|^Informational$|^Info$|^Debug$</field>
    <field name="rule" type="pcre2">.</field>
    <match>"output</match>
    <alias name="signature">rule</alias>
    <alias name="computer">Hostname</alias>
    <alias name="srcuser">output_fields.user.name, output_fields.ka.user.name, output_fields.ct.user</alias>
    <alias name="srcip">output_fields.fd.cip, output_fields.ct.srcip</alias>
    <alias name="dstip">output_fields.fd.sip</alias>
    <alias name="command">output_fields.proc.cmdline</alias>
    <alias name="container">output_fields.container.name, output_fields.container.id</alias>
    <description>Falco: all alerts in JSON.</description>
  </rule>

  <rule id="205401" level="1" accuracy="0" noalert="1">
    <decoded_as>falco</decoded_as>
    <description>Falco: all alerts as text.</description>
  </rule>

  <rule id="205402" level="10">
    <if_sid>205400, 205401</if_sid>
    <field name="priority" type="osmatch">^Emergency$|^Alert$|^Critical$</field>
    <throttle timeframe="3600">signature, computer?, container?, srcuser?, command?, dstip?, output_fields.fd.name?, output_fields.ka.target.name?, message?</throttle>
    <description>Falco: a critical alert: $(signature)</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205403" level="7">
    <if_sid>205400, 205401</if_sid>
    <field name="priority" type="osmatch">^Error$|^Warning$</field>
    <throttle timeframe="3600">signature, computer?, container?, srcuser?, command?, dstip?, output_fields.fd.name?, output_fields.ka.target.name?, message?</throttle>
    <description>Falco: a warning: $(signature)</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205404" level="5">
    <if_sid>205400, 205401</if_sid>
    <field name="priority" type="osmatch">^Notice$</field>
    <throttle timeframe="3600">signature, computer?, container?, srcuser?, command?, dstip?, output_fields.fd.name?, output_fields.ka.target.name?, message?</throttle>
    <description>Falco: a notice: $(signature)</description>
  </rule>

  <rule id="205405" level="3">
    <if_sid>205400, 205401</if_sid>
    <field name="priority" type="osmatch">^Informational$|^Info$</field>
    <throttle timeframe="3600">signature, computer?, container?, srcuser?, command?, dstip?, output_fields.fd.name?, output_fields.ka.target.name?, message?</throttle>
    <description>Falco: $(signature)</description>
  </rule>

  <rule id="205406" level="0">
    <if_sid>205400, 205401</if_sid>
    <field name="signature" type="osmatch">^Falco internal: metrics|^Falco metrics snapshot</field>
    <description>Falco: its metrics.</description>
  </rule>

  <rule id="205407" level="4">
    <if_sid>205400, 205401, 205402</if_sid>
    <field name="signature" type="osmatch">^Falco internal: syscall event drop</field>
    <throttle timeframe="3600">computer?</throttle>
    <description>Falco: it lost system calls, so it may miss attacks.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="osquery,">
  <rule id="205420" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"hostIdentifier"|"calendarTime"</match>
    <regex type="pcre2">"action": ?"added"|"snapshot": ?\[ ?\{|"added": ?\[ ?\{</regex>
    <alias name="action">osquery.action</alias>
    <alias name="query">osquery.name, name</alias>
    <alias name="computer">osquery.hostIdentifier, hostIdentifier, Hostname</alias>
    <alias name="command">osquery.columns.cmdline, columns.cmdline, osquery.columns.command, columns.command, osquery.columns.script_text, columns.script_text, osquery.columns.program_arguments, columns.program_arguments</alias>
    <alias name="file">osquery.columns.target_path, columns.target_path, osquery.columns.path, columns.path</alias>
    <alias name="srcuser">osquery.columns.username, columns.username</alias>
    <description>osquery: all results with new rows.</description>
  </rule>

  <rule id="205421" level="10">
    <if_sid>205420</if_sid>
    <field name="query" type="pcre2">(?i)attacks[_/:]|rootkit|malware|backdoor|trojan|ransom|reverse.?shell|web.?shell|yara|crypto.?min|keylog|suspicious|(?:^|[_/-])iocs?(?:$|[_/-])</field>
    <regex type="pcre2" negate="yes">"matches": ?""</regex>
    <throttle timeframe="3600">query, computer?, file?, command?</throttle>
    <description>osquery: a query for threats has a result on $(computer): $(query).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205422" level="10">
    <if_sid>205420</if_sid>
    <field name="query" type="pcre2">(?i)user|account|passwd</field>
    <regex type="pcre2">"uid": ?"?0\b</regex>
    <match>"shell"|"directory"</match>
    <user type="pcre2" negate="yes">^(?:root|toor)$</user>
    <description>osquery: the account $(srcuser) on $(computer) has the user id of root.</description>
    <mitre><id>T1136.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205423" level="10">
    <if_sid>205420</if_sid>
    <field name="file" type="pcre2">/(?:(?:ba|da|z|k)?sh|nc|ncat|netcat|nc\.\w+)$</field>
    <regex type="pcre2">"remote_port": ?"?[1-9]|"port": ?"?[1-9]</regex>
    <throttle timeframe="3600">file, computer?, command?</throttle>
    <description>osquery: a shell or netcat holds a network socket on $(computer): $(file).</description>
    <mitre><id>T1059.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205424" level="7">
    <if_sid>205420</if_sid>
    <field name="file" type="pcre2">^/(?:private/)?(?:tmp|var/tmp|dev/shm)/|^/?memfd:</field>
    <match>"pid"|"permissions"</match>
    <throttle timeframe="3600">file, computer?</throttle>
    <description>osquery: a program lies in a folder for temporary files on $(computer): $(file).</description>
    <mitre><id>T1059.004</id></mitre>
    <group>suspicious_process,</group>
  </rule>

  <rule id="205425" level="6">
    <if_sid>205420</if_sid>
    <regex type="pcre2">"on_disk": ?"?0\b|"key": ?"(?:LD_PRELOAD|DYLD_INSERT_LIBRARIES)"</regex>
    <action>added</action>
    <throttle timeframe="3600">query, computer?, file?, command?</throttle>
    <description>osquery: a process on $(computer) has a deleted program or a preloaded library.</description>
    <mitre><id>T1574.006</id></mitre>
    <group>suspicious_process,</group>
  </rule>

  <rule id="205426" level="7">
    <if_sid>205420</if_sid>
    <field name="file" type="pcre2">^/etc/(?:passwd$|shadow$|sudoers|ld\.so\.preload|pam\.d/|cron|ssh/sshd_config|rc\.local|profile|systemd/system/)|/authorized_keys2?$|^/var/spool/cron/</field>
    <match>"target_path"</match>
    <regex type="pcre2" negate="yes">"action": ?"(?:ACCESSED|OPENED)"</regex>
    <throttle timeframe="3600">file, computer?</throttle>
    <description>osquery: a file for logins or startup was changed on $(computer): $(file).</description>
    <mitre><id>T1543</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205427" level="5">
    <if_sid>205420</if_sid>
    <action>added</action>
    <field name="query" type="pcre2">(?i)cron|authorized.?keys|startup|autoexec|launchd|sudoers|suid|scheduled.?tasks|kernel.?(?:modules|extensions)|wmi.*(?:consumer|binding)|etc.?hosts|(?:^|pack.[^_/]+.|local.|new.)users$</field>
    <description>osquery: $(computer) has a new account, key, module or startup entry: $(query).</description>
    <mitre><id>T1543</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205428" level="0">
    <if_sid>205427</if_sid>
    <regex type="pcre2">"counter": ?"?0\b</regex>
    <description>osquery: the first run of $(query) lists all rows.</description>
  </rule>

  <rule id="205429" level="10">
    <if_sid>205420</if_sid>
    <field name="command" type="pcre2">(?i)(?:powershell|pwsh).* -e(?:c|nc\w*)? +[a-z0-9+/]{16}|\.DownloadString\(|certutil.*[-/]urlcache|vssadmin.*delete +shadows|sekurlsa::|Invoke-Mimikatz|comsvcs.*MiniDump|procdump.*lsass|reg(?:\.exe)? +save +hklm.(?:sam|security)|wevtutil(?:\.exe)? +cl |mshta(?:\.exe)? +http|DisableRealtimeMonitoring +(?:\$true|1)</field>
    <throttle timeframe="3600">command, computer?</throttle>
    <description>osquery: a Windows command on $(computer) hides code, steals credentials or removes a protection.</description>
    <mitre><id>T1059.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205430" level="7">
    <if_sid>205420</if_sid>
    <field name="query" type="pcre2">(?i)cron|startup|launchd|systemd</field>
    <field name="command" type="pcre2">(?:^|[;&|] ?|sh )/(?:tmp|var/tmp|dev/shm)/</field>
    <throttle timeframe="3600">command, computer?</throttle>
    <description>osquery: a startup entry on $(computer) runs a program from a folder for temporary files.</description>
    <mitre><id>T1053.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<!-- The answers of scripts in `integration`, which look a hash or an address of an alert up. -->
<group name="lookups,">
  <rule id="207520" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="integration" type="pcre2">(?i)virustotal|maltiverse|misp|abuseipdb</field>
    <alias name="file">virustotal.source.file, misp.source.file</alias>
    <alias name="srcip">abuseipdb.source.srcip</alias>
    <description>Lookups: all answers.</description>
  </rule>

  <rule id="207521" level="12">
    <if_sid>207520</if_sid>
    <field name="virustotal.malicious" type="osmatch">^1$</field>
    <description>VirusTotal: $(virustotal.positives) engines call $(file) malicious.</description>
    <info type="text">Several engines also flag tools for administration.</info>
    <mitre><id>T1204.002</id></mitre>
    <group>malware,attack,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="207522" level="7">
    <if_sid>207521</if_sid>
    <field name="virustotal.positives" type="osmatch">^1$|^2$</field>
    <description>VirusTotal: only $(virustotal.positives) of its engines flag $(file).</description>
    <info type="text">Single engines often flag harmless programs.</info>
    <mitre><id>T1204.002</id></mitre>
    <group>malware,attack,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="207523" level="10">
    <if_sid>207520</if_sid>
    <regex type="pcre2">"confidence": ?"(?:Low|Medium|High)"|"misp": ?\{[^{}]*"(?:event_id|value)"|"abuse_confidence_score": ?"?(?:[5-9]\d|100)\b</regex>
    <alias name="indicator">threat.indicator.name, misp.value, srcip</alias>
    <throttle timeframe="3600">indicator</throttle>
    <description>$(integration) lists $(indicator) as a threat.</description>
    <info type="text">Lists also name scanners, shared hosts and addresses that have changed hands.</info>
    <mitre><id>T1071</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="207524" level="5">
    <if_sid>207520</if_sid>
    <regex type="pcre2">"error": ?["\d]</regex>
    <throttle timeframe="3600">integration</throttle>
    <description>$(integration): a lookup failed, so files or addresses stay unchecked.</description>
    <info type="text">The key is wrong, or its quota is used up.</info>
    <mitre><id>T1562.006</id></mitre>
    <group>service_availability,</group>
  </rule>
</group>
