<!-- The Windows event channel: Security, System, Defender and tasks. -->

<group name="windows,windows_security,">
  <rule id="203099" level="1" accuracy="0" noalert="1">
    <category>ossec</category>
    <decoded_as>windows_eventchannel</decoded_as>
    <description>Windows: all events.</description>
  </rule>

  <rule id="203100" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Security$</field>
    <alias name="srcip">win.eventdata.ipAddress, win.eventdata.sourceAddress, win.eventdata.clientAddress</alias>
    <alias name="dstuser">win.eventdata.memberName, win.eventdata.memberSid, win.eventdata.targetUserName, win.eventdata.oldTargetUserName, win.eventdata.accountName</alias>
    <alias name="srcuser">win.eventdata.subjectUserName, win.logFileCleared.subjectUserName, win.keywords.subjectUserName</alias>
    <description>Windows: all events of the security log.</description>
  </rule>

  <rule id="203133" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4625$|^4768$|^4771$|^4776$</field>
    <regex type="pcre2">(?i)"(?:sub)?status":"0x(?:c0000071|c0000224|17)"</regex>
    <alias name="login.origin">win.eventdata.workstation, win.eventdata.packageName</alias>
    <options>no_full_log</options>
    <throttle timeframe="3600">dstuser, srcip?, win.system.computer?</throttle>
    <description>Windows: the password of $(dstuser) is right, but has expired.</description>
    <group>pci_dss_10.2.4,password_accepted,windows_password_expired,</group>
  </rule>

  <rule id="203101" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4625$</field>
    <options>no_full_log</options>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <description>Windows: a login of $(win.eventdata.targetUserName) failed on $(win.system.computer).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,win_authentication_failed,windows_login_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="203104" level="3">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4624$</field>
    <options>no_full_log</options>
    <throttle timeframe="3600">dstuser, srcip, win.eventdata.logonType?, win.system.computer?</throttle>
    <description>Windows: $(win.eventdata.targetUserName) logged in on $(win.system.computer).</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,nist_800_53_AC.7,</group>
  </rule>

  <rule id="203105" level="0">
    <if_sid>203104</if_sid>
    <field name="win.eventdata.logonType" type="pcre2">^(?:0|4|5)$</field>
    <options>no_full_log</options>
    <description>Windows: the system logged in for its own work.</description>
  </rule>

  <rule id="203106" level="5">
    <if_sid>203104</if_sid>
    <field name="win.eventdata.logonType" type="pcre2">^10$</field>
    <options>no_full_log</options>
    <description>Windows: $(win.eventdata.targetUserName) logged in by remote desktop from $(win.eventdata.ipAddress).</description>
    <mitre>
      <id>T1021.001</id>
    </mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="203108" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4720$</field>
    <options>no_full_log</options>
    <description>Windows: the user $(win.eventdata.targetUserName) was added by $(win.eventdata.subjectUserName).</description>
    <info type="text">An administrator or an installer creates an account.</info>
    <mitre>
      <id>T1136</id>
    </mitre>
    <group>adduser,account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203109" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4726$</field>
    <options>no_full_log</options>
    <description>Windows: the user $(win.eventdata.targetUserName) was removed by $(win.eventdata.subjectUserName).</description>
    <info type="text">An administrator removes an account.</info>
    <mitre>
      <id>T1531</id>
    </mitre>
    <group>deluser,account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203110" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4722$|^4725$|^4738$|^4767$|^4781$</field>
    <options>no_full_log</options>
    <description>Windows: the account $(win.eventdata.targetUserName) was changed by $(win.eventdata.subjectUserName).</description>
    <mitre>
      <id>T1098</id>
    </mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203111" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4723$|^4724$</field>
    <options>no_full_log</options>
    <description>Windows: the password of $(win.eventdata.targetUserName) was changed by $(win.eventdata.subjectUserName).</description>
    <mitre>
      <id>T1098</id>
    </mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203112" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4728$|^4732$|^4756$</field>
    <options>no_full_log</options>
    <description>Windows: somebody was added to the group $(win.eventdata.targetUserName).</description>
    <mitre>
      <id>T1098</id>
    </mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203113" level="10">
    <if_sid>203112</if_sid>
    <list field="win.eventdata.targetSid" lookup="contains_key_value" check_value="administers">etc/lists/starter-windows-rights</list>
    <options>no_full_log</options>
    <description>Windows: somebody was added to $(win.eventdata.targetUserName), whose members administer the machine or the domain.</description>
    <info type="text">An administrator grants a colleague these rights, or the first user of a new computer is set up.</info>
    <mitre>
      <id>T1098</id>
    </mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,nist_800_53_AC.6,</group>
  </rule>

  <rule id="203114" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4740$</field>
    <options>no_full_log</options>
    <description>Windows: the account $(win.eventdata.targetUserName) was locked.</description>
    <mitre>
      <id>T1110</id>
    </mitre>
    <group>account_locked,authentication_failures,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="203115" level="12">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^1102$</field>
    <options>no_full_log</options>
    <description>Windows: the security log was cleared on $(win.system.computer).</description>
    <info type="text">Somebody prepares an image of the system.</info>
    <mitre>
      <id>T1070.001</id>
    </mitre>
    <group>audit_tampering,pci_dss_10.5,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203116" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4719$|^4715$|^4817$|^4906$|^4912$</field>
    <options>no_full_log</options>
    <throttle timeframe="3600">win.system.eventID, srcuser?, win.eventdata.auditPolicyChanges?, win.system.computer?</throttle>
    <description>Windows: the audit policy was changed.</description>
    <info type="text">A group policy applies a new audit policy.</info>
    <mitre>
      <id>T1562.002</id>
    </mitre>
    <group>audit_configuration,pci_dss_10.5,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203117" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4698$|^4702$</field>
    <options>no_full_log</options>
    <description>Windows: the scheduled task $(win.eventdata.taskName) was made or changed.</description>
    <mitre>
      <id>T1053.005</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203118" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4697$</field>
    <options>no_full_log</options>
    <alias name="image">win.eventdata.serviceFileName</alias>
    <description>Windows: the service $(win.eventdata.serviceName) was installed.</description>
    <mitre>
      <id>T1543.003</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203119" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4768$|^4771$|^4776$</field>
    <field name="win.system.severityValue" type="pcre2">^AUDIT_FAILURE$</field>
    <!-- Only event 4776 has these fields. A client may leave the first one empty. -->
    <alias name="login.origin">win.eventdata.workstation, win.eventdata.packageName</alias>
    <options>no_full_log</options>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?</throttle>
    <description>Windows: a domain login of $(win.eventdata.targetUserName) failed.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="203120" level="4">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4648$</field>
    <options>no_full_log</options>
    <throttle timeframe="3600">srcuser, dstuser, win.system.computer?</throttle>
    <description>Windows: $(win.eventdata.subjectUserName) acted with the password of $(win.eventdata.targetUserName).</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="203121" level="0">
    <if_sid>203104, 203120</if_sid>
    <field name="win.eventdata.targetUserName" type="pcre2">\$$|^(?:SYSTEM|(?:DWM|UMFD)-\d+)$</field>
    <regex type="pcre2" negate="yes">"logonType":"(?:9|10)"</regex>
    <description>Windows: a computer account or a part of Windows logged in.</description>
  </rule>

  <rule id="203122" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^1100$</field>
    <options>no_full_log</options>
    <description>Windows: the event log service stopped on $(win.system.computer).</description>
    <mitre><id>T1562.002</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203123" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^1104$</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the security log is full.</description>
    <info type="text">The log is too small, and may not overwrite old events.</info>
    <mitre><id>T1562.002</id></mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="203124" level="2">
    <if_sid>203117</if_sid>
    <field name="win.system.eventID" type="osmatch">^4702$</field>
    <field name="win.eventdata.taskName" type="pcre2">^\\+Microsoft\\+Windows\b</field>
    <field name="win.eventdata.subjectUserSid" type="osmatch">^S-1-5-18$|^S-1-5-19$|^S-1-5-20$</field>
    <options>no_full_log</options>
    <description>Windows updated its own scheduled task $(win.eventdata.taskName).</description>
  </rule>

  <rule id="203125" level="9">
    <if_sid>203117</if_sid>
    <regex type="pcre2">(?i)"taskContent(?:New)?":".*(?:powershell|mshta|[wc]script|\bcmd(?:\.exe)?(?:\x26|\\u0026)lt;|\\(?:Temp|Users\\+Public)\b)</regex>
    <match type="pcre2" negate="yes">"eventID":"4702".*"subjectUserSid":"S-1-5-(?:18|19|20)"</match>
    <options>no_full_log</options>
    <description>Windows: the scheduled task $(win.eventdata.taskName) runs a script host or a file in a temporary folder.</description>
    <info type="text">An administrator or a management agent plans a script.</info>
    <mitre><id>T1053.005</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203126" level="4">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4699$|^4701$</field>
    <throttle timeframe="3600">win.eventdata.taskName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the scheduled task $(win.eventdata.taskName) was deleted or disabled.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203127" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4727$|^4729$|^4730$|^4731$|^4733$|^4734$|^4741$|^4743$|^4754$|^4757$|^4758$|^4735$|^4737$|^4755$|^4764$</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed the group or computer account $(win.eventdata.targetUserName).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203128" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4706$|^4707$|^4713$|^4739$|^4765$|^4794$|^4716$|^4766$|^4865$|^4866$|^4867$</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed a trust, a domain policy, a SID history or the recovery password.</description>
    <info type="text">An administrator changes the password policy or migrates a domain.</info>
    <mitre><id>T1484</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203129" level="12">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4662$</field>
    <field name="win.eventdata.properties" type="pcre2">(?i)1131f6ad-9c07-11d1-f79f-00c04fc2dcd2</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_</field>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the user $(srcuser) replicated the passwords of the domain.</description>
    <info type="text">A service that synchronizes passwords runs under another name than MSOL_.</info>
    <mitre><id>T1003.006</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203130" level="6">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4769$</field>
    <field name="win.eventdata.ticketEncryptionType" type="osmatch">^0x17$</field>
    <field name="win.eventdata.serviceName" type="pcre2" negate="yes">\$$|^krbtgt</field>
    <throttle timeframe="3600">dstuser, win.eventdata.serviceName?, srcip?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) got a service ticket with weak encryption for $(win.eventdata.serviceName).</description>
    <mitre><id>T1558.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203131" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^6273$|^1203$</field>
    <alias name="dstuser">srcuser</alias>
    <alias name="srcip">win.eventdata.callingStationID</alias>
    <throttle timeframe="3600" series="login">srcip|dstuser|win.system.eventID, dstip|devname|dvchost|win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the Network Policy Server or AD FS refused a user on $(win.system.computer).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="203132" level="2">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4768$|^4776$|^6272$</field>
    <field name="win.system.severityValue" type="osmatch">^AUDIT_SUCCESS$</field>
    <alias name="dstuser">srcuser</alias>
    <alias name="srcip">win.eventdata.callingStationID</alias>
    <alias name="login.origin">win.eventdata.workstation, win.eventdata.packageName</alias>
    <options>no_full_log</options>
    <description>Windows: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>

  <!-- Windows itself grants rights to the virtual accounts of services. -->
  <rule id="203140" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4704$|^4705$|^4717$|^4718$</field>
    <field name="win.eventdata.targetSid" type="pcre2" negate="yes">^S-1-5-(?:8[0-9]|111)-</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed the rights of $(win.eventdata.targetSid).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203142" level="2">
    <if_sid>203127</if_sid>
    <field name="win.system.eventID" type="osmatch">^4735$|^4737$|^4755$</field>
    <field name="win.eventdata.subjectUserSid" type="osmatch">^S-1-5-18$</field>
    <options>no_full_log</options>
    <description>Windows refreshed the group $(win.eventdata.targetUserName) by itself.</description>
  </rule>

  <rule id="203144" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4768$</field>
    <field name="win.eventdata.preAuthType" type="osmatch">^0$</field>
    <field name="win.eventdata.status" type="osmatch">^0x0$</field>
    <throttle timeframe="3600">dstuser, srcip?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcip) got a ticket for $(dstuser) without a password.</description>
    <info type="text">An old application has an account without preauthentication.</info>
    <mitre><id>T1558.004</id></mitre>
    <group>attack,</group>
  </rule>

  <rule id="203145" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\(?:ADMIN|C)\$$</field>
    <field name="win.eventdata.relativeTargetName" type="pcre2">(?i)\.(?:exe|dll|bat|ps1)$</field>
    <field name="win.eventdata.accessMask" type="pcre2">(?i)[2367abef]$</field>
    <throttle timeframe="3600">srcip, srcuser, win.system.computer?, win.eventdata.relativeTargetName?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) asked to write a program to an administrative share from $(srcip).</description>
    <info type="text">An administrator or a tool for software distribution copies a program.</info>
    <mitre><id>T1021.002</id></mitre>
    <group>attack,</group>
  </rule>

  <rule id="203146" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4950$</field>
    <field name="win.eventdata.settingType" type="pcre2">^Enable Windows</field>
    <field name="win.eventdata.settingValue" type="osmatch">^No$</field>
    <options>no_full_log</options>
    <description>Windows: the firewall was switched off on $(win.system.computer).</description>
    <info type="text">An administrator looks for a fault, or another firewall takes over.</info>
    <mitre><id>T1562.004</id></mitre>
    <group>protection_off,</group>
  </rule>
