<!-- The Windows event channel: Security, System, Defender, tasks, PowerShell and Sysmon. -->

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
    <field name="win.eventdata.targetSid" type="pcre2">^S-1-5-32-(?:544|548|549|551)$|^S-1-5-21-.*-(?:512|518|519)$</field>
    <options>no_full_log</options>
    <description>Windows: somebody was added to $(win.eventdata.targetUserName), whose members administer the machine or the domain.</description>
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
    <mitre>
      <id>T1070.001</id>
    </mitre>
    <group>audit_tampering,pci_dss_10.5,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203116" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4719$|^4715$|^4817$|^4906$|^4912$</field>
    <options>no_full_log</options>
    <description>Windows: the audit policy was changed.</description>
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
    <field name="win.eventdata.taskContent" type="pcre2">(?i)powershell|mshta|[wc]script|\\(?:Temp|Users\\+Public)\b</field>
    <field name="win.system.eventID" type="osmatch">^4698$</field>
    <options>no_full_log</options>
    <description>Windows: the scheduled task $(win.eventdata.taskName) runs a script host or a file in a temporary folder.</description>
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

  <rule id="203141" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.attributeLDAPDisplayName" type="osmatch">^msDS-AllowedToActOnBehalfOfOtherIdentity$|^msDS-AllowedToDelegateTo$|^msDS-KeyCredentialLink$|^nTSecurityDescriptor$|^gPCMachineExtensionNames$|^scriptPath$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed $(win.eventdata.attributeLDAPDisplayName) in the directory.</description>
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

  <rule id="203156" level="0">
    <if_sid>203118, 203151</if_sid>
    <field name="win.eventdata.serviceName" type="pcre2">_[0-9a-f]{4,8}$</field>
    <field name="image" type="pcre2">(?i)^C:\\+Windows\\+system32\\+(?:svchost\.exe -k \w+(?: -p)?|CredentialEnrollmentManager\.exe)$</field>
    <description>Windows started a service for a user session.</description>
  </rule>

  <rule id="203157" level="8">
    <if_sid>203154</if_sid>
    <field name="win.eventdata.param3" type="osmatch">^disabled$</field>
    <field name="win.eventdata.param4" type="osmatch">^EventLog$|^WinDefend$|^MpsSvc$|^Sense$|^Sysmon$|^Sysmon64$|^WazuhSvc$</field>
    <options>no_full_log</options>
    <description>Windows: the protective service $(win.eventdata.param1) was disabled.</description>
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
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>protection_off,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="203173" level="8">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^5007$</field>
    <match>Exclusions</match>
    <options>no_full_log</options>
    <description>Windows Defender: an exclusion was changed.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203174" level="7">
    <if_sid>203170</if_sid>
    <field name="win.system.eventID" type="osmatch">^1121$|^1123$|^1126$|^5013$</field>
    <throttle timeframe="3600">win.system.eventID, win.system.computer?, win.eventdata.path?</throttle>
    <options>no_full_log</options>
    <description>Windows Defender: it blocked a program, a connection or a change of its settings.</description>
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

