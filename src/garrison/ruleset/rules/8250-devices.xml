<!--
  Firewalls, routers, hypervisors and network sensors. A single blocked connection is recorded without an alert,
  unless the device itself calls it a warning. Scans and password guessing are counted across products, in
  8900-others.xml.
-->

<group name="device,fortigate,">
  <rule id="204000" level="1" accuracy="0" noalert="1">
    <decoded_as>fortigate</decoded_as>
    <alias name="srcip">remip, userip, ui_address</alias>
    <alias name="protocol">proto</alias>
    <alias name="signature">attack, virus</alias>
    <description>FortiGate: all events.</description>
  </rule>

  <rule id="203999" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="logid" type="pcre2">^\d{10}$</field>
    <field name="devid" type="pcre2">^F</field>
    <alias name="srcip">remip, userip</alias>
    <alias name="signature">attack, virus</alias>
    <description>FortiGate in JSON: all events.</description>
  </rule>

  <rule id="204001" level="2">
    <if_sid>203999, 204000</if_sid>
    <field name="type" type="osmatch">^traffic$</field>
    <action type="osmatch">^deny$</action>
    <description>FortiGate: a connection from $(srcip) to $(dstip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204002" level="5">
    <if_sid>203999, 204000</if_sid>
    <action type="osmatch">^login$|^authentication$</action>
    <status>^failed$|^failure$</status>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>FortiGate: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204003" level="3">
    <if_sid>203999, 204000</if_sid>
    <field name="logid" type="pcre2">(?:32001|39424|39947|43008|43039)$</field>
    <description>FortiGate: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204004" level="8">
    <if_sid>203999, 204000</if_sid>
    <field name="logid" type="pcre2">32021$</field>
    <description>FortiGate: logins are disabled after too many failures.</description>
    <mitre><id>T1110</id></mitre>
    <group>account_locked,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204005" level="5">
    <if_sid>203999, 204000</if_sid>
    <field name="cfgpath" type="pcre2">.</field>
    <alias name="srcuser">dstuser</alias>
    <description>FortiGate: $(dstuser) changed the configuration: $(action) $(cfgpath).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204006" level="8">
    <if_sid>204005</if_sid>
    <field name="cfgpath" type="pcre2">^(?:system\.(?:admin|api-user|sso-admin)|log\.)</field>
    <description>FortiGate: $(dstuser) changed administrators or logging: $(action) $(cfgpath) $(cfgobj).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204007" level="6">
    <if_sid>203999, 204000</if_sid>
    <field name="signature" type="pcre2">.</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>FortiGate: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204008" level="10">
    <if_sid>204007</if_sid>
    <field name="severity" type="osmatch">^high$|^critical$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>FortiGate: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204009" level="4">
    <if_sid>203999, 204000</if_sid>
    <field name="type" type="osmatch">^utm$</field>
    <action type="pcre2">(?i)^(?:den[yi]|drop|block|reject|reset)</action>
    <throttle timeframe="3600">srcip, dstip?</throttle>
    <description>FortiGate: the $(subtype) filter blocked a request of $(srcip).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204010" level="4">
    <if_sid>203999, 204000</if_sid>
    <field name="type" type="osmatch">^event$</field>
    <field name="level" type="osmatch">^emergency$|^alert$|^critical$|^error$</field>
    <throttle timeframe="3600">logid, devname?, srcip?, dstuser?</throttle>
    <match negate="yes">subtype="wad"</match>
    <description>FortiGate: $(logdesc).</description>
    <group>service_availability,</group>
  </rule>

  <rule id="204011" level="5">
    <if_sid>203999, 204000</if_sid>
    <action type="osmatch">^ssl-login-fail$</action>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>FortiGate: VPN login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204012" level="7">
    <if_sid>203999, 204000</if_sid>
    <field name="logdesc" type="pcre2">(?i)\bIoC\b|compromised|config\w* (?:backed up|restored)|image (?:loaded|restored|updated)|factory|device (?:rebooted|shutdown)|log (?:file )?(?:cleared|deleted by user)</field>
    <throttle timeframe="3600">logid, devname?, srcip?, dstuser?</throttle>
    <description>FortiGate: check this event: $(logdesc).</description>
  </rule>

  <rule id="204013" level="5">
    <if_sid>203999, 204000</if_sid>
    <field name="result" type="pcre2">(?:XAUTH|EAP) authentication failed</field>
    <alias name="dstuser">xauthuser, eapuser</alias>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>FortiGate: IPsec login of $(dstuser) failed from $(srcip).</description>
    <group>service_login_failed,authentication_failed,</group>
  </rule>
</group>

<group name="device,panos,">
  <rule id="204020" level="1" accuracy="0" noalert="1">
    <decoded_as>panos</decoded_as>
    <description>PAN-OS: all events.</description>
  </rule>

  <rule id="204021" level="2">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^TRAFFIC$</field>
    <action type="pcre2">(?i)^(?:den[yi]|drop|block|reject|reset)</action>
    <description>PAN-OS: a connection from $(srcip) to $(dstip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204022" level="6">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^THREAT$|^CORRELATION$</field>
    <field name="subtype" type="osmatch" negate="yes">^url$|^file$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>PAN-OS: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204023" level="10">
    <if_sid>204022</if_sid>
    <field name="severity" type="osmatch">^high$|^critical$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>PAN-OS: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204024" level="4">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^THREAT$</field>
    <action type="pcre2">(?i)^(?:den[yi]|drop|block|reject|reset)</action>
    <throttle timeframe="3600">srcip, dstip?</throttle>
    <description>PAN-OS: the request of $(srcip) for $(url) was blocked.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204025" level="5">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^SYSTEM$</field>
    <regex type="pcre2">auth-fail,|[,"]failed authentication for user </regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>PAN-OS: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204026" level="3">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^SYSTEM$</field>
    <field name="message" type="pcre2">^(?:(?:\w+ SSO )?authenticated for user |User \S+ logged in )</field>
    <description>PAN-OS: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204027" level="5">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^GLOBALPROTECT$</field>
    <id type="pcre2">-auth$</id>
    <status>^failure$</status>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>PAN-OS: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204028" level="3">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^GLOBALPROTECT$</field>
    <id type="pcre2">-auth$</id>
    <status>^success$</status>
    <description>PAN-OS: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204029" level="5">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^CONFIG$</field>
    <description>PAN-OS: $(srcuser) changed the configuration: $(action) $(path).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204030" level="5">
    <if_sid>204020</if_sid>
    <field name="type" type="osmatch">^SYSTEM$</field>
    <field name="severity" type="osmatch">^high$|^critical$</field>
    <throttle timeframe="3600">id</throttle>
    <description>PAN-OS: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="204031" level="10">
    <if_sid>204020</if_sid>
    <field name="message" type="pcre2">^Log type \S+ cleared</field>
    <description>PAN-OS: a log was cleared: $(message)</description>
    <mitre><id>T1070</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>
</group>

<group name="device,checkpoint,">
  <rule id="204040" level="1" accuracy="0" noalert="1">
    <decoded_as>checkpoint</decoded_as>
    <alias name="srcip">src, client_ip</alias>
    <alias name="dstip">dst</alias>
    <alias name="srcport">s_port</alias>
    <alias name="dstport">service, svc</alias>
    <alias name="protocol">proto</alias>
    <alias name="dstuser">administrator, src_user_name</alias>
    <alias name="signature">protection_name, attack, malware_action</alias>
    <alias name="action">Action</alias>
    <description>Check Point: all events.</description>
  </rule>

  <rule id="204041" level="2">
    <if_sid>204040</if_sid>
    <action type="pcre2">(?i)^(?:den[yi]|drop|block|reject|reset)</action>
    <description>Check Point: a connection from $(srcip) to $(dstip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204042" level="6">
    <if_sid>204040</if_sid>
    <field name="signature" type="pcre2">.</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Check Point: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204043" level="10">
    <if_sid>204042</if_sid>
    <field name="severity" type="osmatch">^3$|^4$|^High$|^Critical$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Check Point: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204044" level="5">
    <if_sid>204040</if_sid>
    <regex type="pcre2">action[:=]"?Failed Log In|Administrator failed to log in|audit_status[:=]"?Failure.*operation[:=]"?Log In</regex>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>Check Point: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204045" level="3">
    <if_sid>204040</if_sid>
    <regex type="pcre2">(?:action|operation)[:=]"?Log In</regex>
    <description>Check Point: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204046" level="5">
    <if_sid>204040</if_sid>
    <field name="operation" type="pcre2">^(?:Create|Set|Modify|Delete|Install|Publish|Run|Revert|Uninstall)</field>
    <alias name="srcuser">dstuser</alias>
    <description>Check Point: $(dstuser) changed the configuration: $(operation).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>
</group>

<group name="device,cisco,">
  <rule id="204060" level="1" accuracy="0" noalert="1">
    <decoded_as>cisco-firewall</decoded_as>
    <description>Cisco firewall: all events.</description>
  </rule>

  <rule id="204061" level="4">
    <if_sid>204060</if_sid>
    <id type="pcre2">^(?:1060(?:0[1267]|1[024678]|2[13])|10610[023]|31300[1489]|304002|401004|710003)$</id>
    <field name="message" type="pcre2" negate="yes">^access-list \S+ (?:permitted|est-allowed) </field>
    <throttle timeframe="3600" series="scan">srcip</throttle>
    <description>Cisco firewall: a connection from $(srcip) to $(dstip) was denied.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204062" level="5">
    <if_sid>204060</if_sid>
    <id>^113005$|^113015$|^605004$|^611102$|^716039$|^109006$|^308001$|^113016$|^113017$|^113021$|^109033$|^109034$|^109031$|^713166$|^713167$|^751011$|^772003$|^772004$|^772006$</id>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>Cisco firewall: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204063" level="3">
    <if_sid>204060</if_sid>
    <id>^605005$|^611101$|^113039$|^716001$|^716038$|^722051$|^113004$|^113012$|^109005$</id>
    <field name="message" type="pcre2" negate="yes">^AAA user accounting </field>
    <description>Cisco firewall: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204064" level="5">
    <if_sid>204060</if_sid>
    <id>^111008$|^111010$|^111003$|^502103$</id>
    <field name="message" type="pcre2" negate="yes">^User '[^']*'(?:, running '[^']*' from IP \S+)? executed (?:the )?'(?:show (?:version|clock|interface|failover|conn|cpu|memory|route)|login|exit|ping|traceroute|terminal pager|dir)\b</field>
    <alias name="srcuser">dstuser</alias>
    <description>Cisco firewall: $(message)</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204065" level="8">
    <if_sid>204060</if_sid>
    <id>^502101$|^502102$|^113006$|^113007$</id>
    <description>Cisco firewall: an account was added, removed, locked or unlocked: $(dstuser).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204066" level="6">
    <if_sid>204060</if_sid>
    <id type="pcre2">^(?:43000[15]|4000\d\d|73310[12]|733201|401002|338[02]0\d|405001)$</id>
    <alias name="signature">message</alias>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Cisco firewall: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204067" level="10">
    <if_sid>204066</if_sid>
    <match>, Priority: 1,|SHA_Disposition: Malware</match>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Cisco firewall: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204068" level="2">
    <if_sid>204060</if_sid>
    <id>^430002$|^430003$</id>
    <action type="pcre2">^Block</action>
    <description>Cisco firewall: a connection from $(srcip) to $(dstip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204069" level="4">
    <if_sid>204060</if_sid>
    <field name="severity" type="osmatch">^0$|^1$|^2$</field>
    <id type="pcre2" negate="yes">^(?:4300|3020)</id>
    <throttle timeframe="3600">id, dstip?</throttle>
    <description>Cisco firewall: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="204070" level="4">
    <if_sid>204060</if_sid>
    <id>^733100$|^733104$|^733105$</id>
    <throttle timeframe="3600">id, dstip?</throttle>
    <description>Cisco firewall: the rate of dropped packets suggests a scan or a flood.</description>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204071" level="5">
    <if_sid>204060</if_sid>
    <id type="pcre2">^(?:1090(?:08|17|2[45]|40)|1130(?:13|29|3[0-8]|40)|610101|713198|734002)$</id>
    <throttle timeframe="3600">id, srcip?, dstuser?, dstip?</throttle>
    <description>Cisco firewall: access was refused: $(message)</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204072" level="7">
    <if_sid>204060</if_sid>
    <id type="pcre2">^(?:1090(?:0[23]|26)|1130(?:01|14|2[02]))$</id>
    <throttle timeframe="3600">id, server?</throttle>
    <description>Cisco firewall: an authentication server cannot be used: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="204073" level="2">
    <if_sid>204060</if_sid>
    <id>^113019$|^611103$|^716002$</id>
    <description>Cisco firewall: a session of $(dstuser) ended.</description>
    <group>pci_dss_10.2.5,</group>
  </rule>
</group>

<group name="device,mikrotik,">
  <rule id="204080" level="1" accuracy="0" noalert="1">
    <decoded_as>mikrotik</decoded_as>
    <description>MikroTik: all events.</description>
  </rule>

  <rule id="204081" level="5">
    <if_sid>204080</if_sid>
    <match>login failure for user | authentication failed</match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>MikroTik: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204082" level="3">
    <if_sid>204080</if_sid>
    <match> logged in from | logged in, </match>
    <description>MikroTik: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204083" level="2">
    <if_sid>204080</if_sid>
    <protocol type="pcre2">.</protocol>
    <regex type="pcre2">(?i)drop|deny|block|reject|input: |^in:</regex>
    <description>MikroTik: a firewall rule logged a packet from $(srcip) to $(dstip).</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204084" level="5">
    <if_sid>204080</if_sid>
    <match> added by | changed by | removed by | moved by </match>
    <description>MikroTik: $(srcuser) changed the configuration.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204085" level="8">
    <if_sid>204084</if_sid>
    <regex type="pcre2">\b(?:user \S+|script|scheduler) (?:added|changed) by </regex>
    <description>MikroTik: $(srcuser) changed a user or a script.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204086" level="4">
    <if_sid>204080</if_sid>
    <regex type="pcre2">denied winbox/dude connect from |^\S*,critical\b</regex>
    <throttle timeframe="3600">srcip?</throttle>
    <description>MikroTik: the router refused a management connection or reports a critical event.</description>
  </rule>
</group>

<group name="device,pfsense,">
  <rule id="204100" level="1" accuracy="0" noalert="1">
    <decoded_as>pfsense</decoded_as>
    <description>pfSense or OPNsense: all events.</description>
  </rule>

  <rule id="204101" level="5">
    <if_sid>204100</if_sid>
    <match>authentication error for | failed authentication for | could not authenticate</match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>pfSense or OPNsense: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204102" level="3">
    <if_sid>204100</if_sid>
    <match>Successful login for user | authenticated successfully for </match>
    <description>pfSense or OPNsense: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204103" level="5">
    <if_sid>204100</if_sid>
    <match>Configuration Change: | changed configuration to </match>
    <alias name="srcuser">dstuser</alias>
    <description>pfSense or OPNsense: the configuration was changed from $(srcip).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204105" level="1" accuracy="0" noalert="1">
    <decoded_as>sshguard</decoded_as>
    <description>sshguard: all events.</description>
  </rule>

  <rule id="204106" level="6">
    <if_sid>204105</if_sid>
    <match>^Blocking </match>
    <throttle timeframe="3600">srcip</throttle>
    <description>sshguard: $(srcip) was blocked.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="device,dropbear,">
  <rule id="204110" level="1" accuracy="0" noalert="1">
    <decoded_as>dropbear</decoded_as>
    <description>Dropbear: all events.</description>
  </rule>

  <rule id="204111" level="5">
    <if_sid>204110</if_sid>
    <match>^Bad password attempt |^Bad PAM password attempt |^Login attempt for nonexistent user</match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Dropbear: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204112" level="3">
    <if_sid>204110</if_sid>
    <match> auth succeeded for </match>
    <description>Dropbear: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>
</group>

<group name="device,vsphere,">
  <rule id="204120" level="1" accuracy="0" noalert="1">
    <decoded_as>vsphere</decoded_as>
    <description>vSphere: all events.</description>
  </rule>

  <rule id="204121" level="5">
    <if_sid>204120</if_sid>
    <regex type="pcre2">Rejected password for user |Cannot login |Failed login |SSH login has failed|sso\.LoginFailure|^Authentication of user \S+ failed</regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>vSphere: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204122" level="3">
    <if_sid>204120</if_sid>
    <match>Accepted password for user | logged in|Successful login |SSH session was opened</match>
    <srcip negate="yes">127.0.0.1</srcip>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>vSphere: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204123" level="8">
    <if_sid>204120</if_sid>
    <match> has been locked for </match>
    <throttle timeframe="3600">dstuser</throttle>
    <description>vSphere: the account $(dstuser) was locked.</description>
    <mitre><id>T1110</id></mitre>
    <group>account_locked,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204124" level="8">
    <if_sid>204120</if_sid>
    <regex type="pcre2">(?:SSH (?:access|for the host \S+)|[Ss]hell(?: for the host \S+)?|Administrator access to the host(?: \S+)?) has been (?:enabled|restored)|^(?:SSH|ESXi [Ss]hell) login enabled|Firewall has been disabled|esx\.audit\.(?:ssh\.enabled|shell\.enabled|lockdownmode\.disabled)</regex>
    <description>vSphere: SSH or the shell was enabled, or a protection was disabled.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="204125" level="7">
    <if_sid>204120</if_sid>
    <regex type="pcre2">\[vim\.event\.(?:Account|Permission|Role)[A-Z]| : (?:Account \S+ was|Permission (?:created|changed|rule removed)|Password was changed) |Set called with key '[\w.]+\.esxAdminsGroup</regex>
    <description>vSphere: an account, a role or a permission was changed.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204126" level="5">
    <if_sid>204120</if_sid>
    <id>^VmRemovedEvent$|^HostRemovedEvent$|^DatastoreDestroyedEvent$</id>
    <description>vSphere: a virtual machine, a host or a datastore was removed.</description>
    <mitre><id>T1485</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204127" level="3">
    <if_sid>204120</if_sid>
    <field name="command" type="pcre2">.</field>
    <description>ESXi: $(srcuser) ran a shell command: $(command)</description>
    <mitre><id>T1059.004</id></mitre>
  </rule>

  <rule id="204128" level="10">
    <if_sid>204127</if_sid>
    <field name="command" type="pcre2">(?i)vm process kill|snapshot\.removeall|execInstalledOnly|firewall (?:unload|set)|acceptance set|no-sig-check|system (?:account (?:add|set)|permission set|syslog config set|auditrecords \w+ disable)</field>
    <description>ESXi: $(srcuser) stops machines, removes snapshots or weakens the host: $(command)</description>
    <mitre><id>T1489</id><id>T1490</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204129" level="5">
    <if_sid>204120</if_sid>
    <regex type="pcre2">Guest operation (?:Start Program|Initiate File Transfer)</regex>
    <description>vSphere: a program was started or a file was copied in a virtual machine.</description>
    <mitre><id>T1059</id></mitre>
  </rule>

  <rule id="204130" level="3">
    <if_sid>204120</if_sid>
    <id>^VmReconfiguredEvent$|^VmCreatedEvent$|^VmClonedEvent$|^VmPoweredOffEvent$|^DatastoreFileDownloadEvent$|^DatastoreFileUploadEvent$|^DatastoreFileDeletedEvent$</id>
    <description>vSphere: a virtual machine or its files were changed or copied: $(id).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204131" level="4">
    <if_sid>204120</if_sid>
    <regex type="pcre2">\[(?:esx\.audit\.(?:net\.firewall\.config|esximage\.|maintenancemode\.entered|host\.(?:boot|stop)|dcui\.(?:host|defaults)))</regex>
    <throttle timeframe="3600">id</throttle>
    <description>ESXi: the firewall, the software or the state of the host changed: $(id).</description>
    <group>config_changed,</group>
  </rule>

  <rule id="204132" level="5">
    <if_sid>204120</if_sid>
    <id>^esx.problem.|^GeneralHostWarningEvent$|^GeneralHostErrorEvent$|^HostConnectionLostEvent$|^DasHostFailedEvent$</id>
    <throttle timeframe="3600">id</throttle>
    <description>ESXi: the host reports a problem: $(id).</description>
    <group>service_availability,</group>
  </rule>
</group>

<!-- CEF and LEEF have no common event codes. These rules read the name, the action and the severity. -->
<group name="device,cef,">
  <rule id="204140" level="1" accuracy="0" noalert="1">
    <decoded_as>cef</decoded_as>
    <alias name="srcip">src, c6a2, FTNTFGTremip, UNIFIclientIp, client_ip, PanOSPublicIPv4, shost</alias>
    <alias name="dstip">dst, c6a3</alias>
    <alias name="srcport">spt</alias>
    <alias name="dstport">dpt</alias>
    <alias name="protocol">proto</alias>
    <alias name="action">act, FTNTFGTaction, FortinetFortiGateaction</alias>
    <alias name="srcuser">suser, administrator, UNIFIadmin</alias>
    <alias name="dstuser">duser, usrName, PanOSSourceUserName, administrator, suser, UNIFIadmin</alias>
    <alias name="url">request</alias>
    <alias name="event.name">event.code</alias>
    <alias name="event.severity">sev, severity</alias>
    <alias name="signature">UNIFIipsSignature, FTNTFGTattack, FTNTFGTvirus, ThreatID, PanOSThreatID, event.name</alias>
    <alias name="threat.severity">FTNTFGTseverity, PanOSSeverity, event.severity</alias>
    <description>CEF or LEEF: all events.</description>
  </rule>

  <rule id="204144" level="6">
    <if_sid>204140</if_sid>
    <regex type="pcre2">(?i)(?:^(?:[^|]*\|){4,5}[^|=]{0,80}?|\bcat=\S{0,16}?)\b(?:threat|intrusion|ips|malware|virus|exploit|attack|honeypot|waf|appfw|(?:web)?reputation|brute.?force|port.?scan|botnet|ransomware|trojan|worm|phishing|injection|anomaly)\b|^[^=]*\|(?:SmartDefense|(?:New )?Anti.(?:Malware|Virus|Bot))\|</regex>
    <match type="pcre2" negate="yes">^(?:[^|]*\|){4,5}(?:url|file)\||^LEEF:(?:[^|]*\|){5,8}?cat=THREAT\|[Ss]ubtype=(?:url|file)\|</match>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>$(device.product): threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204145" level="10">
    <if_sid>204144</if_sid>
    <field name="threat.severity" type="osmatch">^8$|^9$|^10$|^High$|^Very-High$|^Critical$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>$(device.product): severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- Threats come first, because an attacker can put the words of a login into a request. -->
  <rule id="204141" level="6" noalert="1">
    <if_sid>204140</if_sid>
    <regex type="pcre2">(?i)(?:log[ _-]?[io]n|\bauth(?:entication)?|sign[ -]?in)|(?:logged|signed) in|(?:Admin|Network) Accessed|act=tunnel-up</regex>
    <field name="event.name" type="pcre2" negate="yes">(?i)threat|traffic|utm:|intrusion</field>
    <description>CEF or LEEF: events about logins.</description>
  </rule>

  <rule id="204142" level="5">
    <if_sid>204141</if_sid>
    <regex type="pcre2">(?i)(?:log[ _-]?[io]n|\bauth(?:entication)?|sign[ -]?in)[ _-]?(?:fail|denied|reject|error)|fail(?:ed|ure)[ _-]?(?:log[ _-]?[io]n|\bauth(?:entication)?|sign[ -]?in)|(?:outcome|status|result)=fail</regex>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>$(device.product): login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204143" level="3">
    <if_sid>204141</if_sid>
    <regex type="pcre2">(?i)(?:log[ _-]?[io]n|\bauth(?:entication)?|sign[ -]?in)[ _-]?succe|(?:logged|signed) in|(?:Admin|Network) Accessed|(?:outcome|status|result)=succe|act(?:ion)?=Log In|act=tunnel-up</regex>
    <description>$(device.product): $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204146" level="6">
    <if_sid>204140</if_sid>
    <field name="event.severity" type="osmatch">^7$|^8$|^9$|^10$|^High$|^Very-High$|^Critical$</field>
    <throttle timeframe="3600">event.code, srcip, dstip?</throttle>
    <description>$(device.product): $(event.name) (severity $(event.severity)).</description>
  </rule>

  <rule id="204147" level="5">
    <if_sid>204140</if_sid>
    <regex type="pcre2">(?i)^(?:[^|]*\|){4,5}[^|=]*\bconfig|FTNTFGTcfgpath=|\boperation=(?:(?:Create|Modify|Delete) Object|Install Policy|Publish)</regex>
    <alias name="srcuser">dstuser</alias>
    <description>$(device.product): the configuration was changed: $(event.name).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204148" level="2">
    <if_sid>204140</if_sid>
    <action type="pcre2">(?i)^(?:den[yi]|drop|block|reject|reset)</action>
    <description>$(device.product): a connection from $(srcip) to $(dstip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204149" level="4">
    <if_sid>204148</if_sid>
    <regex type="pcre2">^(?:[^|]*\|){4,5}(?:utm:|THREAT\|)|\|cat=THREAT\|</regex>
    <throttle timeframe="3600">srcip, dstip?</throttle>
    <description>$(device.product): a content filter blocked a request of $(srcip).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204150" level="4">
    <if_sid>204140</if_sid>
    <field name="event.severity" type="osmatch">^6$</field>
    <match type="pcre2" negate="yes">(?i)\bact(?:ion)?=(?:den[yi]|drop|block|reject|reset|accept|allow)</match>
    <throttle timeframe="3600">event.code, srcip?, dstip?</throttle>
    <description>$(device.product): warning: $(event.name).</description>
  </rule>

  <rule id="204151" level="10">
    <if_sid>204144</if_sid>
    <field name="device.vendor" type="osmatch">^Palo Alto Networks$</field>
    <field name="device.product" type="pcre2">^PAN-OS</field>
    <field name="event.severity" type="osmatch">^4$|^5$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>PAN-OS: severe threat from $(srcip): $(signature).</description>
    <group>ids,</group>
  </rule>
</group>

<group name="ids,suricata,">
  <!-- A signature with the keyword `target` says which side attacks. The packet may have gone the other way. -->
  <rule id="204160" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="event_type" type="pcre2">.</field>
    <alias name="srcip">alert.source.ip, src_ip</alias>
    <alias name="dstip">alert.target.ip, dest_ip</alias>
    <alias name="srcport">alert.source.port, src_port</alias>
    <alias name="dstport">alert.target.port, dest_port</alias>
    <alias name="protocol">proto</alias>
    <alias name="action">alert.action</alias>
    <alias name="signature">alert.signature</alias>
    <description>Suricata: all events.</description>
  </rule>

  <rule id="204161" level="6">
    <if_sid>204160</if_sid>
    <field name="event_type" type="osmatch">^alert$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Suricata: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204162" level="10">
    <if_sid>204161</if_sid>
    <field name="alert.severity" type="osmatch">^1$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Suricata: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204163" level="3">
    <if_sid>204161</if_sid>
    <field name="alert.severity" type="pcre2">^(?:[3-9]|\d\d+)$</field>
    <throttle timeframe="3600">srcip, signature, dstip?, action?</throttle>
    <description>Suricata: notice about $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204164" level="0">
    <if_sid>204160</if_sid>
    <field name="event_type" type="osmatch" negate="yes">^alert$</field>
    <field name="flow_id" type="pcre2">.</field>
    <description>Suricata: a record of traffic.</description>
  </rule>

  <rule id="204165" level="1" accuracy="0" noalert="1">
    <decoded_as>ids-fast</decoded_as>
    <description>Suricata or Snort: all events.</description>
  </rule>

  <rule id="204166" level="6">
    <if_sid>204165</if_sid>
    <field name="signature" type="pcre2">.</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Suricata or Snort: threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204167" level="10">
    <if_sid>204166</if_sid>
    <field name="severity" type="osmatch">^1$</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Suricata or Snort: severe threat from $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204168" level="3">
    <if_sid>204166</if_sid>
    <field name="severity" type="pcre2">^(?:[3-9]|\d\d+)$</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Suricata or Snort: notice about $(srcip): $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="ids,zeek,">
  <rule id="204180" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="ts" type="pcre2">.</field>
    <match>"id.orig_h"|"note"|"uids"</match>
    <alias name="srcip">id.orig_h, src, client_addr</alias>
    <alias name="dstip">id.resp_h, dst</alias>
    <alias name="srcport">id.orig_p</alias>
    <alias name="dstport">id.resp_p, p</alias>
    <alias name="protocol">proto</alias>
    <alias name="signature">note, seen.indicator</alias>
    <alias name="dns.name">query</alias>
    <alias name="dns.answer">answers</alias>
    <alias name="tls.sni">server_name</alias>
    <alias name="http.hostname">host</alias>
    <alias name="http.url">uri</alias>
    <description>Zeek: all events.</description>
  </rule>

  <rule id="204186" level="1" accuracy="0" noalert="1">
    <decoded_as>zeek-notice</decoded_as>
    <alias name="srcip">src</alias>
    <alias name="dstip">dst</alias>
    <alias name="signature">note</alias>
    <description>Zeek: all notices in the format with tabs.</description>
  </rule>

  <rule id="204181" level="5">
    <if_sid>204180, 204186</if_sid>
    <field name="note" type="pcre2">::</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Zeek: $(note): $(msg)</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204182" level="10">
    <if_sid>204181</if_sid>
    <field name="note" type="pcre2">Guess|Brute|Scan|Injection|Heartbleed|Malware|Intel::</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Zeek: attack from $(srcip): $(note).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204183" level="8">
    <if_sid>204180</if_sid>
    <field name="seen.indicator" type="pcre2">.</field>
    <throttle timeframe="3600">srcip, signature, dstip?</throttle>
    <description>Zeek: traffic of $(srcip) matches the indicator $(signature).</description>
    <group>ids,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204184" level="5">
    <if_sid>204180</if_sid>
    <field name="auth_success" type="osmatch">^false$</field>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>Zeek: an SSH login from $(srcip) to $(dstip) failed.</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204185" level="0">
    <if_sid>204180</if_sid>
    <field name="uid" type="pcre2">.</field>
    <match negate="yes">"note"|"seen.indicator"|"auth_success"</match>
    <description>Zeek: a record of traffic.</description>
  </rule>

  <rule id="204187" level="5">
    <if_sid>204185</if_sid>
    <field name="success" type="osmatch">^false$</field>
    <regex type="pcre2">"username"|"KDC_ERR_(?:PREAUTH_FAILED|C_PRINCIPAL_UNKNOWN)"</regex>
    <alias name="dstuser">username, client</alias>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost?</throttle>
    <description>Zeek: a domain login of $(dstuser) failed from $(srcip).</description>
    <group>service_login_failed,authentication_failed,</group>
  </rule>

  <rule id="204188" level="2">
    <if_sid>204185</if_sid>
    <field name="success" type="osmatch">^true$</field>
    <regex type="pcre2">"username"|"request_type": ?"AS"</regex>
    <alias name="dstuser">username, client</alias>
    <description>Zeek: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>
</group>

<group name="device,cisco,">
  <rule id="204400" level="1" accuracy="0" noalert="1">
    <decoded_as>cisco-ios</decoded_as>
    <description>Cisco IOS: all events.</description>
  </rule>

  <rule id="204401" level="5">
    <if_sid>204400</if_sid>
    <id>^LOGIN_FAILED$</id>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Cisco IOS: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204402" level="3">
    <if_sid>204400</if_sid>
    <id>^LOGIN_SUCCESS$|^AUTH_PASSED$</id>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Cisco IOS: $(dstuser) logged in.</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204403" level="5">
    <if_sid>204400</if_sid>
    <id>^CONFIG_I$|^CONFIG_P$|^CFGLOG_LOGGEDCMD$|^USERNAME_CONFIGURATION$|^USER_PRIVILEGE_UPDATE$|^RELOAD$</id>
    <alias name="srcuser">dstuser</alias>
    <description>Cisco IOS: the device was changed: $(message)</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204404" level="5">
    <if_sid>204400</if_sid>
    <id type="pcre2">AUTH_?FAIL|BADAUTH|USER_LOCKED|QUIET_MODE_ON|VIOLATION|STCKYARPOVR|_DENY$|ERR_DISABLE|^FAIL$</id>
    <throttle timeframe="3600">id, srcip?, message?</throttle>
    <description>Cisco IOS: access was refused: $(message)</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204405" level="4">
    <if_sid>204400</if_sid>
    <field name="severity" type="osmatch">^0$|^1$|^2$</field>
    <throttle timeframe="3600">id</throttle>
    <description>Cisco IOS: $(message)</description>
    <group>service_availability,</group>
  </rule>

  <rule id="204406" level="2">
    <if_sid>204400</if_sid>
    <action type="osmatch">^denied$</action>
    <description>Cisco IOS: a packet from $(srcip) was blocked.</description>
    <group>device_drop,firewall_drop,</group>
  </rule>

  <rule id="204420" level="1" accuracy="0" noalert="1">
    <decoded_as>cisco-management</decoded_as>
    <description>Cisco Management Center: all events.</description>
  </rule>

  <rule id="204421" level="5">
    <if_sid>204420</if_sid>
    <action type="pcre2">^Login Fail</action>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Cisco Management Center: login of $(dstuser) failed from $(srcip).</description>
    <group>service_login_failed,authentication_failed,</group>
  </rule>

  <rule id="204422" level="3">
    <if_sid>204420</if_sid>
    <action type="pcre2">^Login Success</action>
    <user negate="yes">^csm_processes$</user>
    <description>Cisco Management Center: $(dstuser) logged in from $(srcip).</description>
    <group>service_login_accepted,authentication_success,</group>
  </rule>

  <rule id="204423" level="5">
    <if_sid>204420</if_sid>
    <action type="pcre2">^(?:Save|Modif|Add|Create|Delete|Edit|Enable|Disable|Policy Deployment)</action>
    <description>Cisco Management Center: $(srcuser) changed the configuration: $(action).</description>
    <group>config_changed,</group>
  </rule>
</group>

<group name="device,proxmox,">
  <rule id="204410" level="1" accuracy="0" noalert="1">
    <decoded_as>proxmox</decoded_as>
    <description>Proxmox: all events.</description>
  </rule>

  <rule id="204411" level="5">
    <if_sid>204410</if_sid>
    <match>^authentication failure; </match>
    <alias name="login.origin">hostname</alias>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Proxmox: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204412" level="3">
    <if_sid>204410</if_sid>
    <match> auth for user '</match>
    <alias name="login.origin">hostname</alias>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Proxmox: $(dstuser) logged in.</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>
</group>
