<!--
  PAM. A service such as sshd may report the same failure. Both lines join the series `login`, so only the first one
  raises an alert.
-->

<group name="syslog,pam,">
  <rule id="200200" level="1" accuracy="0" noalert="1">
    <decoded_as>pam</decoded_as>
    <description>PAM: all messages.</description>
  </rule>

  <rule id="200201" level="5">
    <if_sid>200200</if_sid>
    <match>authentication failure; </match>
    <throttle timeframe="3600" series="login">srcip|srcuser|dstuser</throttle>
    <regex type="pcre2" negate="yes">^PAM \d</regex>
    <description>PAM: an authentication for $(program_name) failed.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200202" level="5">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^PAM \d+ more authentication failures?; </regex>
    <throttle timeframe="3600" series="login">srcip|srcuser|dstuser</throttle>
    <description>PAM: more than one authentication failed on one connection.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <!-- This line has no name and no address. The next line of the same attempt has both. -->
  <rule id="200203" level="2">
    <if_sid>200200</if_sid>
    <regex type="pcre2">user (?:\(.*\) )?unknown|could not identify user|bad username|could not obtain user info|" does not exist in /etc/passwd</regex>
    <description>PAM: an unknown user was tried.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>invalid_login,pci_dss_10.2.4,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200204" level="3">
    <if_sid>200200</if_sid>
    <match>session opened for user </match>
    <throttle timeframe="3600">program_name, dstuser, uid</throttle>
    <description>PAM: a session of $(dstuser) was opened.</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200205" level="0">
    <if_sid>200204</if_sid>
    <regex type="pcre2">cron[^:]*:session\)|systemd-user:session\)|runuser[^:]*:session\)</regex>
    <description>PAM: a session that the system opened for its own work.</description>
  </rule>

  <rule id="200206" level="2">
    <if_sid>200200</if_sid>
    <match>session closed for user </match>
    <description>PAM: a session of $(dstuser) was closed.</description>
    <group>pci_dss_10.2.5,nist_800_53_AU.14,</group>
  </rule>

  <rule id="200207" level="0">
    <if_sid>200206</if_sid>
    <regex type="pcre2">cron[^:]*:session\)|systemd-user:session\)|runuser[^:]*:session\)</regex>
    <description>PAM: a session that the system opened for its own work ended.</description>
  </rule>

  <rule id="200208" level="2">
    <if_sid>200200</if_sid>
    <match>ignoring max retries</match>
    <description>PAM: a service allows more attempts than PAM does.</description>
    <mitre>
      <id>T1110</id>
    </mitre>
    <group>too_many_failures,pci_dss_10.2.4,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200210" level="5">
    <if_sid>200200</if_sid>
    <match>password changed for </match>
    <description>PAM: the password of $(dstuser) was changed.</description>
    <mitre>
      <id>T1098</id>
    </mitre>
    <group>account_changed,pci_dss_8.1.2,pci_dss_10.2.5,nist_800_53_AC.2,</group>
  </rule>

  <rule id="200211" level="5">
    <if_sid>200200</if_sid>
    <regex type="pcre2">account (?:\S+ )?has (?:expired|password expired)</regex>
    <throttle timeframe="3600">dstuser</throttle>
    <description>PAM: a login with an account that has expired.</description>
    <group>access_denied,pci_dss_10.2.4,nist_800_53_AC.2,</group>
  </rule>

  <rule id="200212" level="8">
    <if_sid>200200</if_sid>
    <match>account temporarily locked</match>
    <description>PAM: the account $(dstuser) was locked after failed logins.</description>
    <mitre><id>T1110</id></mitre>
    <group>account_locked,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200213" level="4">
    <if_sid>200204</if_sid>
    <match>(systemd-run0:session)</match>
    <description>run0: the user with id $(uid) ran a command as $(dstuser).</description>
    <mitre><id>T1548</id></mitre>
  </rule>

  <rule id="200214" level="10">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?user \[.*\] has (?:blank password; authenticated without it|expired blank password)</regex>
    <throttle timeframe="3600">dstuser, program_name?</throttle>
    <description>PAM: $(dstuser) was accepted without a password, because the account has none.</description>
    <mitre><id>T1078</id></mitre>
    <group>authentication_success,pci_dss_8.2.3,pci_dss_10.2.5,nist_800_53_IA.5,</group>
  </rule>

  <rule id="200215" level="3">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?expired password for user </regex>
    <throttle timeframe="3600">dstuser</throttle>
    <description>PAM: the password of $(dstuser) has expired and must be changed.</description>
    <group>pci_dss_8.2.4,nist_800_53_IA.5,</group>
  </rule>

  <rule id="200216" level="7">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?(?:account \S+ has password changed in future|user ".*" has corrupted passwd entry)</regex>
    <throttle timeframe="3600">dstuser</throttle>
    <description>PAM: the entry of $(dstuser) in the password files is wrong.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,</group>
  </rule>

  <rule id="200217" level="4">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?(?:new password not acceptable|user not authenticated|user shadow entry expired|user password changed by another process|password not changed for )</regex>
    <throttle timeframe="3600">dstuser?</throttle>
    <description>PAM: a change of a password was refused.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200218" level="7">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?(?:unix_(?:chkpwd|update) (?:abnormal exit|waitpid )|helper binary execve failed|The (?:support for )?password hash |crypt\(\) failure|Algo \S+ not supported)</regex>
    <throttle timeframe="3600">program_name?</throttle>
    <description>PAM: passwords cannot be checked or stored.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200219" level="8">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^(?:pam_unix\([^)]*\): )?(?:inappropriate use of Unix helper binary|user mismatch detected)</regex>
    <throttle timeframe="3600">uid?</throttle>
    <description>PAM: the user with id $(uid) misused the helper that checks passwords.</description>
    <mitre><id>T1110.001</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="200230" level="5">
    <if_sid>200200</if_sid>
    <regex type="pcre2">^\S+ [Aa]ccess denied for user |^pam_listfile\S+ Refused user |^Invalid verification code for </regex>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>PAM: an access rule or a second factor refused $(dstuser).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>
