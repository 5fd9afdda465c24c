<!-- Reports of the agents' modules: file integrity, rootcheck and configuration assessment. -->

<group name="ossec,syscheck,">
  <rule id="202995" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscheck_integrity_changed</decoded_as>
    <description>Integrity: changed files.</description>
  </rule>

  <rule id="202996" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscheck_new_entry</decoded_as>
    <description>Integrity: new files.</description>
  </rule>

  <rule id="202997" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscheck_deleted</decoded_as>
    <description>Integrity: removed files.</description>
  </rule>

  <rule id="203001" level="7">
    <if_sid>202995</if_sid>
    <description>The file $(file) was changed.</description>
    <mitre>
      <id>T1565.001</id>
    </mitre>
    <group>syscheck_entry_modified,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203002" level="5">
    <if_sid>202996</if_sid>
    <description>The file $(file) is new.</description>
    <group>syscheck_entry_added,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203003" level="7">
    <if_sid>202997</if_sid>
    <description>The file $(file) was removed.</description>
    <mitre>
      <id>T1070.004</id>
      <id>T1485</id>
    </mitre>
    <group>syscheck_entry_deleted,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203004" level="9">
    <if_sid>203001, 203002</if_sid>
    <field name="file" type="pcre2">^/etc/(?:passwd|shadow|group|gshadow|sudoers(?:$|\.d/)|security/|pam\.d/|doas\.conf)</field>
    <description>$(file) was changed; it defines accounts or rights.</description>
    <mitre>
      <id>T1098</id>
      <id>T1556</id>
    </mitre>
    <group>syscheck_accounts,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,nist_800_53_AC.6,</group>
  </rule>

  <rule id="203005" level="8">
    <if_sid>203001, 203002</if_sid>
    <field name="file" type="pcre2">^/(?:etc/(?:cron|systemd/system/|init\.d/|rc\.local|ld\.so\.preload|profile(?:$|\.d/))|var/spool/cron/|usr/lib/systemd/system/|lib/systemd/system/)</field>
    <description>$(file) was changed; it starts programs automatically.</description>
    <mitre>
      <id>T1053.003</id>
      <id>T1543.002</id>
    </mitre>
    <group>syscheck_autostart,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203006" level="8">
    <if_sid>203001, 203002</if_sid>
    <field name="file" type="pcre2">/\.ssh/authorized_keys2?$</field>
    <description>$(file) was changed; it lists the keys for SSH logins.</description>
    <mitre>
      <id>T1098.004</id>
    </mitre>
    <group>syscheck_accounts,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203007" level="8">
    <if_sid>203001</if_sid>
    <field name="file" type="pcre2">^/(?:usr/(?:local/)?)?s?bin/</field>
    <description>The program $(file) was changed.</description>
    <mitre>
      <id>T1554</id>
    </mitre>
    <group>syscheck_program,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203008" level="9">
    <if_sid>203002</if_sid>
    <field name="file" type="pcre2">(?i)^(?:/var/www/|/srv/(?:www|http)/|/usr/share/nginx/html/|[a-z]:\\inetpub\\wwwroot\\).*\.(?:php\d?|phtml|jspx?|aspx?|ashx|cgi)$</field>
    <description>$(file) lies in a folder of a web server and can be run there.</description>
    <mitre>
      <id>T1505.003</id>
    </mitre>
    <group>syscheck_web,syscheck_file,attack,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203009" level="10" frequency="40" timeframe="60">
    <if_matched_sid>203001</if_matched_sid>
    <description>Many files were changed within a minute: an update, or somebody encrypts them.</description>
    <mitre>
      <id>T1486</id>
    </mitre>
    <group>syscheck_many,syscheck_file,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="207508" level="6">
    <if_sid>203002</if_sid>
    <list field="file" lookup="contains_key_value" check_value="encrypted">etc/lists/starter-linux</list>
    <description>The new file $(file) has a name that ransomware gives.</description>
    <info type="text">A backup job or a user encrypts a file.</info>
    <mitre><id>T1486</id></mitre>
  </rule>

  <rule id="207509" level="12" frequency="20" timeframe="60">
    <if_matched_sid>207508</if_matched_sid>
    <throttle timeframe="3600" />
    <description>20 new files got the names of encrypted files within a minute.</description>
    <info type="text">A backup job encrypts each file on its own.</info>
    <mitre><id>T1486</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="207510" level="10">
    <if_sid>203002</if_sid>
    <field name="file" type="pcre2">(?i)[/\\][^/\\]{0,20}(?:how[ _-]?to[ _-]?(?:decrypt|recover|restore)[ _-]?(?:my|your)?[ _-]?(?:files|data)|(?:decrypt|restore|recover)[ _-]?(?:my|your)[ _-]?files|ransom[ _-]?note|read[ _-]?me[ _-]?(?:for|to)[ _-]?decrypt)[^/\\]{0,20}\.(?:txt|html?|hta)$</field>
    <throttle timeframe="3600" />
    <description>The new file $(file) is named like a ransom note.</description>
    <info type="text">A manual of a backup product has such a name.</info>
    <mitre><id>T1486</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202998" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscheck_registry_value_modified</decoded_as>
    <description>Integrity: changed registry values.</description>
  </rule>

  <rule id="202999" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscheck_registry_value_added</decoded_as>
    <description>Integrity: new registry values.</description>
  </rule>

  <rule id="203010" level="5">
    <if_sid>202998, 202999</if_sid>
    <description>The registry value $(file) was changed.</description>
    <mitre>
      <id>T1112</id>
    </mitre>
    <group>syscheck_registry,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>

  <rule id="203011" level="9">
    <if_sid>203010</if_sid>
    <field name="file" type="pcre2">(?i)\\CurrentVersion\\(?:Run|RunOnce|RunServices|Winlogon|Image File Execution Options)(?:\\|$)|\\CurrentControlSet\\Services\\</field>
    <description>The registry value $(file) was changed; it starts programs automatically.</description>
    <mitre>
      <id>T1547.001</id>
      <id>T1112</id>
    </mitre>
    <group>syscheck_registry,syscheck_autostart,pci_dss_11.5,nist_800_53_SI.7,</group>
  </rule>
