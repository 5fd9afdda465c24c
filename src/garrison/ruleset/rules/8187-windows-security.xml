<!--
  More of the security log: accounts, rights, the directory, Kerberos, shares and services. Most of these events need an audit policy.
-->

<group name="windows,windows_security,">
  <!--
    The codes are the flags "password not required", "reversible encryption", "DES only" and "no preauthentication".
  -->
  <rule id="206200" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4738$|^4742$</field>
    <field name="win.eventdata.userAccountControl" type="pcre2">%%(?:2082|2091|2095|2096)\b</field>
    <throttle timeframe="3600">dstuser, win.eventdata.userAccountControl, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) made the password of $(dstuser) optional, reversible or open to offline guessing.</description>
    <info type="text">An old application needs such an account.</info>
    <mitre><id>T1098</id><id>T1556.005</id><id>T1558.004</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206201" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4738$|^4742$|^4741$</field>
    <regex type="pcre2">"userAccountControl":"[^"]*%%(?:2093|2098)\b|"allowedToDelegateTo":"[^"]*/</regex>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) allowed $(dstuser) to act in the name of other users (delegation).</description>
    <info type="text">An administrator sets up a web server, a database or a new domain controller.</info>
    <mitre><id>T1098</id><id>T1134</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206202" level="10">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4742$</field>
    <field name="win.eventdata.servicePrincipalNames" type="pcre2">(?i)\bGC/|E3514235-4B06-11D1-AB04-00C04FC2DCD2/</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) gave $(dstuser) the service names of a domain controller.</description>
    <info type="text">An administrator promotes a domain controller.</info>
    <mitre><id>T1207</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206203" level="10">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4781$</field>
    <regex type="pcre2">(?i)"oldTargetUserName":"[^"]*\$","newTargetUserName":"[^"]*[^"$]"|"oldTargetUserName":"[^"]*[^"$]","newTargetUserName":"[^"]*\$"</regex>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) renamed $(win.eventdata.oldTargetUserName) to $(win.eventdata.newTargetUserName), so that a computer looks like a user or the reverse.</description>
    <info type="text">No ordinary work is known.</info>
    <mitre><id>T1036.010</id><id>T1078.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206204" level="10">
    <if_sid>203108</if_sid>
    <field name="win.eventdata.targetUserName" type="pcre2">\$$</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) added the user $(dstuser), whose name looks like that of a computer.</description>
    <info type="text">A trust between domains has such an account.</info>
    <mitre><id>T1136</id><id>T1564.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206205" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4722$|^4724$</field>
    <field name="win.eventdata.targetSid" type="pcre2">^S-1-5-21-.*-50[01]$</field>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) enabled the built-in account $(dstuser), or reset its password.</description>
    <info type="text">An administrator sets up a host by hand.</info>
    <mitre><id>T1078.001</id><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206206" level="7">
    <if_sid>203127</if_sid>
    <field name="win.system.eventID" type="osmatch">^4741$</field>
    <field name="win.eventdata.privilegeList" type="pcre2">SeMachineAccountPrivilege</field>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) added the computer account $(dstuser) with the quota that every user has.</description>
    <info type="text">A user without delegated rights joins a computer to the domain.</info>
    <mitre><id>T1136.002</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206207" level="8">
    <if_sid>203112</if_sid>
    <list field="win.eventdata.targetSid" lookup="contains_key_value" check_value="powerful">etc/lists/starter-windows-rights</list>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) added a member to $(win.eventdata.targetUserName), which allows remote logins or leads to more rights.</description>
    <info type="text">An administrator grants a new colleague access.</info>
    <mitre><id>T1098.007</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <!-- These groups have no fixed SID. -->
  <rule id="206208" level="8">
    <if_sid>203112</if_sid>
    <list field="win.eventdata.targetUserName" lookup="contains_key_value" check_value="powerful|administers">etc/lists/starter-windows-rights</list>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) added a member to $(win.eventdata.targetUserName), which leads to more rights.</description>
    <info type="text">An administrator grants a new colleague access.</info>
    <mitre><id>T1098.007</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206503" level="3">
    <if_sid>203108, 203109, 203128, 206200, 206207</if_sid>
    <field name="win.eventdata.subjectUserSid" type="osmatch">^S-1-5-18$</field>
    <regex type="pcre2">"subjectUserName":"MINWINPC\$"|"targetUserName":"(?:defaultuser0|WDAGUtilityAccount)"</regex>
    <options>no_full_log</options>
    <description>Windows prepared its own accounts while it was set up on $(win.system.computer).</description>
  </rule>

  <rule id="206209" level="7" frequency="10" timeframe="60">
    <if_matched_sid>203112</if_matched_sid>
    <same_field>win.eventdata.memberSid</same_field>
    <distinct>win.eventdata.targetSid</distinct>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) was added to 10 groups within a minute.</description>
    <info type="text">A script gives a new colleague the groups of a role.</info>
    <mitre><id>T1098.007</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206210" level="8">
    <if_sid>203140</if_sid>
    <field name="win.system.eventID" type="osmatch">^4704$</field>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <list field="win.eventdata.privilegeList" lookup="contains_key_value" check_value="privilege">etc/lists/starter-windows-rights</list>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) gave $(win.eventdata.targetSid) the privilege $(win.eventdata.privilegeList), which leads to control of the system.</description>
    <info type="text">An administrator prepares the account of a backup product or a database.</info>
    <mitre><id>T1134</id><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206211" level="7">
    <if_sid>203140</if_sid>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <regex type="pcre2">"accessGranted":"SeRemoteInteractiveLogonRight|"accessRemoved":"SeDeny</regex>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) allowed $(win.eventdata.targetSid) a kind of login that it did not have.</description>
    <info type="text">An administrator edits the local security policy.</info>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="203141" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <list field="win.eventdata.attributeLDAPDisplayName" lookup="contains_key_value" check_value="attribute">etc/lists/starter-windows-rights</list>
    <throttle timeframe="3600">srcuser, win.eventdata.objectDN?, win.eventdata.attributeLDAPDisplayName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed $(win.eventdata.attributeLDAPDisplayName) of $(win.eventdata.objectDN) in the directory.</description>
    <info type="text">An administrator delegates rights, or edits a policy or a certificate template.</info>
    <mitre><id>T1098</id><id>T1484.001</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206212" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.attributeLDAPDisplayName" type="osmatch">^nTSecurityDescriptor$|^msDS-AllowedToActOnBehalfOfOtherIdentity$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2">\$$</field>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <throttle timeframe="3600">srcuser, win.eventdata.objectDN?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the computer account $(srcuser) changed the permissions of $(win.eventdata.objectDN), as after a relayed login.</description>
    <info type="text">Exchange and failover clusters manage their own objects.</info>
    <mitre><id>T1222.001</id><id>T1557.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206213" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.attributeLDAPDisplayName" type="osmatch">^servicePrincipalName$</field>
    <field name="win.eventdata.objectClass" type="osmatch">^user$</field>
    <field name="win.eventdata.operationType" type="osmatch">^%%14674$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">srcuser, win.eventdata.objectDN?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) gave the user $(win.eventdata.objectDN) a service name, so that its password can be guessed offline.</description>
    <info type="text">An administrator sets up the account of a service.</info>
    <mitre><id>T1558.003</id><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="206214" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.objectDN" type="pcre2">(?i)^CN=\{(?:31B2F340-016D-11D2|6AC1786C-016F-11D2)-945F-00C04FB984F9\}</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">srcuser, win.eventdata.objectDN, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed the default policy of the domain or of its controllers.</description>
    <info type="text">An administrator edits that policy.</info>
    <mitre><id>T1484.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206246" level="5">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5136$</field>
    <field name="win.eventdata.objectClass" type="osmatch">^groupPolicyContainer$</field>
    <field name="win.eventdata.attributeLDAPDisplayName" type="osmatch">^versionNumber$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">srcuser, win.eventdata.objectDN?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) changed the group policy $(win.eventdata.objectDN).</description>
    <info type="text">An administrator edits the policy.</info>
    <mitre><id>T1484.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206215" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5137$</field>
    <regex type="pcre2">(?i)"objectClass":"(?:nTDSDSA|server)"|"objectDN":"DC=(?:\*|wpad),</regex>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <throttle timeframe="3600">win.eventdata.objectDN, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) created $(win.eventdata.objectDN), which is a domain controller or a name that catches requests.</description>
    <info type="text">An administrator promotes a domain controller, or publishes a proxy.</info>
    <mitre><id>T1207</id><id>T1557</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206216" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4662$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <list field="win.eventdata.properties" lookup="contains_key_value" check_value="replica">etc/lists/starter-windows-rights</list>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) used the right to add a domain controller or to change the replication.</description>
    <info type="text">An administrator promotes a domain controller or repairs the replication.</info>
    <mitre><id>T1207</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206217" level="12">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4662$</field>
    <field name="win.eventdata.objectName" type="pcre2">BCKUPKEY</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) read the backup key of the domain, which opens the stored secrets of all users.</description>
    <info type="text">No ordinary work is known.</info>
    <mitre><id>T1003.004</id><id>T1555</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206218" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4661$</field>
    <field name="win.eventdata.objectType" type="osmatch">^SAM_GROUP$|^SAM_ALIAS$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <field name="win.eventdata.objectName" type="pcre2">^S-1-5-21-</field>
    <list field="win.eventdata.objectName" lookup="contains_key_value" check_value="administers">etc/lists/starter-windows-rights</list>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) looked up the administrators of the domain through SAM.</description>
    <info type="text">An administrator or an inventory tool lists the group with net.exe.</info>
    <mitre><id>T1069.002</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- The bit 0x10 of the access mask allows reading memory. -->
  <rule id="206219" level="12">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4656$|^4663$</field>
    <field name="win.eventdata.objectName" type="pcre2">(?i)\\lsass\.exe$</field>
    <field name="win.eventdata.objectType" type="osmatch">^Process$</field>
    <field name="win.eventdata.accessMask" type="pcre2">(?i)[13579bdf][0-9a-f]$</field>
    <field name="win.eventdata.processName" type="pcre2" negate="yes">(?i)^C:\\+(?:Windows\\+(?:Sysmon(?:64)?|(?:system32|SysWOW64)\\+(?:csrss|wininit|services|svchost|lsass|lsm|mrt|msiexec|taskhostw|perfmon|wbem\\+wmiprvse))\.exe$|Program Files(?: \(x86\))?\\|ProgramData\\+Microsoft\\+Windows Defender\\+Platform\b)</field>
    <throttle timeframe="3600">win.eventdata.processName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(win.eventdata.processName) opened the memory of LSASS, which holds passwords.</description>
    <info type="text">The Task Manager or a portable tool for diagnosis inspects all processes.</info>
    <mitre><id>T1003.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206220" level="10">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4656$|^4663$</field>
    <field name="win.eventdata.objectName" type="pcre2">(?i)^\\+REGISTRY\\+MACHINE\\+(?:SAM|SECURITY)(?:$|\\)|\\Control\\+Lsa\\+(?:JD|Skew1|GBG)$|\\config\\+(?:SAM|SECURITY)$|\\ntds\.dit$</field>
    <list field="win.eventdata.processName" lookup="contains_key_value" check_value="shell|admin">etc/lists/starter-windows-programs</list>
    <throttle timeframe="3600">win.eventdata.processName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(win.eventdata.processName) opened $(win.eventdata.objectName), which holds passwords.</description>
    <info type="text">A script searches or saves the whole registry.</info>
    <mitre><id>T1003.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206221" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5376$|^5377$|^4782$</field>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) exported or restored stored passwords, or read the hash of one.</description>
    <info type="text">A user moves to a new computer, or a tool migrates accounts between domains.</info>
    <mitre><id>T1555.004</id></mitre>
    <group>secrets,attack,</group>
  </rule>

  <rule id="206222" level="10" frequency="4" timeframe="60">
    <if_matched_sid>203130</if_matched_sid>
    <same_user />
    <distinct>win.eventdata.serviceName</distinct>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) got tickets with weak encryption for 4 services within a minute.</description>
    <info type="text">A user starts several old applications at once.</info>
    <mitre><id>T1558.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206223" level="1">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4769$</field>
    <field name="win.eventdata.status" type="osmatch">^0x0$</field>
    <field name="win.eventdata.serviceName" type="pcre2">\$$</field>
    <field name="win.eventdata.targetUserName" type="pcre2" negate="yes">\$(?:@|$)</field>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) got a ticket for the computer $(win.eventdata.serviceName).</description>
    <mitre><id>T1018</id></mitre>
  </rule>

  <rule id="206224" level="8" frequency="15" timeframe="60">
    <if_matched_sid>206223</if_matched_sid>
    <same_user />
    <distinct>win.eventdata.serviceName</distinct>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) got tickets for 15 computers within a minute.</description>
    <info type="text">A scanner, a monitoring tool or a script of an administrator visits all hosts.</info>
    <mitre><id>T1018</id><id>T1087.002</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206247" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4768$</field>
    <field name="win.eventdata.ticketOptions" type="osmatch">^0x50800000$</field>
    <field name="win.eventdata.status" type="osmatch">^0x0$</field>
    <throttle timeframe="3600">dstuser, srcip?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcip) got a ticket for $(dstuser) with the options that Impacket and its relatives ask for.</description>
    <info type="text">A scanner or a script of your own is built on Impacket.</info>
    <mitre><id>T1558</id><id>T1550.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206225" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4649$</field>
    <throttle timeframe="3600">dstuser?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: a Kerberos request for $(dstuser) came twice, so somebody may replay it.</description>
    <info type="text">A router or a load balancer duplicates packets.</info>
    <mitre><id>T1558</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206226" level="8">
    <if_sid>203104</if_sid>
    <field name="win.eventdata.logonType" type="osmatch">^9$</field>
    <field name="win.eventdata.logonProcessName" type="pcre2">(?i)^seclogo</field>
    <throttle timeframe="3600">dstuser, win.eventdata.targetOutboundUserName?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) started a process with other credentials for the network, as in pass the hash.</description>
    <info type="text">An administrator uses runas /netonly.</info>
    <mitre><id>T1550.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206227" level="9">
    <if_sid>203106</if_sid>
    <field name="win.eventdata.ipAddress" type="pcre2">^(?:127\.|::1$)</field>
    <throttle timeframe="3600">dstuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) logged in by remote desktop from the host itself, so through a tunnel.</description>
    <info type="text">A gateway or an SSH tunnel of your own runs on the host.</info>
    <mitre><id>T1572</id><id>T1021.001</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206228" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4825$</field>
    <throttle timeframe="3600">dstuser?, srcip?, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(dstuser) gave the right password from $(srcip), but may not use the remote desktop of $(win.system.computer).</description>
    <info type="text">A user tries the wrong host.</info>
    <mitre><id>T1021.001</id><id>T1078</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="206229" level="10">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\(?:ADMIN|[A-Z])\$$</field>
    <list field="win.eventdata.relativeTargetName" lookup="contains_key_value" check_value="secret_file">etc/lists/starter-windows-commands</list>
    <throttle timeframe="3600">srcip?, srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) reached for stored passwords through an administrative share from $(srcip).</description>
    <info type="text">A backup or a migration copies user profiles through the share.</info>
    <mitre><id>T1555</id><id>T1039</id></mitre>
    <group>secrets,attack,</group>
  </rule>

  <rule id="206230" level="10">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\(?:ADMIN|[A-Z])\$$</field>
    <field name="win.eventdata.relativeTargetName" type="pcre2">(?i)^__(?:\d|output)|^(?:Windows\\+)?(?:Temp|System32)\\+[a-z]{8}\.tmp$|^(?:Windows\\+)?Temp\\.*\.dmp$|lsass[^\\]*\.dmp$|ntds\.dit$|config\\+(?:SAM|SECURITY)$</field>
    <throttle timeframe="3600">srcip?, srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) fetched the output of a remote shell or a dump from $(srcip): $(win.eventdata.relativeTargetName).</description>
    <info type="text">An inventory tool is built on Impacket, or an administrator fetches a crash dump.</info>
    <mitre><id>T1021.002</id><id>T1003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206231" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\IPC\$$</field>
    <regex type="pcre2">(?i)"relativeTargetName":"(?:[^"]*-std(?:in|out|err)"|RemCom_std)</regex>
    <throttle timeframe="3600">srcip?, srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) opened the pipe of a remote shell from $(srcip): $(win.eventdata.relativeTargetName).</description>
    <info type="text">An administrator uses PsExec.</info>
    <mitre><id>T1569.002</id><id>T1021.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206232" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\IPC\$$</field>
    <list field="win.eventdata.relativeTargetName" lookup="contains_key_value" check_value="coerces|remote_tool">etc/lists/starter-windows-objects</list>
    <throttle timeframe="3600">srcip?, srcuser, win.eventdata.relativeTargetName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) opened the pipe $(win.eventdata.relativeTargetName) from $(srcip), which serves remote execution or forces a login.</description>
    <info type="text">Somebody encrypts files on a share, or a backup makes a shadow copy of one.</info>
    <mitre><id>T1187</id><id>T1569.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206233" level="2">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5145$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\IPC\$$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <list field="win.eventdata.relativeTargetName" lookup="contains_key_value" check_value="explores">etc/lists/starter-windows-objects</list>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) opened the pipe $(win.eventdata.relativeTargetName) from $(srcip).</description>
    <mitre><id>T1135</id></mitre>
  </rule>

  <rule id="206234" level="7" frequency="5" timeframe="60">
    <if_matched_sid>206233</if_matched_sid>
    <same_srcip />
    <distinct>win.eventdata.relativeTargetName</distinct>
    <throttle timeframe="3600">srcip, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) explored the accounts, sessions and settings of $(win.system.computer) from $(srcip).</description>
    <info type="text">A scanner or an administrator with Computer Management inspects the host.</info>
    <mitre><id>T1087</id><id>T1135</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206235" level="5">
    <if_sid>206233</if_sid>
    <field name="win.eventdata.relativeTargetName" type="osmatch">^svcctl$|^atsvc$</field>
    <throttle timeframe="3600">srcip?, srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) manages the services or tasks of $(win.system.computer) from $(srcip).</description>
    <info type="text">Administrators and monitoring tools do so.</info>
    <mitre><id>T1569.002</id><id>T1053.002</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206236" level="8" frequency="60" timeframe="60">
    <if_matched_sid>206235</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600">srcip, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) opened the manager of services or tasks 60 times within a minute from $(srcip).</description>
    <info type="text">A monitoring tool asks for each service on its own.</info>
    <mitre><id>T1569.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206237" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5140$</field>
    <field name="win.eventdata.shareName" type="pcre2">(?i)\\(?:ADMIN|[A-Z])\$$</field>
    <field name="win.system.severityValue" type="osmatch">^AUDIT_FAILURE$</field>
    <field name="win.eventdata.subjectUserName" type="pcre2" negate="yes">\$$|^MSOL_|^ANONYMOUS LOGON$</field>
    <throttle timeframe="3600">srcip?, srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) was refused the administrative share $(win.eventdata.shareName) from $(srcip).</description>
    <info type="text">An administrator uses the wrong account.</info>
    <mitre><id>T1021.002</id><id>T1135</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="206238" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^5142$|^5143$</field>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <regex type="pcre2">"shareLocalPath":"[A-Za-z]:\\*"|"newSD":"[^"]*\(A;\w*;(?:FA|0x1301bf);;;(?:WD|AN)\)</regex>
    <throttle timeframe="3600">win.eventdata.shareName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) shared a whole drive, or let everybody write to $(win.eventdata.shareName).</description>
    <info type="text">An administrator leaves the control of access to the file system.</info>
    <mitre><id>T1222.001</id><id>T1021.002</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206239" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4876$|^4882$|^4885$|^4890$|^4896$|^4899$|^4900$|^5124$</field>
    <throttle timeframe="3600">win.system.eventID, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the certificate authority on $(win.system.computer) was saved, or its permissions, audit or templates were changed.</description>
    <info type="text">An administrator maintains the certificate authority, or a backup saves it.</info>
    <mitre><id>T1649</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206240" level="9">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4886$|^4887$</field>
    <field name="win.eventdata.attributes" type="pcre2">(?i)\bSAN:.{0,200}upn=</field>
    <throttle timeframe="3600">win.eventdata.requester, win.eventdata.attributes, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(win.eventdata.requester) asked for a certificate in the name of another user.</description>
    <info type="text">A service enrolls devices or smart cards for their users.</info>
    <mitre><id>T1649</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206241" level="7">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4616$</field>
    <list field="win.eventdata.processName" lookup="contains_key_value" check_value="shell">etc/lists/starter-windows-programs</list>
    <throttle timeframe="3600">win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) set the clock of $(win.system.computer) with a command.</description>
    <info type="text">An administrator corrects the clock by hand.</info>
    <mitre><id>T1070.006</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206242" level="8" timeframe="60">
    <if_sid>203126</if_sid>
    <field name="win.system.eventID" type="osmatch">^4699$</field>
    <field name="win.eventdata.subjectUserSid" type="pcre2" negate="yes">^S-1-5-(?:18|19|20)$</field>
    <if_matched_sid>203117</if_matched_sid>
    <same_field>win.eventdata.taskName</same_field>
    <throttle timeframe="3600">srcuser, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: $(srcuser) deleted the task $(win.eventdata.taskName) within a minute of its creation, as tools for remote execution do.</description>
    <info type="text">An installer starts its program through a task.</info>
    <mitre><id>T1053.005</id><id>T1070.009</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206243" level="10">
    <if_sid>203118, 203151</if_sid>
    <list field="image" lookup="contains_key_value" check_value="bad_driver|remote_tool">etc/lists/starter-windows-objects</list>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.serviceName) belongs to a tool for remote execution, or is a driver that attackers use.</description>
    <info type="text">An administrator uses PsExec or its like, or a tool for hardware brings an old driver.</info>
    <mitre><id>T1543.003</id><id>T1068</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206244" level="9">
    <if_sid>203118, 203151</if_sid>
    <field name="image" type="pcre2">(?i)^"?(?:%SystemRoot%|%windir%|[A-Z]:\\Windows)\\(?!Sysmon)\w+\.exe"?$|^"?\\\\[\w.-]+\\|^"?(?:\\\?\?\\)?[A-Z]:\\Users\\|^.{0,60}\b(?:rundll32|regsvr32|mshta|[wc]script)\b</field>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.serviceName) runs from a share, a profile or the top of the Windows folder, or through a script host.</description>
    <info type="text">A tool for software distribution copies its helper to the administrative share.</info>
    <mitre><id>T1543.003</id><id>T1569.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="206245" level="7">
    <if_sid>203118, 203151</if_sid>
    <list field="image" lookup="contains_key_value" check_value="remote_control|tunnels">etc/lists/starter-windows-commands</list>
    <throttle timeframe="3600">win.eventdata.serviceName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: the service $(win.eventdata.serviceName) allows remote control of $(win.system.computer).</description>
    <info type="text">The help desk installs its tool.</info>
    <mitre><id>T1219</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="206506" level="8">
    <if_sid>203100</if_sid>
    <field name="win.system.eventID" type="osmatch">^4622$</field>
    <field name="win.eventdata.securityPackageName" type="pcre2" negate="yes">(?i)^C:\\+Windows\\+system32\\+(?:lsasrv|negoexts|kerberos|msv1_0|tspkg|pku2u|cloudAP|wdigest|schannel|livessp|sfapm|pwdssp|wsauth|CtxAuth)\.dll </field>
    <throttle timeframe="3600">win.eventdata.securityPackageName, win.system.computer?</throttle>
    <options>no_full_log</options>
    <description>Windows: LSASS loaded the foreign security package $(win.eventdata.securityPackageName), which sees all passwords.</description>
    <info type="text">A product for single sign-on brings its own package.</info>
    <mitre><id>T1547.005</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>
