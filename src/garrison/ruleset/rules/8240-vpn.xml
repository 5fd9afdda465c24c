<!-- OpenVPN, strongSwan, and the kernel messages of WireGuard. -->

<group name="syslog,vpn,openvpn,">
  <rule id="202500" level="1" accuracy="0" noalert="1">
    <decoded_as>openvpn</decoded_as>
    <description>OpenVPN: all messages.</description>
  </rule>

  <rule id="202501" level="3">
    <if_sid>202500</if_sid>
    <match>Peer Connection Initiated with </match>
    <description>OpenVPN: $(dstuser) connected.</description>
    <mitre>
      <id>T1133</id>
    </mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202502" level="5">
    <if_sid>202500</if_sid>
    <match>TLS Auth Error: Auth Username/Password verification failed for peer|VERIFY ERROR: |Received control message: AUTH_FAILED|' could not authenticate</match>
    <alias name="login.series">program_name, location</alias>
    <throttle timeframe="3600" series="openvpn-login">srcip</throttle>
    <description>OpenVPN: a login failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1133</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202504" level="3">
    <if_sid>202500</if_sid>
    <match>TLS Error: TLS handshake failed|TLS Error: TLS key negotiation failed to occur|TLS Error: cannot locate HMAC in incoming packet|tls-crypt unwrap error|TLS Error: incoming packet authentication failed</match>
    <throttle timeframe="3600">srcip</throttle>
    <description>OpenVPN: a handshake with $(srcip) failed.</description>
    <group>recon,</group>
  </rule>

  <rule id="202505" level="7" frequency="10" timeframe="300">
    <if_matched_sid>202504</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600">srcip</throttle>
    <description>OpenVPN: handshakes with $(srcip) fail repeatedly; it may look for a vulnerability.</description>
    <mitre>
      <id>T1133</id>
      <id>T1046</id>
    </mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="syslog,vpn,strongswan,">
  <rule id="202530" level="1" accuracy="0" noalert="1">
    <decoded_as>charon</decoded_as>
    <description>strongSwan: all messages.</description>
  </rule>

  <rule id="202531" level="3">
    <if_sid>202530</if_sid>
    <regex type="pcre2">IKE_SA \S+ established between </regex>
    <description>strongSwan: a tunnel with $(dstuser) at $(srcip) is established.</description>
    <mitre>
      <id>T1133</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202532" level="5">
    <if_sid>202530</if_sid>
    <regex type="pcre2">EAP method \S+ failed for peer|but MAC mismatched|received AUTHENTICATION_FAILED notify|no trusted \S+ public key found for|no shared key found for</regex>
    <throttle timeframe="3600">srcip|dstuser</throttle>
    <description>strongSwan: a login failed.</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1133</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202533" level="10" frequency="8" timeframe="300">
    <if_matched_sid>202532</if_matched_sid>
    <throttle timeframe="3600">srcip?</throttle>
    <description>strongSwan: many logins failed.</description>
    <mitre>
      <id>T1110.001</id>
      <id>T1133</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202534" level="3">
    <if_sid>202530</if_sid>
    <regex type="pcre2">no (?:IKE|peer) config found for |received proposals unacceptable|received proposals inacceptable</regex>
    <throttle timeframe="3600">srcip</throttle>
    <description>strongSwan: $(srcip) proposed settings that the server does not accept.</description>
    <group>recon,</group>
  </rule>
</group>

<group name="syslog,vpn,wireguard,">
  <rule id="202550" level="0">
    <if_sid>200600</if_sid>
    <regex type="pcre2">^(?:\[ *\d+\.\d+\] )?wireguard: </regex>
    <description>WireGuard: all messages.</description>
  </rule>

  <rule id="202551" level="5">
    <if_sid>202550</if_sid>
    <regex type="pcre2">: Invalid (?:handshake initiation|MAC of handshake|handshake response)|Packet has unallowed src IP</regex>
    <throttle timeframe="3600">srcip?</throttle>
    <description>WireGuard: a peer with an unknown key connected.</description>
    <mitre>
      <id>T1133</id>
    </mitre>
    <group>access_denied,pci_dss_11.4,</group>
  </rule>

  <rule id="202552" level="2">
    <if_sid>202550</if_sid>
    <match> did not complete after </match>
    <description>WireGuard: a peer does not answer.</description>
    <group>service_availability,</group>
  </rule>
</group>
