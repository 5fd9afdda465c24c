<!--
  The OpenSSH server. Only the failed password counts as a guess. The other lines of sshd and PAM about that guess
  join the throttled series `login`.
-->

<group name="syslog,sshd,">
  <rule id="200100" level="1" accuracy="0" noalert="1">
    <decoded_as>sshd</decoded_as>
    <description>sshd: all messages.</description>
  </rule>

  <rule id="200101" level="3">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^Accepted \S+ for .* from </regex>
    <description>sshd: $(dstuser) logged in from $(srcip) by $(method).</description>
    <mitre>
      <id>T1078</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,service_login_accepted,</group>
  </rule>

  <rule id="200102" level="5">
    <if_sid>200101</if_sid>
    <user>^root$</user>
    <description>sshd: root logged in directly from $(srcip).</description>
    <mitre>
      <id>T1078.003</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.2,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.6,service_login_accepted,</group>
  </rule>

  <rule id="200103" level="5">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^Failed \S+ for (?:invalid|illegal) user </regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: login of the unknown user $(srcuser) failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failed,invalid_login,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200104" level="5">
    <if_sid>200100</if_sid>
    <match>^Failed password for |^Failed keyboard-interactive|^Failed hostbased for |^Failed gssapi|^error: PAM: Authentication failure for |^error: PAM: Authentication error for |^error: PAM: User not known </match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: login of $(dstuser) failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <!-- sshd logs each refused key. This is common before a successful login. -->
  <rule id="200105" level="2">
    <if_sid>200100</if_sid>
    <match>^Failed publickey for |^Failed none for </match>
    <description>sshd: a key of $(dstuser) was not accepted from $(srcip).</description>
  </rule>

  <rule id="200106" level="5">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^message repeated \d+ times: \[ Failed </regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: $(repeated) failed logins at once from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <!-- `authentication_failed` is not the first group, so the rules that count failed passwords skip this line. -->
  <rule id="200107" level="5">
    <if_sid>200100</if_sid>
    <match>^Invalid user |^Illegal user </match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: the unknown user $(srcuser) was tried from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1021.004</id>
    </mitre>
    <group>invalid_login,authentication_failed,pci_dss_10.2.4,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200108" level="2">
    <if_sid>200100</if_sid>
    <match>^input_userauth_request: invalid user </match>
    <description>sshd: request of the unknown user $(srcuser).</description>
    <group>invalid_login,</group>
  </rule>

  <rule id="200109" level="8">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^Disconnecting.*: Too many authentication failures|^error: maximum authentication attempts exceeded</regex>
    <throttle timeframe="3600" series="login">srcip|srcuser</throttle>
    <alias name="dstuser">srcuser</alias>
    <description>sshd: a connection was closed after too many failed logins.</description>
    <mitre>
      <id>T1110</id>
      <id>T1021.004</id>
    </mitre>
    <group>too_many_failures,pci_dss_10.2.4,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200110" level="10" frequency="8" timeframe="120">
    <if_sid>200103, 200104</if_sid>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_srcip />
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: brute force: 8 failed logins from $(srcip) within two minutes.</description>
    <mitre>
      <id>T1110</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_10.2.4,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200111" level="10" frequency="8" timeframe="120">
    <if_matched_sid>200107</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: $(srcip) tried 8 unknown users within two minutes.</description>
    <mitre>
      <id>T1110</id>
      <id>T1021.004</id>
    </mitre>
    <group>recon,invalid_logins,authentication_failures,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200112" level="12" timeframe="900">
    <if_sid>200101, 200102</if_sid>
    <if_matched_sid>200110</if_matched_sid>
    <same_srcip />
    <description>sshd: $(dstuser) logged in from $(srcip) after a brute force from there.</description>
    <mitre>
      <id>T1078</id>
      <id>T1110</id>
    </mitre>
    <group>authentication_success,attack,pci_dss_10.2.5,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,foothold,</group>
  </rule>

  <rule id="200113" level="2">
    <if_sid>200100</if_sid>
    <match>POSSIBLE BREAK-IN ATTEMPT|but this does not map back to the address</match>
    <description>sshd: the host name $(srchost) of $(srcip) does not resolve to that address.</description>
    <mitre>
      <id>T1021.004</id>
    </mitre>
    <group>reverse_lookup,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200114" level="10" frequency="10" timeframe="60">
    <if_matched_sid>200113</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: 10 connections within a minute from $(srcip), whose reverse lookup fails.</description>
    <mitre>
      <id>T1110</id>
      <id>T1021.004</id>
    </mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200115" level="5">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^(?:Did not receive identification string from|Bad protocol version identification|banner exchange:|ssh_dispatch_run_fatal: Connection from) |kex_exchange_identification: |^Disconnecting .*: (?:Change of username or service not allowed|Packet corrupt)</regex>
    <throttle timeframe="3600" series="ssh-probe" joins="login">srcip|program_name</throttle>
    <description>sshd: a client did not follow the SSH protocol.</description>
    <mitre>
      <id>T1046</id>
    </mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200116" level="8" frequency="6" timeframe="360">
    <if_matched_sid>200115</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="ssh-probe" joins="login">srcip</throttle>
    <description>sshd: $(srcip) scans the server.</description>
    <mitre>
      <id>T1046</id>
    </mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200117" level="0">
    <if_sid>200100</if_sid>
    <match>^Received disconnect from |^error: Received disconnect from |^Connection closed by |^Connection reset by |^Disconnected from |^Postponed |^Connection from |^Starting session: |^Timeout, client not responding</match>
    <alias name="dstuser">srcuser</alias>
    <description>sshd: a connection opened or closed.</description>
  </rule>

  <rule id="200118" level="5">
    <if_sid>200100</if_sid>
    <match>not allowed because |ROOT LOGIN REFUSED|^error: PAM: User account has expired |^error: PAM: Permission denied |^refused connect from |^administratively prohibited connection </match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <alias name="dstuser">srcuser</alias>
    <description>sshd: the configuration forbids a login that was tried from $(srcip).</description>
    <mitre>
      <id>T1021.004</id>
    </mitre>
    <group>access_denied,invalid_login,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200119" level="4">
    <if_sid>200100</if_sid>
    <match>Unable to negotiate with |no matching cipher found|no matching host key type found|no matching key exchange method found</match>
    <throttle timeframe="3600" series="ssh-probe" joins="login">srcip</throttle>
    <description>sshd: no common algorithm with $(srcip).</description>
  </rule>

  <rule id="200120" level="3">
    <if_sid>200100</if_sid>
    <match>^Server listening on |^Received signal 15; terminating</match>
    <throttle timeframe="3600" />
    <description>sshd: the server started or stopped.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200121" level="5">
    <if_sid>200100</if_sid>
    <match>bad ownership or modes for </match>
    <description>sshd: keys of a user are refused, since others may write to their file.</description>
  </rule>

  <rule id="200122" level="2">
    <if_sid>200100</if_sid>
    <match>^error: |^fatal: </match>
    <description>sshd: an error.</description>
  </rule>

  <rule id="200123" level="10" frequency="6" timeframe="900">
    <if_sid>200104</if_sid>
    <srcip negate="yes">10.0.0.0/8</srcip>
    <srcip negate="yes">172.16.0.0/12</srcip>
    <srcip negate="yes">192.168.0.0/16</srcip>
    <srcip negate="yes">100.64.0.0/10</srcip>
    <srcip negate="yes">fc00::/7</srcip>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_srcip />
    <distinct>user</distinct>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: $(srcip) tries many users (password spraying).</description>
    <mitre>
      <id>T1110.003</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200124" level="10" frequency="8" timeframe="300">
    <if_sid>200104</if_sid>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_user />
    <distinct>srcip</distinct>
    <throttle timeframe="3600">dstuser</throttle>
    <description>sshd: many addresses try the password of $(dstuser).</description>
    <mitre>
      <id>T1110</id>
      <id>T1021.004</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200125" level="7" frequency="4" timeframe="600">
    <if_sid>200101, 200102</if_sid>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_srcip />
    <description>sshd: $(dstuser) logged in from $(srcip) after several failures from there.</description>
    <mitre>
      <id>T1078</id>
      <id>T1110</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200126" level="6">
    <if_sid>200100</if_sid>
    <match>^drop connection #</match>
    <throttle timeframe="3600" joins="login">srcip</throttle>
    <description>sshd: a connection from $(srcip) was dropped: $(reason).</description>
    <mitre><id>T1110</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200127" level="4">
    <if_sid>200100</if_sid>
    <match>^Timeout before authentication|^fatal: Timeout before authentication</match>
    <throttle timeframe="3600" series="ssh-probe" joins="login">srcip</throttle>
    <description>sshd: $(srcip) did not log in within the time limit.</description>
    <mitre><id>T1046</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200128" level="8" frequency="10" timeframe="1800">
    <if_matched_sid>200127</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600">srcip</throttle>
    <description>sshd: logins of $(srcip) time out repeatedly, which may be an exploit or a denial of service.</description>
    <mitre><id>T1190</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- A server that accepts only keys writes no other line about a refused login. -->
  <rule id="200129" level="4">
    <if_sid>200117</if_sid>
    <regex type="pcre2">^(?:Connection (?:closed|reset) by|Disconnected from) authenticating user </regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: $(srcip) tried to log in as $(dstuser) and disconnected.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200130" level="10" frequency="8" timeframe="120">
    <if_matched_sid>200129</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: brute force: 8 refused logins from $(srcip) within two minutes.</description>
    <mitre><id>T1110</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200131" level="5">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^(?:srclimit_penalise|ipv[46]): .{0,80} activ(?:e|ating) </regex>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>sshd: $(srcip) is blocked for some time as a penalty.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200132" level="7">
    <if_sid>200100</if_sid>
    <match>^beginning MaxStartups throttling|^error: beginning MaxStartups throttling</match>
    <throttle timeframe="3600" />
    <description>sshd: too many unauthenticated connections; the server drops new ones.</description>
    <mitre><id>T1499</id></mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="200133" level="8">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^error: Authentication key \S+ \S+ revoked by file </regex>
    <throttle timeframe="3600" />
    <description>sshd: a client offered a revoked key.</description>
    <mitre><id>T1078</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200134" level="5">
    <if_sid>200100</if_sid>
    <match>^error: Certificate invalid: |^error: Refusing certificate ID </match>
    <throttle timeframe="3600" />
    <description>sshd: a client offered an invalid certificate.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200135" level="5">
    <if_sid>200100</if_sid>
    <match>^Received request from |^refused local port forward: |^refused streamlocal port forward: </match>
    <throttle timeframe="3600">srcip?</throttle>
    <description>sshd: a user tried to open a forbidden tunnel.</description>
    <mitre><id>T1572</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200136" level="8">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^error: session process \d+ for connection from \S+ to \S+ killed by signal (?:4|6|7|11|31)\b</regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>sshd: the process that served $(srcip) crashed.</description>
    <mitre><id>T1190</id></mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="200150" level="7">
    <if_sid>200100</if_sid>
    <match>^fatal: Cannot bind any address|^fatal: Missing privilege separation|^PAM adding faulty module</match>
    <throttle timeframe="3600" />
    <description>sshd: the server cannot start or cannot load a PAM module.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200151" level="8">
    <if_sid>200100</if_sid>
    <regex type="pcre2">^\S+ Authentication tried for </regex>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>sshd: a valid key of $(dstuser) was used from the forbidden address $(srcip).</description>
    <group>access_denied,</group>
  </rule>
</group>