</group>

<group name="ossec,rootcheck,">
  <rule id="203050" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>rootcheck</decoded_as>
    <description>rootcheck: all findings.</description>
  </rule>

  <rule id="203051" level="7">
    <if_sid>203050</if_sid>
    <regex type="pcre2">^(?!System Audit: |Windows Audit: )</regex>
    <if_fts />
    <description>rootcheck: $(title)</description>
    <group>pci_dss_10.6.1,</group>
  </rule>

  <rule id="203052" level="0">
    <if_sid>203050</if_sid>
    <regex type="pcre2">(?i)^(?:Starting|Ending) (?:rootcheck|syscheck|OpenSCAP|CIS-CAT|Azure-logs) scan</regex>
    <description>rootcheck: a scan began or ended.</description>
  </rule>

  <rule id="203053" level="3">
    <if_sid>203050</if_sid>
    <match>^System Audit: |^Windows Audit: </match>
    <description>rootcheck: $(title)</description>
    <group>pci_dss_2.2,</group>
  </rule>

  <rule id="203054" level="12">
    <if_sid>203050</if_sid>
    <regex type="pcre2">(?i)^Rootkit '|^Trojaned version of file|^Windows Malware: |hidden from |Anomaly detected in file '/tmp/|^Process '\d+' hidden</regex>
    <description>rootcheck: a rootkit may be there: $(title)</description>
    <mitre>
      <id>T1014</id>
    </mitre>
    <group>rootkit,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203055" level="8">
    <if_sid>203050</if_sid>
    <regex type="pcre2">(?i)^Port '\d+'\((?:tcp|udp)\) hidden|^Interface '[^']*' in promiscuous mode</regex>
    <description>rootcheck: $(title)</description>
    <mitre>
      <id>T1014</id>
      <id>T1040</id>
    </mitre>
    <group>rootkit,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203056" level="0">
    <if_sid>203050</if_sid>
    <regex type="pcre2">(?i)^NTFS Alternate data stream found: '.*(?:(?:Thumbs\.db:encryptable|:Zone\.Identifier)'\.|Exchsrvr/Mailroot/vsi)|^Application Found(?!.*(?:Adware|Spyware))|^File '.*' is owned by root and has written permissions to anyone</regex>
    <description>rootcheck: a common finding that is no sign of an attack.</description>
  </rule>
</group>