<group name="windows,sysmon,">
  <rule id="203200" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.channel" type="osmatch">^Microsoft-Windows-Sysmon/Operational$</field>
    <alias name="srcip">win.eventdata.sourceIp</alias>
    <alias name="dstip">win.eventdata.destinationIp</alias>
    <alias name="dstport">win.eventdata.destinationPort</alias>
    <alias name="srcuser">win.eventdata.user, win.eventdata.sourceUser</alias>
    <description>Sysmon: all events.</description>
  </rule>

  <!-- The bit 0x10 of the access mask allows reading memory. -->
  <rule id="203201" level="12">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^10$</field>
    <field name="win.eventdata.targetImage" type="pcre2">(?i)\\lsass\.exe$</field>
    <field name="win.eventdata.grantedAccess" type="pcre2">(?i)[13579bdf][0-9a-f]$</field>
    <field name="win.eventdata.sourceImage" type="pcre2" negate="yes">(?i)^C:\\+(?:Windows\\+(?:Sysmon(?:64)?|system32\\+(?:csrss|wininit|services|svchost|lsass|lsm|mrt|msiexec|wbem\\+wmiprvse))\.exe$|Program Files(?: \(x86\))?\\|ProgramData\\+Microsoft\\+Windows Defender\\+Platform\b)</field>
    <throttle timeframe="3600">win.eventdata.sourceImage, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.sourceImage) opened the memory of LSASS, which holds passwords.</description>
    <mitre><id>T1003.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203202" level="8">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^8$</field>
    <field name="win.eventdata.sourceImage" type="pcre2" negate="yes">(?i)^C:\\+(?:Windows\\+system32\\+(?:csrss|wininit|winlogon|services|svchost|dwm|VBoxTray)\.exe$|Program Files|ProgramData\\+Microsoft\\+Windows Defender)</field>
    <throttle timeframe="3600">win.eventdata.sourceImage, win.eventdata.targetImage?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.sourceImage) started a thread in $(win.eventdata.targetImage).</description>
    <mitre><id>T1055</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203203" level="7">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^13$</field>
    <field name="win.eventdata.targetObject" type="pcre2">(?i)\\CurrentVersion\\+(?:Run(?:Once)?\\|Winlogon\\+(?:Shell|Userinit)$|Image File Execution Options\\.{1,80}\\Debugger$)</field>
    <throttle timeframe="3600">win.eventdata.targetObject, win.eventdata.details, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.image) set an autostart entry: $(win.eventdata.targetObject).</description>
    <mitre><id>T1547.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203204" level="7">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^11$</field>
    <field name="win.eventdata.targetFilename" type="pcre2">(?i)\\Programs\\+Startup\\+.{1,200}\.(?:exe|lnk|url|bat|cmd|vb[se]|jse?|ps1|hta|scr)$|\\wwwroot\\.{1,200}\.as[hp]x?$|lsass[^\\]{0,40}\.dmp$</field>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.image) wrote an autostart file, a web script or a dump of LSASS: $(win.eventdata.targetFilename).</description>
    <mitre><id>T1547.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203205" level="8">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^19$|^20$|^21$</field>
    <options>no_full_log</options>
    <description>Sysmon: a WMI subscription was changed.</description>
    <mitre><id>T1546.003</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="203206" level="8">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^25$</field>
    <throttle timeframe="3600">win.eventdata.image, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: the image of the process $(win.eventdata.image) was altered.</description>
    <mitre><id>T1055.012</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203207" level="6">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^4$|^16$</field>
    <match negate="yes">"state":"Started"</match>
    <options>no_full_log</options>
    <description>Sysmon: the service stopped or its configuration was changed.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="203208" level="8">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^6$</field>
    <field name="win.eventdata.signed" type="osmatch">^false$</field>
    <options>no_full_log</options>
    <description>Sysmon: the unsigned driver $(win.eventdata.imageLoaded) was loaded.</description>
    <mitre><id>T1014</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203209" level="6">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^3$</field>
    <field name="win.eventdata.image" type="pcre2">(?i)\\(?:mshta|regsvr32|certutil|[wc]script|notepad)\.exe$|\\Users\\+Public\b</field>
    <throttle timeframe="3600">win.eventdata.image, dstip, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.image) connected to $(dstip), which is unusual for this program.</description>
    <mitre><id>T1218</id></mitre>
  </rule>

  <rule id="203210" level="6">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^27$|^28$|^255$</field>
    <throttle timeframe="3600">win.system.eventID, win.eventdata.image?, win.system.computer?, win.eventdata.targetFilename?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: it blocked a file operation or failed (event $(win.system.eventID)).</description>
  </rule>

  <rule id="203211" level="9">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^13$</field>
    <regex type="pcre2">(?i)\\(?:(?:UseLogonCredential|DisableAntiSpyware|Disable(?:Realtime|Behavior)Monitoring|DisableIOAVProtection|LocalAccountTokenFilterPolicy)","details":"DWORD \(0x0+1\)|(?:EnableLUA|RunAsPPL|EnableFirewall|fDenyTSConnections|EnableScriptBlockLogging|DisableRestrictedAdmin)","details":"DWORD \(0x0+\)|Windows Defender\\+Exclusions\\+\w+\\|Classes\\+(?:ms-settings|mscfile)\\+shell\\)|_Classes\\+(?:ms-settings|mscfile)\\+shell\\</regex>
    <throttle timeframe="3600">win.eventdata.targetObject, win.system.computer?, win.eventdata.details?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.image) weakened a protection in the registry: $(win.eventdata.targetObject).</description>
    <mitre><id>T1112</id></mitre>
    <group>protection_off,</group>
  </rule>

  <rule id="203212" level="9">
    <if_sid>203200</if_sid>
    <field name="win.system.eventID" type="osmatch">^17$|^18$</field>
    <field name="win.eventdata.pipeName" type="pcre2">(?i)^\\+(?:MSSE-\d+-server|postex_|msagent_|PSEXESVC|PAExec|RemCom_|csexecsvc|lsadump)</field>
    <throttle timeframe="3600">win.eventdata.image, win.system.computer?, win.eventdata.pipeName?</throttle>
    <options>no_full_log</options>
    <description>Sysmon: $(win.eventdata.image) uses the pipe of a remote execution tool.</description>
    <group>attack,</group>
  </rule>
