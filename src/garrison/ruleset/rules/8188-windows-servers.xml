<!--
  Server roles and further channels of Windows: SQL Server, DNS, Exchange, IIS, OpenSSH, Remote Desktop, BITS, the firewall.
  The rules name the event first, because the core skips a rule quickly by the start of its first field.
-->

<group name="windows,windows_servers,">
  <rule id="206300" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Application$</field>
    <description>Windows: all events of the application log.</description>
  </rule>

  <!-- SQL Server writes its values as one text without names. -->
  <rule id="206301" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.providerName" type="osmatch">^MSSQL</field>
    <field name="win.system.channel" type="osmatch">^Application$|^Security$</field>
    <alias name="srcip" pattern="(?s)^.*\[CLIENT: ([^\]]{1,45})\]">win.eventdata.data</alias>
    <alias name="statement" pattern="(?s)(?:\s|\\n)statement:(.*)additional_information:">win.eventdata.data</alias>
    <alias name="srcuser" pattern="(?:\s|\\n)session_server_principal_name:(\S+)">win.eventdata.data</alias>
    <description>SQL Server: all events.</description>
  </rule>

  <rule id="206302" level="5">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^18456$|^18470$|^18486$|^18487$|^18488$</field>
    <alias name="dstuser" pattern="^([^,]{1,128}),">win.eventdata.data</alias>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: a login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes, or an application has an old password.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="206303" level="5">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^33205$</field>
    <field name="win.eventdata.data" type="pcre2">action_id:LGIF</field>
    <alias name="dstuser" pattern="^Login failed for user '([^']{1,128})'">statement</alias>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: its audit saw a failed login of $(dstuser) from $(srcip).</description>
    <info type="text">A user mistypes, or an application has an old password.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="206304" level="10">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^15457$</field>
    <field name="win.eventdata.data" type="pcre2">(?i)^(?:xp_cmdshell|Ole Automation Procedures|clr enabled|external scripts enabled|Ad Hoc Distributed Queries|scan for startup procs), 0, 1</field>
    <throttle timeframe="3600">win.eventdata.data, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: an option that lets SQL run programs was switched on: $(win.eventdata.data).</description>
    <info type="text">An application of your own needs the option.</info>
    <mitre><id>T1505.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206305" level="8">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^15281$|^33205$</field>
    <field name="win.eventdata.data" type="pcre2">(?i)\b(?:xp_cmdshell|sp_OACreate|sp_procoption|xp_regwrite|sp_addextendedproc)\b|TRUSTWORTHY +ON</field>
    <throttle timeframe="3600">srcuser?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: somebody called a procedure that runs programs on $(win.system.computer).</description>
    <info type="text">A maintenance job of your own calls it.</info>
    <mitre><id>T1505.001</id><id>T1059</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206306" level="9">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^33205$</field>
    <field name="statement" type="pcre2">(?i)\b(?:DROP +(?:SERVER|DATABASE) +AUDIT|ALTER +(?:SERVER|DATABASE) +AUDIT\b.{0,400}(?:STATE *= *OFF|DROP *\())</field>
    <throttle timeframe="3600">statement, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: $(srcuser) stopped or removed an audit.</description>
    <info type="text">An administrator must stop an audit to edit it.</info>
    <mitre><id>T1562.002</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="206307" level="8">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^33205$</field>
    <field name="statement" type="pcre2">(?i)\bROLE +\[?(?:sysadmin|securityadmin|serveradmin|db_owner|db_securityadmin)\]? +ADD +MEMBER|sp_addsrvrolemember|\bGRANT +(?:CONTROL|IMPERSONATE)\b|\bALTER +LOGIN +\S+ +ENABLE|\bCREATE +(?:LOGIN|USER)\b</field>
    <throttle timeframe="3600">statement, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: $(srcuser) added or enabled a login or a user, or granted wide rights.</description>
    <info type="text">An administrator sets up an application or a colleague.</info>
    <mitre><id>T1098</id><id>T1136</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206308" level="8">
    <if_sid>206301</if_sid>
    <field name="win.system.eventID" type="osmatch">^17110$|^17115$</field>
    <field name="win.eventdata.data" type="pcre2">(?:^|\s|\\[nt])[-/][mf](?:$|[\s"\\A-Z])</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>SQL Server: it started for a single user, which makes every local administrator its administrator.</description>
    <info type="text">An administrator repairs the server, or an update runs.</info>
    <mitre><id>T1505.001</id><id>T1078</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206309" level="12">
    <if_sid>206300</if_sid>
    <field name="win.system.eventID" type="osmatch">^325$|^326$</field>
    <field name="win.system.providerName" type="osmatch">^ESENT$</field>
    <field name="win.eventdata.data" type="pcre2">(?i)ntds\.dit</field>
    <field name="win.eventdata.data" type="pcre2" negate="yes">(?i)^(?:lsass|NTDS)\w*, .*[A-Z]:\\+(?:\$SNAP\w+\$\\+)?(?:Windows\\+)?NTDS\\+ntds\.dit|HarddiskVolumeShadowCopy</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a copy of the database of the domain was created or opened on $(win.system.computer).</description>
    <info type="text">An administrator prepares a new domain controller from media.</info>
    <mitre><id>T1003.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206310" level="7">
    <if_sid>206300</if_sid>
    <field name="win.system.eventID" type="osmatch">^1040$</field>
    <field name="win.system.providerName" type="osmatch">^MsiInstaller$</field>
    <field name="win.eventdata.data" type="pcre2">(?i)^https?://</field>
    <throttle timeframe="3600">win.eventdata.data, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a package is installed straight from the web: $(win.eventdata.data).</description>
    <info type="text">A tool for software distribution installs from its server.</info>
    <mitre><id>T1218.007</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206311" level="12">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^1$|^2$</field>
    <field name="win.system.providerName" type="osmatch">^Microsoft-Windows-Audit-CVE$</field>
    <throttle timeframe="3600">win.eventdata.cVEID?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows noticed an attempt to use a vulnerability that it has fixed.</description>
    <info type="text">A broken certificate or driver can look like such an attempt.</info>
    <mitre><id>T1203</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206312" level="8">
    <if_sid>206300</if_sid>
    <field name="win.system.eventID" type="osmatch">^1000$</field>
    <field name="win.system.providerName" type="osmatch">^Application Error$</field>
    <regex type="pcre2">(?i)"(?:data|appName)":"(?:lsass|MsMpEng)\.exe</regex>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: LSASS or Defender crashed on $(win.system.computer).</description>
    <info type="text">A faulty update or plugin crashes it too.</info>
    <mitre><id>T1003.001</id><id>T1211</id></mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="206313" level="10">
    <if_sid>206300</if_sid>
    <field name="win.system.eventID" type="osmatch">^524$</field>
    <field name="win.system.providerName" type="osmatch">^Microsoft-Windows-Backup$</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the catalog of backups was deleted on $(win.system.computer).</description>
    <info type="text">An administrator repairs a damaged catalog.</info>
    <mitre><id>T1490</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206314" level="9">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^MSExchange Management$</field>
    <list field="win.eventdata.data" lookup="contains_key_value" check_value="changes_exchange">etc/lists/starter-windows-commands</list>
    <throttle timeframe="3600">win.eventdata.data, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Exchange: somebody installed code, exported mail, granted a role or changed the audit.</description>
    <info type="text">An administrator installs a mail filter, or exports a mailbox.</info>
    <mitre><id>T1505.002</id><id>T1114.002</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206315" level="10">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^150$|^770$</field>
    <field name="win.system.channel" type="osmatch">^DNS Server$</field>
    <throttle timeframe="3600">win.eventdata.param1?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows DNS: the server loaded a plugin, or tried to: $(win.eventdata.param1).</description>
    <info type="text">A product for DNS filtering installs a plugin.</info>
    <mitre><id>T1574.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206316" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^6004$</field>
    <field name="win.system.channel" type="osmatch">^DNS Server$</field>
    <alias name="srcip">win.eventdata.param1</alias>
    <throttle timeframe="3600">srcip?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows DNS: $(srcip) asked for a transfer of the zone $(win.eventdata.param2), and was refused.</description>
    <info type="text">A secondary server has an old configuration.</info>
    <mitre><id>T1590.002</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206317" level="8">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^541$|^515$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-DNSServer/Audit$</field>
    <regex type="pcre2">(?i)"setting":"(?:\w*Log\w*|ServerLevelPluginDll|\w*GlobalQueryBlockList)"|"nAME":"(?:\*|wpad)[."]</regex>
    <throttle timeframe="3600">win.eventdata.setting?, win.eventdata.nAME?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows DNS: its logging, its plugin or a name that catches requests was changed.</description>
    <info type="text">An administrator looks for a fault, or publishes a proxy.</info>
    <mitre><id>T1562.002</id><id>T1557</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206318" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^OpenSSH/Operational$</field>
    <alias name="srcip" pattern=" (\S+) port \d+(?: ssh2.*|: Too many.*)?$">win.eventdata.payload</alias>
    <alias name="dstuser" pattern="^(?:Failed|Accepted) \S+ for (?:invalid user )?(\S+)|^Disconnecting \S+ user (\S+)">win.eventdata.payload</alias>
    <description>OpenSSH on Windows: all events.</description>
  </rule>

  <rule id="206319" level="5">
    <if_sid>206318</if_sid>
    <field name="win.eventdata.payload" type="pcre2">^Failed (?:password|keyboard-interactive\S*) for </field>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>OpenSSH: a login of $(dstuser) failed from $(srcip) on $(win.system.computer).</description>
    <info type="text">A user mistypes.</info>
    <mitre><id>T1110.001</id><id>T1021.004</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="206320" level="3">
    <if_sid>206318</if_sid>
    <field name="win.eventdata.payload" type="pcre2">^Accepted </field>
    <throttle timeframe="3600">dstuser, srcip, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>OpenSSH: $(dstuser) logged in from $(srcip) on $(win.system.computer).</description>
    <mitre><id>T1078</id><id>T1021.004</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="206321" level="8">
    <if_sid>206318</if_sid>
    <field name="win.eventdata.payload" type="pcre2">^Disconnecting.*: Too many authentication failures</field>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>OpenSSH: a connection from $(srcip) was closed after too many failed logins on $(win.system.computer).</description>
    <info type="text">A client offers many keys.</info>
    <mitre><id>T1110</id><id>T1021.004</id></mitre>
    <group>authentication_failures,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="206322" level="1">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^131$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-RemoteDesktopServices-RdpCoreTS/Operational$</field>
    <alias name="srcip">win.eventdata.clientIP</alias>
    <options>no_full_log</options>
    <description>Windows: $(srcip) connected to the remote desktop.</description>
    <mitre><id>T1021.001</id></mitre>
  </rule>

  <rule id="206323" level="8" frequency="30" timeframe="120">
    <if_matched_sid>206322</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600">srcip, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcip) connected to the remote desktop of $(win.system.computer) 30 times within two minutes.</description>
    <info type="text">A gateway carries many users, or a monitor probes the port.</info>
    <mitre><id>T1110</id><id>T1021.001</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206324" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^59$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-Bits-Client/Operational$</field>
    <regex type="pcre2">(?i)"name":"BITS Transfer"|"url":"[^"?]*\.(?:ps1|bat|vbs|hta|scr)"|"url":"https?://[\d.:]+/[^"?]*\.(?:exe|dll)"</regex>
    <throttle timeframe="3600">win.eventdata.url?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a job of BITS that PowerShell started, or one for a script, fetches $(win.eventdata.url).</description>
    <info type="text">A script of your own downloads with Start-BitsTransfer.</info>
    <mitre><id>T1197</id><id>T1105</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206325" level="8">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^2003$|^2082$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-Windows Firewall With Advanced Security/Firewall$</field>
    <field name="win.eventdata.settingType" type="osmatch">^1$</field>
    <field name="win.eventdata.settingValue" type="osmatch">^00000000$</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(win.eventdata.modifyingApplication) switched the firewall off on $(win.system.computer).</description>
    <info type="text">An administrator looks for a fault, or another firewall takes over.</info>
    <mitre><id>T1562.004</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="206326" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^2004$|^2071$|^2097$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-Windows Firewall With Advanced Security/Firewall$</field>
    <field name="win.eventdata.action" type="osmatch">^3$</field>
    <field name="win.eventdata.applicationPath" type="pcre2">(?i)\\(?:Temp|Users\\+Public|PerfLogs|Windows\\+Tasks)\\</field>
    <list field="win.eventdata.modifyingApplication" lookup="contains_key_value" check_value="admin|remote|shell">etc/lists/starter-windows-programs</list>
    <throttle timeframe="3600">win.eventdata.applicationPath, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command opened the firewall for $(win.eventdata.applicationPath), which lies in a folder that everybody can write to.</description>
    <info type="text">An installer lets its downloader through.</info>
    <mitre><id>T1562.004</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206327" level="9">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^5861$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-WMI-Activity/Operational$</field>
    <regex type="pcre2">(?:CommandLine|ActiveScript)EventConsumer</regex>
    <throttle timeframe="3600">win.operation_ESStoConsumerBinding.cONSUMER?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a WMI subscription on $(win.system.computer) runs a command or a script.</description>
    <info type="text">Tools of some hardware makers use such subscriptions.</info>
    <mitre><id>T1546.003</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206328" level="8">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^808$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-PrintService/Admin$</field>
    <regex type="pcre2">(?i)spool\\+drivers\\+\w+\\+\d\\+(?:old\\+\d+\\+)?[^\\"]+\.dll","errorCode":"0x45a"</regex>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the print spooler loaded a library that refused to be a driver.</description>
    <info type="text">A printer driver is damaged.</info>
    <mitre><id>T1547.012</id><id>T1068</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206329" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^768$|^770$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-BitLocker/BitLocker Management$</field>
    <throttle timeframe="3600">win.eventdata.volumeMountPoint?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: BitLocker began to encrypt or decrypt $(win.eventdata.volumeMountPoint) on $(win.system.computer).</description>
    <info type="text">A new computer gets its encryption.</info>
    <mitre><id>T1486</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206330" level="8">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^8$</field>
    <field name="win.system.channel" type="osmatch">^Setup$</field>
    <regex type="pcre2">(?i)"updateName":"(?:Windows-Defender(?:-Features)?|IsolatedUserMode|Microsoft-Hyper-V-Hypervisor)"</regex>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a feature that protects $(win.system.computer) is being removed.</description>
    <info type="text">A server gets another antivirus product, or a developer needs another hypervisor.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="206331" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^29$</field>
    <field name="win.system.channel" type="osmatch">^Microsoft-IIS-Configuration/Operational$</field>
    <field name="win.eventdata.configuration" type="pcre2">(?i)/(?:globalModules|modules)/add|/httpLogging/@dontLog</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>IIS: a module was added, or the logging was changed on $(win.system.computer).</description>
    <info type="text">An administrator installs a feature of the web server.</info>
    <mitre><id>T1505.004</id><id>T1562.002</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206332" level="10">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^1$</field>
    <field name="win.system.providerName" type="osmatch">^Microsoft-Windows-FilterManager$</field>
    <field name="win.eventdata.deviceName" type="pcre2">(?i)^Sysmon</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the driver of Sysmon was unloaded on $(win.system.computer).</description>
    <info type="text">An administrator upgrades Sysmon.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="206333" level="8">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^5827$|^5828$|^5829$|^16990$|^16991$</field>
    <field name="win.system.providerName" type="osmatch">^NETLOGON$|^Microsoft-Windows-Directory-Services-SAM$</field>
    <throttle timeframe="3600">win.system.eventID, win.eventdata.data?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a domain controller met an unprotected Netlogon channel, or a forged computer account.</description>
    <info type="text">An old device or an old tool for provisioning does this.</info>
    <mitre><id>T1210</id><id>T1078.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206507" level="7">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Windows PowerShell$</field>
    <field name="win.system.eventID" type="osmatch">^400$</field>
    <field name="win.eventdata.data" type="pcre2">EngineVersion=2\.</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: PowerShell 2 started on $(win.system.computer), which logs no scripts.</description>
    <info type="text">An old host or an old product has no newer version.</info>
    <mitre><id>T1562.010</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>