<group name="ossec,syscollector,">
  <rule id="203090" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>syscollector</decoded_as>
    <description>Inventory: all changes.</description>
  </rule>

  <rule id="203091" level="3">
    <if_sid>203090</if_sid>
    <field name="type" type="pcre2">^dbsync_packages$</field>
    <field name="operation_type" type="pcre2">^INSERTED$</field>
    <options>no_full_log</options>
    <description>Inventory: the package $(program.name) $(program.version) is new.</description>
    <group>config_changed,nist_800_53_CM.8,</group>
  </rule>

  <rule id="203092" level="3">
    <if_sid>203090</if_sid>
    <field name="type" type="pcre2">^dbsync_packages$</field>
    <field name="operation_type" type="pcre2">^DELETED$</field>
    <options>no_full_log</options>
    <description>Inventory: the package $(program.name) $(program.version) is gone.</description>
    <group>config_changed,nist_800_53_CM.8,</group>
  </rule>
</group>

<group name="ossec,sca,">
  <rule id="203080" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>sca</decoded_as>
    <description>Assessment: all results.</description>
  </rule>

  <rule id="203081" level="3">
    <if_sid>203080</if_sid>
    <field name="sca.type" type="pcre2">^check$</field>
    <field name="sca.check.result" type="pcre2">^(?:passed|not applicable)$</field>
    <options>no_full_log</options>
    <description>$(sca.policy): $(sca.check.title): $(sca.check.result).</description>
    <group>pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>

  <rule id="203082" level="5">
    <if_sid>203080</if_sid>
    <field name="sca.type" type="pcre2">^check$</field>
    <field name="sca.check.result" type="pcre2">^failed$</field>
    <options>no_full_log</options>
    <description>$(sca.policy): $(sca.check.title): failed.</description>
    <group>pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>

  <rule id="203083" level="8">
    <if_sid>203082</if_sid>
    <field name="sca.check.previous_result" type="pcre2">^passed$</field>
    <options>no_full_log</options>
    <description>$(sca.policy): $(sca.check.title): it was passed before, and fails now.</description>
    <mitre>
      <id>T1562</id>
    </mitre>
    <group>sca_worse,pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>

  <rule id="203084" level="3">
    <if_sid>203080</if_sid>
    <field name="sca.type" type="pcre2">^summary$</field>
    <options>no_full_log</options>
    <description>$(sca.policy): score $(sca.score) %.</description>
    <group>pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>

  <rule id="203085" level="7">
    <if_sid>203084</if_sid>
    <field name="sca.score" type="pcre2">^[1-4]?\d$</field>
    <options>no_full_log</options>
    <description>$(sca.policy): score $(sca.score) %, less than half of the checks are passed.</description>
    <group>pci_dss_2.2,nist_800_53_CM.1,</group>
  </rule>
</group>

<group name="vulnerability-detector,">
  <rule id="203500" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <location>vulnerability-detector$</location>
    <description>Vulnerabilities: all events.</description>
  </rule>

  <rule id="203502" level="3">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Solved$</field>
    <options>no_full_log</options>
    <description>$(vulnerability.package.name) no longer has the vulnerability $(vulnerability.cve).</description>
    <group>pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>

  <rule id="203503" level="5">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Active$</field>
    <field name="vulnerability.severity" type="pcre2">^(?:Low)$</field>
    <options>no_full_log</options>
    <description>$(vulnerability.package.name) has the vulnerability $(vulnerability.cve) (low).</description>
    <group>pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>

  <rule id="203504" level="7">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Active$</field>
    <field name="vulnerability.severity" type="pcre2">^(?:Medium|Untriaged)$</field>
    <options>no_full_log</options>
    <description>$(vulnerability.package.name) has the vulnerability $(vulnerability.cve) (medium or unrated).</description>
    <group>pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>

  <rule id="203505" level="10">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Active$</field>
    <field name="vulnerability.severity" type="pcre2">^(?:High)$</field>
    <options>no_full_log</options>
    <description>$(vulnerability.package.name) has the vulnerability $(vulnerability.cve) (high).</description>
    <group>pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>

  <rule id="203507" level="12">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Active$</field>
    <field name="vulnerability.kev" type="pcre2">^\d{4}-</field>
    <options>no_full_log</options>
    <options>adds_alert</options>
    <description>$(vulnerability.package.name) has the vulnerability $(vulnerability.cve), which attackers exploit.</description>
    <mitre>
      <id>T1190</id>
    </mitre>
    <group>known_exploited,pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>

  <rule id="203506" level="13">
    <if_sid>203500</if_sid>
    <field name="vulnerability.status" type="pcre2">^Active$</field>
    <field name="vulnerability.severity" type="pcre2">^(?:Critical)$</field>
    <options>no_full_log</options>
    <description>$(vulnerability.package.name) has the vulnerability $(vulnerability.cve) (critical).</description>
    <group>pci_dss_11.2.1,nist_800_53_RA.5,</group>
  </rule>
</group>
