<!-- MIT Kerberos, FreeRADIUS, OpenLDAP, Exim, ProFTPD, Gitea, Vault, ClamAV and CrowdSec. -->

<group name="syslog,kerberos,">
  <rule id="207020" level="1" accuracy="0" noalert="1">
    <decoded_as>kerberos</decoded_as>
    <description>Kerberos: all messages.</description>
  </rule>

  <!-- Every login begins with NEEDED_PREAUTH, which is no failure. -->
  <rule id="207021" level="5">
    <if_sid>207020</if_sid>
    <action>AS_REQ</action>
    <status type="pcre2">^(?:PREAUTH_FAILED|CLIENT_NOT_FOUND|(?:CLIENT )?LOCKED.OUT|CLIENT EXPIRED)$</status>
    <throttle timeframe="3600">srcip|dstuser</throttle>
    <description>Kerberos: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a host keeps an old keytab.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207022" level="3">
    <if_sid>207020</if_sid>
    <action>AS_REQ</action>
    <status>^ISSUE$</status>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Kerberos: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule, and so does any request for a principal without pre-authentication.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="207025" level="0">
    <if_sid>207020</if_sid>
    <regex type="pcre2">^(?:\S+: )?preauth \(\w+\) verify failure</regex>
    <description>Kerberos: the next line reports this failure with its address.</description>
  </rule>

  <rule id="207023" level="5">
    <if_sid>207020</if_sid>
    <action type="pcre2">^(?:create|delete|modify|rename|chpass|randkey|setkey)_|^chpw$</action>
    <field name="result" type="pcre2">^success$</field>
    <description>Kerberos: $(srcuser) changed $(dstuser): $(action).</description>
    <info type="text">An administrator maintains principals, or a host renews its keys.</info>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <!-- kadmin asks for the default policy before it adds a principal. -->
  <rule id="207024" level="6">
    <if_sid>207020</if_sid>
    <status>^Unauthorized request$</status>
    <action type="pcre2" negate="yes">^get_policy$</action>
    <throttle timeframe="3600">srcuser, action</throttle>
    <description>Kerberos: $(srcuser) may not run $(action) for $(dstuser).</description>
    <info type="text">An administrator uses the wrong principal.</info>
    <mitre><id>T1098</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="syslog,freeradius,">
  <rule id="207030" level="1" accuracy="0" noalert="1">
    <decoded_as>freeradius</decoded_as>
    <alias name="srcip">station</alias>
    <description>FreeRADIUS: all messages.</description>
  </rule>

  <rule id="207031" level="5">
    <if_sid>207030</if_sid>
    <status>^Login incorrect$|^Invalid user$</status>
    <alias name="login.kind">tunnel, status</alias>
    <throttle timeframe="3600">srcip|dstuser</throttle>
    <description>FreeRADIUS: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a client keeps an old one.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207032" level="3">
    <if_sid>207030</if_sid>
    <status>^Login OK$</status>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>FreeRADIUS: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="207033" level="5">
    <if_sid>207030</if_sid>
    <regex type="pcre2">^[^\[]*(?: from unknown client |Shared secret is incorrect)</regex>
    <throttle timeframe="3600">srcip?</throttle>
    <description>FreeRADIUS: $(srcip) is no known client, or has a wrong secret.</description>
    <info type="text">A new switch or access point is not in the configuration yet.</info>
    <mitre><id>T1133</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="syslog,openldap,">
  <rule id="207040" level="1" accuracy="0" noalert="1">
    <decoded_as>slapd</decoded_as>
    <description>OpenLDAP: all messages.</description>
  </rule>

  <!-- This rule only names the user for the next two. With StartTLS, the first bind is operation 1. -->
  <rule id="207041" level="6" noalert="1">
    <if_sid>207040</if_sid>
    <field name="tag" type="pcre2">^97$</field>
    <field name="operation" type="pcre2">^[01]$</field>
    <alias name="dstuser">data</alias>
    <description>OpenLDAP: the first bind of a connection.</description>
  </rule>

  <rule id="207042" level="5">
    <if_sid>207040</if_sid>
    <field name="tag" type="pcre2">^97$</field>
    <status>^49$</status>
    <throttle timeframe="3600">srcip|dstuser|program_name</throttle>
    <description>OpenLDAP: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password in an application that checks it here.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207043" level="3">
    <if_sid>207041</if_sid>
    <status>^0$</status>
    <user type="pcre2">.</user>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>OpenLDAP: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="207044" level="5">
    <if_sid>207040</if_sid>
    <status>^50$</status>
    <throttle timeframe="3600">srcip?</throttle>
    <description>OpenLDAP: $(srcip) lacks the rights for an operation.</description>
    <info type="text">An application writes with an account that may only read.</info>
    <mitre><id>T1098</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="syslog,mail,exim,">
  <rule id="207050" level="1" accuracy="0" noalert="1">
    <decoded_as>exim</decoded_as>
    <description>Exim: all messages.</description>
  </rule>

  <!-- `accuracy` puts this rule after the next one. -->
  <rule id="207051" level="5" accuracy="0">
    <if_sid>207050</if_sid>
    <status>^authenticator failed$</status>
    <throttle timeframe="3600" series="login">srcip|dstuser</throttle>
    <description>Exim: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a client keeps an old one.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,exim_login_line,</group>
  </rule>

  <!-- Syslog gets each refusal twice. A match marks its line and so ends the next search: every second equal line is a copy. -->
  <rule id="207052" level="2" timeframe="2">
    <if_sid>207050</if_sid>
    <program_name>^exim</program_name>
    <status>^authenticator failed$</status>
    <if_matched_group>exim_login_line</if_matched_group>
    <same_field>message</same_field>
    <description>Exim: the copy of a failed login for the reject log.</description>
    <group>exim_login_line,</group>
  </rule>

  <!-- Exim logs a login only with a mail. -->
  <rule id="207053" level="3">
    <if_sid>207050</if_sid>
    <regex type="pcre2">^[^=]* \x3c= </regex>
    <user type="pcre2">.</user>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Exim: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="207054" level="3">
    <if_sid>207050</if_sid>
    <regex type="pcre2"> rejected (?:RCPT|MAIL|VRFY|EXPN|after DATA|connection in)\b</regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Exim: mail of $(srcip) was refused.</description>
    <info type="text">Spam and mistyped recipients trigger this rule.</info>
    <group>spam,</group>
  </rule>

  <rule id="207055" level="5">
    <if_sid>207054</if_sid>
    <regex type="pcre2">(?i): relay not permitted\s*$</regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Exim: $(srcip) may not send mail through this server.</description>
    <info type="text">A mail program sends without a login.</info>
    <mitre><id>T1090</id></mitre>
    <group>access_denied,spam,pci_dss_11.4,</group>
  </rule>

  <rule id="207056" level="4">
    <if_sid>207050</if_sid>
    <regex type="pcre2">^[^=(]*(?:SMTP (?:call from .* dropped: |protocol |syntax error )|rejected [EH]{2}LO from )</regex>
    <throttle timeframe="3600" series="smtp">srcip</throttle>
    <description>Exim: $(srcip) broke the protocol.</description>
    <info type="text">A monitor or a broken mail program talks to the port.</info>
    <mitre><id>T1046</id></mitre>
    <group>recon,</group>
  </rule>
</group>

<group name="syslog,proftpd,">
  <rule id="207060" level="1" accuracy="0" noalert="1">
    <decoded_as>proftpd</decoded_as>
    <description>ProFTPD: all messages.</description>
  </rule>

  <rule id="207061" level="5">
    <if_sid>207060</if_sid>
    <field name="message" type="pcre2">^(?:USER|ANON) .*(?: \(Login failed\): |: no such user found )</field>
    <throttle timeframe="3600" series="login">srcip|dstuser</throttle>
    <description>ProFTPD: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a client keeps an old one.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- ProFTPD writes this line only with `SyslogLevel info`. -->
  <rule id="207062" level="3">
    <if_sid>207060</if_sid>
    <field name="message" type="pcre2">^(?:USER|ANON) .*: Login successful\.?$</field>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>ProFTPD: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="207063" level="6">
    <if_sid>207060</if_sid>
    <field name="message" type="pcre2">(?i)^SECURITY VIOLATION: root login</field>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>ProFTPD: $(srcip) tried to log in as root.</description>
    <info type="text">An administrator tries the wrong account.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207064" level="5">
    <if_sid>207060</if_sid>
    <field name="message" type="pcre2">^(?:Maximum login attempts \(|Connection from .* denied)</field>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>ProFTPD: a connection of $(srcip) was refused.</description>
    <info type="text">A user mistypes a password three times, or connects from a new network.</info>
    <mitre><id>T1110</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="syslog,gitea,">
  <rule id="207070" level="1" accuracy="0" noalert="1">
    <decoded_as>gitea</decoded_as>
    <description>Gitea: all messages.</description>
  </rule>

  <rule id="207071" level="5">
    <if_sid>207070</if_sid>
    <field name="login.kind" type="pcre2">.</field>
    <throttle timeframe="3600">srcip|dstuser</throttle>
    <description>Gitea: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a client keeps an old one.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <!-- Git always gets one 401 before it sends its password, so only the API counts. -->
  <rule id="207072" level="4">
    <if_sid>207070</if_sid>
    <id>^401$</id>
    <url>^/api/v1/</url>
    <throttle timeframe="3600">srcip</throttle>
    <description>Gitea: the API refused $(srcip) without valid credentials.</description>
    <info type="text">A script keeps a token that has expired.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207073" level="3">
    <if_sid>207070</if_sid>
    <id>^303$</id>
    <protocol>^POST$</protocol>
    <url type="pcre2">^/user/login(?:\?|$)</url>
    <throttle timeframe="3600">srcip</throttle>
    <description>Gitea: a user logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>
</group>

<group name="vault,">
  <rule id="207080" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="vault.entry" type="pcre2">.</field>
    <alias name="srcuser">auth.display_name</alias>
    <description>Vault: all messages.</description>
  </rule>

  <!-- For an unknown user, only the data of the response has an error. -->
  <rule id="207081" level="5">
    <if_sid>207080</if_sid>
    <field name="vault.entry" type="pcre2">^response$</field>
    <url type="pcre2">^auth/.*/login(?:/|$)</url>
    <regex type="pcre2">"error":"[^"]</regex>
    <throttle timeframe="3600">srcip|dstuser</throttle>
    <description>Vault: login of $(dstuser) failed from $(srcip).</description>
    <info type="text">A user mistypes a password, or a client keeps an old one.</info>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="207082" level="3">
    <if_sid>207080</if_sid>
    <field name="vault.entry" type="pcre2">^response$</field>
    <url type="pcre2">^auth/.*/login(?:/|$)</url>
    <field name="auth.client_token" type="pcre2">.</field>
    <alias name="dstuser">auth.metadata.username, auth.metadata.role_name, srcuser</alias>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Vault: $(dstuser) logged in from $(srcip).</description>
    <info type="text">Every ordinary login triggers this rule.</info>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <!-- The response repeats the request, and a removed audit device gets no response. -->
  <rule id="207083" level="1" noalert="1">
    <if_sid>207080</if_sid>
    <field name="vault.entry" type="pcre2">^request$</field>
    <url type="pcre2" negate="yes">^auth/.*/login(?:/|$)</url>
    <description>Vault: all requests other than logins.</description>
  </rule>

  <rule id="207084" level="6">
    <if_sid>207083</if_sid>
    <field name="error" type="pcre2">permission denied|invalid token|missing client token</field>
    <throttle timeframe="3600" series="vault">srcip?</throttle>
    <description>Vault: $(srcip) may not $(action) $(url).</description>
    <info type="text">A token has expired, or its policy lacks a path.</info>
    <mitre><id>T1555.006</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="207085" level="10" frequency="10" timeframe="120">
    <if_matched_sid>207084</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="vault">srcip?</throttle>
    <description>Vault: 10 requests of $(srcip) were denied within two minutes.</description>
    <info type="text">A service repeats its request with a token that has expired.</info>
    <mitre><id>T1555.006</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="207086" level="10">
    <if_sid>207083</if_sid>
    <action>delete</action>
    <url>^sys/audit/</url>
    <description>Vault: $(srcuser) asked to remove the audit device $(url).</description>
    <info type="text">An administrator replaces an audit device.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="207087" level="8">
    <if_sid>207083</if_sid>
    <action type="pcre2">^(?:create|update)$</action>
    <url type="pcre2">^sys/(?:seal$|generate-root|rekey|raw/)</url>
    <throttle timeframe="3600">url, srcip?</throttle>
    <description>Vault: $(srcuser) asked for $(url), which seals the vault or touches its keys.</description>
    <info type="text">The holders of the keys do planned maintenance.</info>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="207088" level="5">
    <if_sid>207083</if_sid>
    <action type="pcre2">^(?:create|update|delete)$</action>
    <url type="pcre2">^(?!.*/secret-id$)(?:sys/(?:polic(?:y|ies)|auth|audit|mounts)|auth/.*/(?:users|groups|roles?))/[^/]+(?:/[^/]+)?$</url>
    <throttle timeframe="3600">url, action, srcuser?</throttle>
    <description>Vault: $(srcuser) asked to change $(url).</description>
    <info type="text">An administrator or a deployment maintains policies, users and mounts.</info>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="207089" level="4">
    <if_sid>207083</if_sid>
    <field name="auth.policies" type="pcre2">"root"</field>
    <throttle timeframe="3600">srcip?</throttle>
    <description>Vault: $(srcip) used a root token.</description>
    <info type="text">An administrator sets up a new vault.</info>
    <mitre><id>T1078</id></mitre>
    <group>pci_dss_10.2.2,nist_800_53_AC.6,</group>
  </rule>
</group>

<group name="syslog,clamav,">
  <rule id="207100" level="1" accuracy="0" noalert="1">
    <decoded_as>clamav</decoded_as>
    <description>ClamAV: all messages.</description>
  </rule>

  <rule id="207101" level="8">
    <if_sid>207100</if_sid>
    <field name="signature" type="pcre2">.</field>
    <throttle timeframe="3600">file, signature</throttle>
    <description>ClamAV: $(signature) was found in $(file).</description>
    <info type="text">Somebody tests the scanner, or a mail filter scans spam.</info>
    <mitre><id>T1204.002</id></mitre>
    <group>virus,queue_low,pci_dss_5.1,nist_800_53_SI.3,</group>
  </rule>

  <rule id="207102" level="5">
    <if_sid>207100</if_sid>
    <regex type="pcre2">^(?:[\w :]{24} -> )?(?:--- Stopped at |(?:ERROR: |!)(?:Update failed|Database (?:update process failed|reload failed)|Can.t download |reload db failed))</regex>
    <throttle timeframe="3600" />
    <description>ClamAV: the scanner stopped, or cannot update its signatures.</description>
    <info type="text">The host restarts, or cannot reach its mirror.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>
</group>

<group name="syslog,crowdsec,">
  <rule id="207110" level="1" accuracy="0" noalert="1">
    <decoded_as>crowdsec</decoded_as>
    <description>CrowdSec: all messages.</description>
  </rule>

  <rule id="207111" level="5">
    <if_sid>207110</if_sid>
    <action>performed</action>
    <throttle timeframe="3600" series="crowdsec">srcip</throttle>
    <description>CrowdSec: $(srcip) matched the scenario $(scenario).</description>
    <info type="text">Bots trigger this rule on every public server.</info>
    <mitre><id>T1595</id></mitre>
    <group>recon,pci_dss_11.4,</group>
  </rule>

  <rule id="207112" level="6">
    <if_sid>207110</if_sid>
    <action type="pcre2" negate="yes">^(?:performed|DELETE)$</action>
    <throttle timeframe="3600" series="crowdsec">srcip</throttle>
    <description>CrowdSec: $(srcip) got a $(action) for $(scenario).</description>
    <info type="text">Bots trigger this rule on every public server, and so does a ban by hand.</info>
    <mitre><id>T1595</id></mitre>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="207114" level="3">
    <if_sid>207110</if_sid>
    <action>DELETE</action>
    <throttle timeframe="3600">srcip?</throttle>
    <description>CrowdSec: decisions were deleted.</description>
    <info type="text">An administrator lifts a ban.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>config_changed,</group>
  </rule>

  <rule id="207113" level="6">
    <if_sid>207110</if_sid>
    <regex type="pcre2">^[^(]* msg="(?i:crowdsec (?:service |engine )?shut)</regex>
    <throttle timeframe="3600" />
    <description>CrowdSec: the service stopped.</description>
    <info type="text">The host restarts, or the package is upgraded.</info>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>
</group>
