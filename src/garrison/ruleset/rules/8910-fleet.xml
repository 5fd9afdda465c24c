<!--
  Attacks that show only across hosts. The master counts them for the whole cluster. Logins with a key or a Kerberos
  ticket never count, so Ansible and file servers stay quiet. Neither do port scans, refused keys, or guesses from many
  addresses at root and the other accounts that every bot tries.
-->

<!-- These rules have no group such as `attack`, because a rule that counts their matches would move to the master. -->
<group name="across_hosts,">
  <rule id="204910" level="10" frequency="5" timeframe="300">
    <if_sid>200103, 200104</if_sid>
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_srcip />
    <distinct>host</distinct>
    <global_frequency />
    <throttle timeframe="3600" series="fleet-guesses">srcip</throttle>
    <description>sshd: $(srcip) guessed passwords on 5 hosts within five minutes.</description>
    <mitre><id>T1110.003</id><id>T1021.004</id></mitre>
    <group>pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- A workstation with an old password fails on each of its file servers, so this rule needs more hosts. -->
  <rule id="204911" level="10" frequency="8" timeframe="300">
    <if_sid>203101</if_sid>
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <user type="pcre2" negate="yes">\$$</user>
    <if_matched_group>windows_login_failed</if_matched_group>
    <same_srcip />
    <distinct>win.system.computer</distinct>
    <global_frequency />
    <options>no_full_log</options>
    <throttle timeframe="3600" series="fleet-guesses">srcip</throttle>
    <description>Windows: $(srcip) guessed passwords on 8 hosts within five minutes.</description>
    <mitre><id>T1110.003</id></mitre>
    <group>pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- Only accounts that exist count: sshd keeps an unknown user in `srcuser`. -->
  <rule id="204912" level="10" frequency="10" timeframe="600">
    <if_sid>200104</if_sid>
    <user type="pcre2" negate="yes">^(?:root|admin|administrator|user|test|guest|pi|ubuntu|debian|centos|ec2-user|git|ftp|mysql|postgres|oracle|www-data|nobody|daemon|bin|sys|sync|games|mail|news|uucp|backup|operator|sshd)$</user>
    <if_matched_group>sshd,authentication_failed</if_matched_group>
    <same_user />
    <distinct>srcip</distinct>
    <global_frequency />
    <throttle timeframe="3600" series="fleet-account">dstuser</throttle>
    <description>sshd: the password of $(dstuser) failed from 10 addresses within ten minutes.</description>
    <mitre><id>T1110.001</id><id>T1021.004</id></mitre>
    <group>pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- The status 0xc000006a is a wrong password of an account that exists. -->
  <rule id="204913" level="10" frequency="10" timeframe="600">
    <if_sid>203101</if_sid>
    <field name="win.eventdata.subStatus" type="pcre2">(?i)^0xc000006a$</field>
    <user type="pcre2" negate="yes">(?i)^(?:administrator|admin|user|test|guest)$|\$$</user>
    <if_matched_group>windows_login_failed</if_matched_group>
    <same_user />
    <distinct>srcip</distinct>
    <global_frequency />
    <options>no_full_log</options>
    <throttle timeframe="3600" series="fleet-account">dstuser</throttle>
    <description>Windows: the password of $(dstuser) failed from 10 addresses within ten minutes.</description>
    <mitre><id>T1110.001</id></mitre>
    <group>pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- On the attacked host itself, the rules 200112 and 204901 come first. -->
  <rule id="204914" level="12" timeframe="900">
    <if_sid>200101, 203104</if_sid>
    <regex type="pcre2">^Accepted (?:password|keyboard-interactive)|"logonType":"10"|"authenticationPackageName":"NTLM"</regex>
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <user negate="yes">^ANONYMOUS LOGON$</user>
    <if_matched_sid>200110</if_matched_sid>
    <same_srcip />
    <different_location />
    <global_frequency />
    <throttle timeframe="3600" series="fleet-login">srcip, dstuser, hostname, win.system.computer?</throttle>
    <description>$(dstuser) logged in from $(srcip) after its brute force against sshd on another host.</description>
    <mitre><id>T1078</id><id>T1110</id></mitre>
    <group>pci_dss_10.2.5,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204915" level="12" timeframe="900">
    <if_sid>200101, 203104</if_sid>
    <regex type="pcre2">^Accepted (?:password|keyboard-interactive)|"logonType":"10"|"authenticationPackageName":"NTLM"</regex>
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <user negate="yes">^ANONYMOUS LOGON$</user>
    <if_matched_group>windows_guessing</if_matched_group>
    <same_srcip />
    <different_location />
    <global_frequency />
    <throttle timeframe="3600" series="fleet-login">srcip, dstuser, hostname, win.system.computer?</throttle>
    <description>$(dstuser) logged in from $(srcip) after its brute force against another Windows host.</description>
    <mitre><id>T1078</id><id>T1110</id></mitre>
    <group>pci_dss_10.2.5,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- A scanner or a playbook that logs in with a password raises one alert a day, below the level of an attack. -->
  <rule id="204916" level="8" frequency="10" timeframe="300">
    <if_sid>200101</if_sid>
    <match>^Accepted password |^Accepted keyboard-interactive</match>
    <if_matched_group>sshd,authentication_success</if_matched_group>
    <same_user />
    <distinct>host</distinct>
    <global_frequency />
    <throttle timeframe="86400" series="fleet-reach">dstuser, srcip</throttle>
    <description>sshd: $(dstuser) logged in with a password on 10 hosts within five minutes.</description>
    <mitre><id>T1078</id><id>T1021.004</id></mitre>
    <group>pci_dss_10.2.5,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204917" level="8" frequency="10" timeframe="300">
    <if_sid>203106</if_sid>
    <if_matched_sid>203106</if_matched_sid>
    <same_user />
    <distinct>win.system.computer</distinct>
    <global_frequency />
    <options>no_full_log</options>
    <throttle timeframe="86400" series="fleet-reach">dstuser, srcip?</throttle>
    <description>Windows: $(dstuser) logged in by remote desktop on 10 hosts within five minutes.</description>
    <mitre><id>T1078</id><id>T1021.001</id></mitre>
    <group>pci_dss_10.2.5,nist_800_53_SI.4,</group>
  </rule>

  <!-- Rule 207003 finds the sprays that one agent sees. This one takes only logins that the master gets anyway. -->
  <rule id="204918" level="12" frequency="5" timeframe="900">
    <if_sid>200101, 200103, 200104, 203101, 203104, 203133</if_sid>
    <regex type="pcre2">^(?:Accepted|Failed) (?:password|keyboard-interactive)|^error: PAM: |"eventID":"4625"|"logonType":"10"|"authenticationPackageName":"NTLM"</regex>
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <user type="pcre2" negate="yes">\$$|^ANONYMOUS LOGON$</user>
    <if_matched_group>sshd,authentication_|windows_login_failed|windows_password_expired|windows_security,service_login_accepted</if_matched_group>
    <success_group>authentication_success|password_accepted</success_group>
    <same_srcip />
    <distinct>user</distinct>
    <global_frequency />
    <throttle timeframe="3600" series="fleet-spray">srcip, dstuser</throttle>
    <description>Password spraying from $(srcip) on several hosts found the password of $(spray.users).</description>
    <mitre><id>T1078</id><id>T1110.003</id></mitre>
    <group>pci_dss_11.4,nist_800_53_SI.4,password_found,queue_critical,</group>
  </rule>
</group>