</group>

<group name="windows,windows_system,">
  <rule id="203150" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^System$</field>
    <alias name="srcuser">win.logFileCleared.subjectUserName, win.keywords.subjectUserName</alias>
    <description>Windows: all events of the system log.</description>
  </rule>

  <rule id="203151" level="5">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^7045$</field>
    <field name="win.system.providerName" type="pcre2">^Service Control Manager$</field>
    <options>no_full_log</options>
    <alias name="image">win.eventdata.imagePath</alias>
    <description>Windows: the service $(win.eventdata.serviceName) was installed: $(win.eventdata.imagePath).</description>
    <mitre>
      <id>T1543.003</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203152" level="10">
    <if_sid>203118, 203151</if_sid>
    <field name="image" type="pcre2">(?i)%COMSPEC%|PSEXESVC|cmd(?:\.exe)?\s+/[ck]|powershell|\\(?:Temp|Users\\Public|ProgramData)\\|\\\\127\.0\.0\.1\\</field>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.serviceName) runs a shell or a file in a writable folder.</description>
    <info type="text">An administrator uses PsExec, or a tool for hardware loads its driver from a temporary folder.</info>
    <mitre>
      <id>T1543.003</id>
      <id>T1569.002</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203153" level="8">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^104$</field>
    <field name="win.system.providerName" type="pcre2">(?i)Eventlog</field>
    <options>no_full_log</options>
    <description>Windows: a log was cleared on $(win.system.computer).</description>
    <info type="text">Somebody prepares an image of the system.</info>
    <mitre>
      <id>T1070.001</id>
    </mitre>
    <group>audit_tampering,pci_dss_10.5,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203154" level="2">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^7036$|^7040$</field>
    <field name="win.system.providerName" type="pcre2">^Service Control Manager$</field>
    <options>no_full_log</options>
    <description>Windows: a service started, stopped or got another start type.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="203155" level="3">
    <if_sid>203152</if_sid>
    <field name="image" type="pcre2">(?i)^"?(?:\\+\?\?\\+)?(?:C:\\+ProgramData|%ProgramData%)\\+Microsoft\\+(?:Windows Defender|Microsoft Antimalware)\\+(?:Definition Updates|Platform)\\+[{\w][\w{}.-]*\\+\w+\.(?:sys|exe)"?$</field>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows Defender updated its own driver or service.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206510" level="5">
    <if_sid>203152</if_sid>
    <field name="image" type="pcre2">(?i)^"?C:\\ProgramData\\(?!Microsoft\\)(?:\w[\w. -]*\\){2,}[\w.-]+\.exe"?$</field>
    <field name="image" type="pcre2" negate="yes">(?i)powershell|PSEXESVC|\\Temp\\</field>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.serviceName) runs from the folder of a product in ProgramData.</description>
    <info type="text">Launchers of games and some updaters keep their services there.</info>
    <mitre><id>T1543.003</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203156" level="0">
    <if_sid>203118, 203151</if_sid>
    <field name="win.eventdata.serviceName" type="pcre2">_[0-9a-f]{4,8}$</field>
    <field name="image" type="pcre2">(?i)^C:\\+Windows\\+system32\\+(?:svchost\.exe -k \w+(?: -p)?|CredentialEnrollmentManager\.exe)$</field>
    <description>Windows started a service for a user session.</description>
  </rule>

  <rule id="203157" level="8">
    <if_sid>203154</if_sid>
    <field name="win.eventdata.param3" type="osmatch">^disabled$</field>
    <list field="win.eventdata.param4" lookup="contains_key_value" check_value="protects">etc/lists/starter-windows-objects</list>
    <options>no_full_log</options>
    <description>Windows: the protective service $(win.eventdata.param1) was disabled.</description>
    <info type="text">Another security product takes over.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203158" level="5">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^7031$|^7034$</field>
    <throttle timeframe="3600">win.eventdata.param1, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.param1) crashed.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="203159" level="4">
    <if_sid>203150</if_sid>
    <field name="win.system.eventID" type="osmatch">^7000$</field>
    <field name="win.system.providerName" type="osmatch">^Service Control Manager$</field>
    <throttle timeframe="3600">win.eventdata.param1, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.param1) could not start.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="windows,windows_defender,">
  <rule id="203170" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-Windows Defender/Operational$</field>
    <description>Windows Defender: all events.</description>
  </rule>

  <rule id="203171" level="10">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^1006$|^1015$|^1116$|^1117$|^1118$|^1119$</field>
    <options>no_full_log</options>
    <description>Windows Defender: malware was found on $(win.system.computer).</description>
    <info type="text">Defender also reports test files and tools for administration.</info>
    <mitre>
      <id>T1204.002</id>
    </mitre>
    <group>malware,attack,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="203172" level="8">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^5001$|^5010$|^5012$</field>
    <options>no_full_log</options>
    <description>Windows Defender: the protection was switched off on $(win.system.computer).</description>
    <info type="text">Another antivirus product takes over.</info>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>protection_off,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="203173" level="8">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^5007$</field>
    <regex type="pcre2">\\Exclusions\\</regex>
    <options>no_full_log</options>
    <description>Windows Defender: an exclusion was changed.</description>
    <info type="text">An administrator or a development tool excludes a folder.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203174" level="7">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^1121$|^1123$|^1126$|^5013$</field>
    <throttle timeframe="3600">win.system.eventID, win.system.computer?, win.eventdata.path?</throttle>
    <options>no_full_log</options>
    <description>Windows Defender: it blocked a program, a connection or a change of its settings.</description>
    <info type="text">A rule of Defender blocks a macro or a program of your own.</info>
    <mitre><id>T1204.002</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="windows,windows_tasks,">
  <rule id="203180" level="4">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-TaskScheduler/Operational$</field>
    <field name="win.system.eventID" type="osmatch">^106$</field>
    <throttle timeframe="3600">win.eventdata.taskName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the scheduled task $(win.eventdata.taskName) was registered.</description>
    <mitre><id>T1053.005</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203143" level="2">
    <if_sid>203126, 203180</if_sid>
    <field name="win.eventdata.taskName" type="pcre2">^\\+Microsoft\\+Windows\\+(?:UpdateOrchestrator|WindowsUpdate|InstallService|GroupPolicy)\\</field>
    <regex type="pcre2">"(?:subjectUserSid|userContext)":"(?:S-1-5-18|NT AUTHORITY\\+(?i:system)|[^"]*\$)"</regex>
    <options>no_full_log</options>
    <description>Windows maintained its own update task $(win.eventdata.taskName).</description>
  </rule>
</group>
