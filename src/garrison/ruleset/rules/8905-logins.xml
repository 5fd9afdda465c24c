<!--
  The counts for the failed logins of all programs. A rule joins with the group `service_login_failed` or
  `service_login_accepted`, and with the fields `srcip` and `dstuser`. Many refusals are logged twice, for example by PAM
  and by the server. So each kind of line counts by itself (`login.kind`), and the counts share one throttled series.
  Databases, OpenVPN and web servers set `login.series`, so that the bots at other ports hide no attack on them.
  The group `password_accepted` marks a right password without a session, as before a second factor.
-->

<group name="correlation,">
  <!-- Each failure reaches this rule before the next three, and keeps its aliases even if the count is not complete. -->
  <rule id="204900" level="10" frequency="8" timeframe="300">
    <alias name="login.kind">win.system.eventID, audit.type, type, program_name, location</alias>
    <alias name="login.key">srcip, dstuser</alias>
    <if_matched_group>service_login_failed</if_matched_group>
    <same_srcip />
    <same_field>login.kind</same_field>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Brute force: 8 failed logins from $(srcip) within five minutes.</description>
    <info type="text">A client repeats an old password.</info>
    <mitre><id>T1110</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,login_guessing,</group>
  </rule>

  <!-- The rule 204915 follows this brute force to other hosts. -->
  <rule id="203102" level="10">
    <if_sid>204900</if_sid>
    <field name="win.system.eventID" type="osmatch">^4625$</field>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Windows: brute force: 8 failed logins from $(srcip) within five minutes.</description>
    <info type="text">A service or a mapped drive repeats an old password.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,login_guessing,windows_guessing,</group>
  </rule>

  <rule id="207000" level="10" frequency="5" timeframe="600">
    <srcip negate="yes">10.0.0.0/8</srcip>
    <srcip negate="yes">172.16.0.0/12</srcip>
    <srcip negate="yes">192.168.0.0/16</srcip>
    <srcip negate="yes">100.64.0.0/10</srcip>
    <srcip negate="yes">fc00::/7</srcip>
    <if_matched_group>service_login_failed</if_matched_group>
    <same_srcip />
    <distinct>user</distinct>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Password spraying: logins of 5 users failed from $(srcip) within ten minutes.</description>
    <info type="text">Many users share one address, such as that of an office or of an application.</info>
    <mitre><id>T1110.003</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- `login.key` is a user or a host name if the event has no address. Computer accounts, su and sudo do not count. -->
  <rule id="207001" level="10" frequency="8" timeframe="120">
    <field name="login.key" type="pcre2" negate="yes">^[\d.]+$|^[0-9a-fA-F.]*:[0-9a-fA-F.]*:|\$$</field>
    <regex type="pcre2" negate="yes">^pam_\w+\((?:su|doas|polkit)</regex>
    <alias name="login.host">srcip, win.system.computer, hostname</alias>
    <if_matched_group>service_login_failed</if_matched_group>
    <same_field>login.host</same_field>
    <same_user />
    <same_field>login.kind</same_field>
    <throttle timeframe="3600" series="login">srcip|dstuser, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Brute force: 8 logins of $(dstuser) without a source address failed within two minutes.</description>
    <info type="text">A phone or a service repeats an old password.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207002" level="10" frequency="5" timeframe="60">
    <field name="login.key" type="pcre2" negate="yes">^[\d.]+$|^[0-9a-fA-F.]*:[0-9a-fA-F.]*:|\$$</field>
    <regex type="pcre2" negate="yes">^pam_\w+\((?:su|doas|polkit)</regex>
    <alias name="login.host">srcip, win.system.computer, hostname</alias>
    <if_matched_group>service_login_failed</if_matched_group>
    <same_field>login.host</same_field>
    <distinct>user</distinct>
    <throttle timeframe="3600" series="login">srcip|login.host, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Password spraying: logins of 5 users without a source address failed on $(login.host) within a minute.</description>
    <info type="text">Many users log in at once on a large site, or its directory is down.</info>
    <mitre><id>T1110.003</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- The success may come at any place. Each login reaches this rule first, and may get `spray.excuse` from it. -->
  <rule id="207003" level="12" frequency="5" timeframe="1800">
    <srcip negate="yes">127.0.0.0/8</srcip>
    <srcip negate="yes">::1</srcip>
    <match negate="yes">^Accepted publickey |^Accepted gssapi|^Accepted hostbased </match>
    <user type="pcre2" negate="yes">(?i)\$$|^(?:anonymous(?: logon)?|ftp)$</user>
    <if_matched_group>service_login_|password_accepted|sshd,authentication_failed|sshd,authentication_success</if_matched_group>
    <success_group>service_login_accepted|password_accepted|sshd,authentication_success</success_group>
    <same_srcip />
    <distinct>user</distinct>
    <throttle timeframe="3600" series="login-success">srcip, dstuser?, dstip|devname|dvchost|win.system.computer?</throttle>
    <description>Password spraying from $(srcip) found the password of $(spray.users).</description>
    <info type="text">Users and guessing bots share one address, such as that of a proxy.</info>
    <mitre><id>T1078</id><id>T1110.003</id></mitre>
    <group>authentication_success,attack,pci_dss_11.4,nist_800_53_SI.4,foothold,password_found,queue_critical,</group>
  </rule>

  <!-- Some logs lack a trustworthy address. Their rules set `login.origin`, which honest users may share with the spray. -->
  <rule id="207007" level="12" frequency="5" timeframe="300">
    <if_sid>202401, 202422, 203119, 203132, 203133, 204411, 204412</if_sid>
    <field name="login.origin" type="pcre2">.</field>
    <user type="pcre2" negate="yes">\$$</user>
    <if_matched_group>service_login_|password_accepted|databases_login</if_matched_group>
    <success_group>service_login_accepted|password_accepted</success_group>
    <same_field>login.origin</same_field>
    <distinct>user</distinct>
    <options>no_ar</options>
    <throttle timeframe="3600">login.origin, dstuser</throttle>
    <description>The password of $(spray.users) was accepted during a password spray.</description>
    <info type="text">A user or an application logs in while bots guess.</info>
    <mitre><id>T1078</id><id>T1110.003</id></mitre>
    <group>authentication_success,attack,pci_dss_11.4,nist_800_53_SI.4,password_found,queue_high,</group>
  </rule>

  <!--
    It takes the private addresses from 207000 and 200123, so that each address needs one window.
    It stands above the other counts of its series, so that an earlier brute force does not hide it.
  -->
  <rule id="207004" level="11" frequency="5" timeframe="900">
    <srcip>10.0.0.0/8</srcip>
    <srcip>172.16.0.0/12</srcip>
    <srcip>192.168.0.0/16</srcip>
    <srcip>100.64.0.0/10</srcip>
    <srcip>fc00::/7</srcip>
    <if_matched_group>service_login_failed|sshd,authentication_failed</if_matched_group>
    <same_srcip />
    <distinct>user</distinct>
    <throttle timeframe="3600" series="login">srcip, dstip|devname|dvchost|win.system.computer?, account_type?, login.series?</throttle>
    <description>Password spraying from inside: logins of 5 users failed from $(srcip) within 15 minutes.</description>
    <info type="text">Many users share one address, such as that of an office or of an application.</info>
    <mitre><id>T1110.003</id></mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,queue_high,</group>
  </rule>

  <rule id="207005" level="5">
    <if_sid>204900, 203102, 207000, 207004, 200110, 200123</if_sid>
    <field name="spray.excuse" type="osmatch">^typing$</field>
    <throttle timeframe="3600">srcip, user</throttle>
    <description>Several users mistyped their passwords at $(srcip), and others logged in from there.</description>
    <group>access_denied,</group>
  </rule>

  <!-- A key or an anonymous login is no guessed password. -->
  <rule id="204901" level="12" timeframe="900">
    <if_group>service_login_accepted</if_group>
    <regex type="pcre2" negate="yes">^Accepted publickey |^\{"win":.*"targetUserName":"ANONYMOUS LOGON"</regex>
    <if_matched_group>login_guessing</if_matched_group>
    <same_srcip />
    <throttle timeframe="3600" series="login-success">srcip, dstuser?, dstip|devname|dvchost|win.system.computer?</throttle>
    <description>$(dstuser) logged in from $(srcip) after a brute force from there.</description>
    <info type="text">A user corrects the old password of a client.</info>
    <mitre><id>T1078</id><id>T1110</id></mitre>
    <group>authentication_success,attack,pci_dss_11.4,nist_800_53_SI.4,foothold,</group>
  </rule>

  <rule id="207006" level="12" timeframe="900">
    <if_group>password_accepted</if_group>
    <if_matched_group>login_guessing</if_matched_group>
    <same_srcip />
    <same_user />
    <throttle timeframe="3600" series="login-success">srcip, dstuser?, dstip|devname|dvchost|win.system.computer?</throttle>
    <description>A brute force from $(srcip) found the password of $(dstuser).</description>
    <info type="text">A user corrects the old password of a client.</info>
    <mitre><id>T1078</id><id>T1110</id></mitre>
    <group>authentication_success,attack,pci_dss_11.4,nist_800_53_SI.4,password_found,queue_high,</group>
  </rule>
</group>
