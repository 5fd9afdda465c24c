<!-- BIND, Unbound, Samba, vsftpd, Squid and fail2ban. -->

<group name="syslog,dns,named,">
  <rule id="202200" level="1" accuracy="0" noalert="1">
    <decoded_as>named</decoded_as>
    <description>named: all messages.</description>
  </rule>

  <rule id="202201" level="3">
    <if_sid>202200</if_sid>
    <regex type="pcre2">: query[^']{0,24} '[^']+' denied</regex>
    <throttle timeframe="3600" series="dns">srcip</throttle>
    <description>named: a query of $(srcip) was denied.</description>
    <group>access_denied,</group>
  </rule>

  <rule id="202202" level="8" frequency="20" timeframe="60">
    <if_matched_sid>202201</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="dns">srcip</throttle>
    <description>named: many queries of $(srcip) were denied; it looks for an open server, or misuses one.</description>
    <mitre>
      <id>T1498.002</id>
    </mitre>
    <group>access_denied,recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202203" level="7">
    <if_sid>202200</if_sid>
    <regex type="pcre2">: zone transfer '[^']{1,300}' denied|: bad zone transfer request: </regex>
    <throttle timeframe="3600">srcip, url?</throttle>
    <description>named: $(srcip) requested a forbidden zone transfer.</description>
    <mitre>
      <id>T1590.002</id>
    </mitre>
    <group>access_denied,recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202204" level="7">
    <if_sid>202200</if_sid>
    <regex type="pcre2">: update(?: forwarding)? '[^']+'(?: [A-Z]+)? denied|: update failed: rejected by secure update</regex>
    <throttle timeframe="3600">srcip, url?</throttle>
    <description>named: $(srcip) tried to change a zone.</description>
    <mitre>
      <id>T1584.002</id>
    </mitre>
    <group>access_denied,pci_dss_11.4,</group>
  </rule>

  <rule id="202205" level="5">
    <if_sid>202200</if_sid>
    <regex type="pcre2">not loaded due to errors|zone \S+: loading from master file \S+ failed|no valid RRSIG|got insecure response</regex>
    <description>named: a zone could not be loaded or checked.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202206" level="4">
    <if_sid>202200</if_sid>
    <match>query: version.bind CH </match>
    <throttle timeframe="3600">srcip</throttle>
    <description>named: $(srcip) asked for the version of the server.</description>
    <mitre><id>T1046</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202207" level="3">
    <if_sid>202200</if_sid>
    <match>: AXFR started</match>
    <throttle timeframe="3600">srcip, url?</throttle>
    <description>named: a zone was transferred to $(srcip).</description>
    <mitre><id>T1590.002</id></mitre>
  </rule>

  <rule id="202208" level="5">
    <if_sid>202200</if_sid>
    <match>request has invalid signature|^invalid command from |^rejected command channel message from </match>
    <throttle timeframe="3600">srcip</throttle>
    <description>named: a request of $(srcip) has an invalid signature.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="202209" level="5">
    <if_sid>202200</if_sid>
    <regex type="pcre2">\): (?:view \S+ )?(?:rpz \S+ (?:NXDOMAIN|NODATA|DROP|CNAME|Local-Data) rewrite|rate limit (?:drop|slip)) </regex>
    <throttle timeframe="3600">srcip, url?</throttle>
    <description>named: a policy zone or a rate limit blocked a query of $(srcip).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="202210" level="7">
    <if_sid>202200</if_sid>
    <match>^exiting (due to |^reloading configuration failed</match>
    <description>named: the server failed or cannot load its configuration.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="syslog,dns,unbound,">
  <rule id="202220" level="1" accuracy="0" noalert="1">
    <decoded_as>unbound</decoded_as>
    <description>unbound: all messages.</description>
  </rule>

  <rule id="202221" level="4">
    <if_sid>202220</if_sid>
    <match>validation failure </match>
    <description>unbound: DNSSEC validation failed.</description>
    <mitre>
      <id>T1557</id>
    </mitre>
    <group>dnssec,</group>
  </rule>

  <rule id="202222" level="5">
    <if_sid>202220</if_sid>
    <field name="severity" type="pcre2">^(?:error|fatal)$</field>
    <description>unbound: an error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="207121" level="5">
    <if_sid>202220</if_sid>
    <action type="pcre2">^(?:inform|rpz)</action>
    <throttle timeframe="3600">srcip, dns.name</throttle>
    <description>unbound: $(srcip) asked for $(dns.name), which a policy reports.</description>
    <info type="text">A web page loads a name from a list of advertisers.</info>
    <mitre><id>T1071.004</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="syslog,dns,">
  <rule id="207534" level="1" accuracy="0" noalert="1">
    <decoded_as>dnsmasq</decoded_as>
    <description>dnsmasq: all messages.</description>
  </rule>

  <!-- These makers of antivirus products ask for the reputation of files through DNS. -->
  <rule id="207535" level="2">
    <if_sid>202200, 202220, 207534</if_sid>
    <field name="dns.name" type="pcre2">^(?=.{100}).*?[^.]{30}\.[^.]{30}</field>
    <field name="dns.name" type="pcre2" negate="yes">(?i)\.(?:sophosxl\.net|mcafee\.com|trendmicro\.com|e5\.sk)\.?$</field>
    <description>DNS: $(srcip) asked for a name that is long enough to carry data.</description>
  </rule>

  <rule id="207536" level="10" frequency="20" timeframe="600">
    <if_matched_sid>207535</if_matched_sid>
    <same_srcip />
    <distinct>dns.name</distinct>
    <throttle timeframe="3600">srcip</throttle>
    <description>DNS: $(srcip) asked for 20 very long names within ten minutes, as a tunnel does.</description>
    <info type="text">A security product looks up files or addresses through DNS.</info>
    <mitre><id>T1048.003</id><id>T1071.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="syslog,samba,">
  <rule id="202240" level="1" accuracy="0" noalert="1">
    <decoded_as>samba</decoded_as>
    <alias name="status">Authentication.status</alias>
    <alias name="dstuser">Authentication.clientAccount, Authorization.account, KDC Authorization.account, groupChange.user, passwordChange.dn</alias>
    <description>Samba: all events.</description>
  </rule>

  <rule id="202241" level="5">
    <if_sid>202240</if_sid>
    <status negate="yes">^NT_STATUS_OK$</status>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Samba: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- Samba logs an admitted guest as an unknown user. A guest with another name and a password looks like a guess. -->
  <rule id="207122" level="2">
    <if_sid>202241</if_sid>
    <status>^NT_STATUS_NO_SUCH_USER$</status>
    <regex type="pcre2">(?i)\\\[(?:guest)?\] at | with \[No-Password\] status |"clientAccount": ?"(?:guest)?"|"passwordType": ?"No-Password"</regex>
    <description>Samba: $(srcip) connected as a guest.</description>
  </rule>

  <rule id="202242" level="3">
    <if_sid>202240</if_sid>
    <status>^NT_STATUS_OK$</status>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>Samba: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="202243" level="5">
    <if_sid>202240</if_sid>
    <field name="type" type="osmatch">^groupChange$|^passwordChange$</field>
    <description>Samba: a change of the groups or the password of $(dstuser) was requested.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="202244" level="10">
    <if_sid>202243</if_sid>
    <field name="groupChange.action" type="osmatch">^Added$|^PrimaryGroup$</field>
    <field name="groupChange.status" type="osmatch">^Success$</field>
    <field name="groupChange.group" type="pcre2">(?i)^CN=(?:(?:Domain|Enterprise|Schema) Admins|Administrators|(?:Account|Backup|Server) Operators),</field>
    <description>Samba: $(dstuser) was added to a group of administrators.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,</group>
  </rule>

  <rule id="202245" level="5">
    <if_sid>202240</if_sid>
    <regex type="pcre2">^\s*Denied connection from </regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>Samba: the configuration denies access to $(srcip).</description>
    <group>access_denied,</group>
  </rule>

  <rule id="202246" level="5">
    <if_sid>202240</if_sid>
    <regex type="pcre2">^\s*create_connection_session_info: .* not permitted</regex>
    <throttle timeframe="3600">dstuser?</throttle>
    <description>Samba: a user may not open a share.</description>
    <group>access_denied,</group>
  </rule>
</group>

<group name="syslog,vsftpd,">
  <rule id="202250" level="1" accuracy="0" noalert="1">
    <decoded_as>vsftpd</decoded_as>
    <description>vsftpd: all events.</description>
  </rule>

  <rule id="202251" level="5">
    <if_sid>202250</if_sid>
    <action type="osmatch">^LOGIN$</action>
    <status>^FAIL$</status>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>vsftpd: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202252" level="3">
    <if_sid>202250</if_sid>
    <action type="osmatch">^LOGIN$</action>
    <status>^OK$</status>
    <description>vsftpd: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="202253" level="3">
    <if_sid>202250</if_sid>
    <action type="osmatch">^UPLOAD$|^DELETE$|^RENAME$|^CHMOD$</action>
    <status>^OK$</status>
    <throttle timeframe="3600">srcip, dstuser, action</throttle>
    <description>vsftpd: $(dstuser) changed files from $(srcip): $(action) $(file).</description>
  </rule>

  <!-- vsftpd refuses a name on its deny list before the password, and writes no FAIL LOGIN then. -->
  <rule id="202254" level="5">
    <if_sid>202250</if_sid>
    <action type="osmatch">^FTP response$</action>
    <match>"530 Permission denied</match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>vsftpd: the configuration forbids a login that was tried from $(srcip).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="202255" level="3">
    <if_sid>202250</if_sid>
    <field name="direction" type="osmatch">^i$</field>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>vsftpd: $(dstuser) uploaded $(file) from $(srcip).</description>
  </rule>
</group>

<group name="syslog,squid,">
  <rule id="202260" level="1" accuracy="0" noalert="1">
    <decoded_as>squid</decoded_as>
    <alias name="dstuser">srcuser</alias>
    <description>Squid: all events.</description>
  </rule>

  <rule id="202261" level="5">
    <if_sid>202260</if_sid>
    <action type="pcre2">DENIED</action>
    <throttle timeframe="3600" series="proxy">srcip</throttle>
    <description>Squid: the request of $(srcip) for $(url) was denied.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <!-- Browsers send their first request without a password. -->
  <rule id="202262" level="2">
    <if_sid>202261</if_sid>
    <id>^407$</id>
    <description>Squid: $(srcip) was asked to log in.</description>
  </rule>

  <rule id="202263" level="5">
    <if_sid>202262</if_sid>
    <user type="pcre2">.</user>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Squid: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202264" level="8" frequency="20" timeframe="60">
    <if_matched_sid>202261</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="proxy">srcip</throttle>
    <description>Squid: 20 requests of $(srcip) were denied within a minute.</description>
    <mitre><id>T1090</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202265" level="5">
    <if_sid>202260</if_sid>
    <match>SECURITY ALERT: Host header forgery</match>
    <throttle timeframe="3600">srcip</throttle>
    <description>Squid: a request of $(srcip) names a host that does not match its destination.</description>
    <group>access_denied,</group>
  </rule>

  <rule id="202266" level="7">
    <if_sid>202260</if_sid>
    <regex type="pcre2">^(?:[^|]{0,40}\| )?(?:FATAL|assertion failed): </regex>
    <throttle timeframe="3600" />
    <description>Squid: fatal error.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="syslog,fail2ban,">
  <rule id="202270" level="1" accuracy="0" noalert="1">
    <decoded_as>fail2ban</decoded_as>
    <description>fail2ban: all events.</description>
  </rule>

  <rule id="202271" level="6">
    <if_sid>202270</if_sid>
    <action type="osmatch">^Ban$</action>
    <throttle timeframe="3600">srcip, jail</throttle>
    <description>fail2ban: $(srcip) was banned by the jail $(jail).</description>
    <mitre><id>T1110</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="202272" level="2">
    <if_sid>202270</if_sid>
    <action type="osmatch">^Unban$|^Found$|^Restore Ban$</action>
    <description>fail2ban: $(action) $(srcip) in the jail $(jail).</description>
  </rule>

  <rule id="202273" level="6">
    <if_sid>202270</if_sid>
    <match>Exiting Fail2ban|Failed to execute ban</match>
    <throttle timeframe="3600" />
    <description>fail2ban: the service stopped, or a ban failed.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>
</group>