</group>

<!-- Commands from Sysmon event 1, Security event 4688 and PowerShell event 4104. Sigma rules detect many more. -->
<group name="windows,windows_process,">
  <rule id="203220" level="0" noalert="1">
    <if_sid>203099</if_sid>
    <field name="win.system.eventID" type="osmatch">^1$|^4688$|^4104$</field>
    <field name="win.system.channel" type="osmatch">^Security$|^Microsoft-Windows-Sysmon/Operational$|^Microsoft-Windows-PowerShell/Operational$|^PowerShellCore/Operational$</field>
    <alias name="command">win.eventdata.commandLine, win.eventdata.scriptBlockText</alias>
    <alias name="image">win.eventdata.image, win.eventdata.newProcessName</alias>
    <alias name="parent_image">win.eventdata.parentImage, win.eventdata.parentProcessName</alias>
    <description>Windows: all new processes and script blocks.</description>
  </rule>

  <rule id="203221" level="10">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)(?:powershell|pwsh).{0,200} [-/]e(?:c|n|nc|nco|ncod|ncode[a-z]*)? +"?[a-z0-9+/]{4}</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) runs encoded PowerShell code.</description>
    <mitre><id>T1059.001</id><id>T1027</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203222" level="10">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)certutil.{0,100}[-/](?:urlcache|decode)|bitsadmin.{0,100}/transfer|(?:mshta|regsvr32|msiexec|rundll32)(?:\.exe)?"? .{0,60}(?:https?|javascript|vbscript):|\.Download(?:String|File|Data)\(|\b(?:iwr|irm|Invoke-WebRequest|Invoke-RestMethod) .{0,200}\| *(?:iex|Invoke-Expression)|\biex ?\((?:iwr|irm|Invoke-Web)</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) downloads a file or code with a tool of Windows.</description>
    <mitre><id>T1105</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203223" level="12">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)vssadmin.{0,20}(?:delete +shadows|resize +shadowstorage)|shadowcopy.{0,40}delete|wbadmin.{0,20}delete|bcdedit.{0,60}(?:recoveryenabled +no|ignoreallfailures)</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) deletes backups or disables recovery.</description>
    <mitre><id>T1490</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203224" level="12">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)sekurlsa::|lsadump::|mimikatz|dumpert|(?:esentutl|copy).{0,160}config[\\/]+(?:SAM|SECURITY)\b|findstr.{0,30}cpassword|kerberos::|kerberoast|asreproast|\basktgt |lazagne|nanodump|secretsdump|comsvcs.{0,20}(?:minidump|#24)|procdump.{0,60}lsass|\breg(?:\.exe)?"? +save +"?(?:hklm|hkey_local_machine)\\+(?:sam|security|system)\b|ntdsutil.{0,80}ifm|\\ntds\.dit</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) reads stored passwords.</description>
    <mitre><id>T1003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203225" level="10">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)wevtutil(?:\.exe)?"? +(?:cl|clear-log) |Clear-EventLog +[-\w]|auditpol.{0,80}(?:/clear|:disable)|-MpPreference .{0,80}-(?:Disable|Exclusion)|advfirewall +set .{0,30}state +off|fsutil.{0,20}deletejournal|\b(?:(?:sc|net1?)(?:\.exe)?"? +(?:stop|delete|config)|Stop-Service(?: +-Name)?) +"?(?:WinDefend|Sense|EventLog|MpsSvc|Sysmon|Wazuh)|fltmc.{0,10}unload|sysmon(?:64)?(?:\.exe)?"? +-u|amsiInitFailed|Disable-Feature.{0,30}Defender|MSFT_MpPreference +call +(?:Add|Set)|/v +"?(?:(?:AmsiEnable|EnableLUA|RunAsPPL|VulnerableDriverBlocklistEnable)\b.{0,30}/d +"?0\b|(?:DisableAntiSpyware|DisableRealtimeMonitoring|DisableSR|UseLogonCredential)\b.{0,30}/d +"?1\b)|-RemoveDefinitions</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) clears logs or disables a protection.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203226" level="7">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)\bnet1?(?:\.exe)?"? +(?:user|localgroup|group) .{0,120}/add|schtasks.{0,20}/create|\bsc(?:\.exe)?"? +create |\breg(?:\.exe)?"? +add .{0,80}(?:\\Run|SpecialAccounts|UserInitMprLogonScript)|New-LocalUser +[-\w]|Add-LocalGroupMember +-</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) adds a user, a service, a task or an autostart entry.</description>
    <mitre><id>T1136</id><id>T1053.005</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203227" level="5">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)\b(?:adfind|sharphound|sharpview|seatbelt|winpeas\w*)\.exe|cmdkey(?:\.exe)?"? +/list|\bnet1?(?:\.exe)?"? +(?:user|group) +/domain|objectClass=trustedDomain|whoami(?:\.exe)?"? +/(?:all|priv|groups)|nltest.{0,20}/(?:domain_trusts|dclist)|\bgroup +"?(?:domain|enterprise) admins</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) lists rights, administrators or trusts.</description>
    <mitre><id>T1087</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203228" level="10">
    <if_sid>203220</if_sid>
    <field name="parent_image" type="pcre2">(?i)\\(?:winword|fodhelper|computerdefaults|eventvwr|sdclt|eqnedt32|mshta|excel|powerpnt|outlook|onenote|acrord32|w3wp|httpd|nginx|sqlservr|tomcat\d*)\.exe$</field>
    <field name="image" type="pcre2">(?i)\\(?:cmd|powershell|pwsh|[wc]script|mshta|regsvr32|certutil)\.exe$</field>
    <options>no_full_log</options>
    <description>Windows: $(parent_image) started the shell or script host $(image).</description>
    <mitre><id>T1059</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="203229" level="7">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)\\PSEXESVC\.exe|\b(?:nxc|netexec|crackmapexec)(?:\.exe)?"? +(?:smb|winrm|wmi) |process +call +create|\bp[sa]exec(?:64)?(?:\.exe)?"? .{0,60}\\\\|\bwinrs(?:\.exe)?"? +[-/]r:|127\.0\.0\.1\\+(?:ADMIN|C)\$\\+__|portproxy +add|Net\.Sockets\.TCPClient.{0,200}GetStream|\bnc(?:at|64)?(?:\.exe)?"? .{0,60}-e +(?:cmd|powershell)</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) starts a remote process, a remote shell or a tunnel.</description>
    <mitre><id>T1021</id></mitre>
    <group>attack,</group>
  </rule>

  <rule id="203230" level="9">
    <if_sid>203220</if_sid>
    <field name="image" type="pcre2">(?i)\\(?:svchost|lsass|csrss|smss|winlogon|wininit|services|spoolsv)\.exe$</field>
    <field name="image" type="pcre2" negate="yes">(?i)^[A-Z]:\\+Windows\\+(?:System32|SysWOW64|WinSxS\\+[^\\]+)\\+\w+\.exe$</field>
    <throttle timeframe="3600">image, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(image) has the name of a system process but runs from another folder.</description>
    <mitre><id>T1036.005</id></mitre>
    <group>attack,</group>
  </rule>

  <rule id="203231" level="6">
    <if_sid>203220</if_sid>
    <field name="command" type="pcre2">(?i)\b(?:iwr|Invoke-WebRequest|Start-BitsTransfer|curl|wget)(?:\.exe)?"? .{0,300}-(?:o|OutFile|output|Destination) +\S{1,200}\.(?:exe|dll|ps1|bat|vbs|hta)\b</field>
    <throttle timeframe="3600">command, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a command on $(win.system.computer) downloads a program.</description>
    <mitre><id>T1105</id></mitre>
  </rule>
</group>
