<!-- Postfix and Dovecot. -->

<group name="syslog,mail,postfix,">
  <rule id="202300" level="1" accuracy="0" noalert="1">
    <decoded_as>postfix</decoded_as>
    <description>Postfix: all messages.</description>
  </rule>

  <rule id="202301" level="5">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^warning: \S+: SASL \S+ authentication failed</regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Postfix: a login failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202303" level="5">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^\S+: reject: .*Relay access denied</regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Postfix: $(srcip) may not send mail through this server.</description>
    <mitre>
      <id>T1090</id>
    </mitre>
    <group>access_denied,spam,pci_dss_11.4,</group>
  </rule>

  <rule id="202304" level="8" frequency="8" timeframe="300">
    <if_matched_sid>202303</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Postfix: $(srcip) tries repeatedly to send mail through this server.</description>
    <mitre>
      <id>T1090</id>
    </mitre>
    <group>access_denied,spam,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202305" level="3">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^\S+: (?:milter-)?reject: </regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Postfix: mail of $(srcip) was refused ($(id)).</description>
    <group>spam,</group>
  </rule>

  <rule id="202306" level="8" frequency="12" timeframe="120">
    <if_matched_sid>202305</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Postfix: mail of $(srcip) was refused repeatedly; it may look for addresses.</description>
    <mitre>
      <id>T1589.002</id>
    </mitre>
    <group>spam,recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="202307" level="4">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^(?:\w+: )?(?:too many errors after|improper command pipelining after|non-SMTP command from|bare .LF. received|PREGREET \d+ after|COMMAND (?:PIPELINING|COUNT LIMIT|LENGTH LIMIT) from|NON-SMTP COMMAND from|BARE NEWLINE from|(?:Connection|Message delivery request|Recipient address|New TLS session|AUTH command) (?:rate|concurrency) limit exceeded)</regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Postfix: $(srcip) broke the protocol or a limit.</description>
    <group>recon,</group>
  </rule>

  <rule id="202308" level="7">
    <if_sid>202300</if_sid>
    <match>^fatal: |^panic: </match>
    <description>Postfix: fatal error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202309" level="3">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^\w+: client=\S+ sasl_method=</regex>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>Postfix: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="202311" level="2">
    <if_sid>202300</if_sid>
    <regex type="pcre2">^(?:\w+: )?(?:lost connection after|timeout after|SSL_accept error) </regex>
    <description>Postfix: the connection with $(srcip) was lost.</description>
  </rule>
</group>

<group name="syslog,mail,dovecot,">
  <rule id="202340" level="1" accuracy="0" noalert="1">
    <decoded_as>dovecot</decoded_as>
    <description>Dovecot: all messages.</description>
  </rule>

  <rule id="202341" level="3">
    <if_sid>202340</if_sid>
    <regex type="pcre2">^(?:\w+-login: )?(?:Info: )?(?:Login|Logged in): user=</regex>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>Dovecot: $(dstuser) logged in from $(srcip).</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202342" level="5">
    <if_sid>202340</if_sid>
    <regex type="pcre2">^(?:\w+-login: )?(?:Info: )?(?:Disconnected|Aborted login|Login aborted|Client has quit|Remote closed)[^\x3c]{0,300}\((?:(?:proxy dest )?auth failed|tried to use (?:disallowed|disabled)|cleartext authentication not allowed)</regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Dovecot: a login of $(dstuser) failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202346" level="7">
    <if_sid>202340</if_sid>
    <regex type="pcre2">^(?:[\w-]+(?:\([^)]{0,128}\))?: ){0,2}(?:Fatal|Panic): </regex>
    <description>Dovecot: fatal error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202347" level="5">
    <if_sid>202340</if_sid>
    <regex type="pcre2">^(?:auth|(?:Info|Error): (?:conn unix:|[\w-]+\()).*(?i:password mismatch|unknown user|pam_authenticate\(\) failed|invalid credentials)</regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>Dovecot: the password database refused $(dstuser) from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202348" level="4">
    <if_sid>202340</if_sid>
    <regex type="pcre2">^[^\x3c]*: (?:Maximum number of connections from user|Too many (?:invalid|bad) commands)</regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>Dovecot: $(srcip) broke the protocol or a limit.</description>
    <group>recon,</group>
  </rule>
</group>
