<!--
  Kerberos, RADIUS, LDAP, Exim, ProFTPD, Gitea, Vault, ClamAV and CrowdSec. This file sorts before the JSON decoder.
  8905-logins.xml explains the field `login.kind`.
-->
<!--
  Test lines: recorded from MIT Kerberos 1.20.1, OpenLDAP 2.5.13, Exim 4.96 and ProFTPD 1.3.8. Written for FreeRADIUS 3.2,
  Gitea 1.25, Vault 2.0, ClamAV 1.4 and CrowdSec 1.4.
-->

<!-- MIT Kerberos:  AS_REQ (8 etypes {...}) 203.0.113.9: PREAUTH_FAILED: ana@EXAMPLE.COM for krbtgt/..., reason -->
<decoder name="kerberos">
  <program_name type="pcre2">^(?:krb5kdc|kadmind)$</program_name>
</decoder>

<decoder name="kerberos">
  <prematch type="pcre2">^(?:krb5kdc|kadmind)\[\d+\]\(\w+\): </prematch>
</decoder>

<decoder name="our-kerberos-line">
  <parent>kerberos</parent>
  <regex type="pcre2">^(?:\S+: )?(AS_REQ|TGS_REQ) \([^}]*\}\) (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]): ([A-Z_ ]+): (?:authtime \d+, +(?:etypes \{[^}]*\},? )?)?(.*?) for ([^\s,]+)</regex>
  <order>action, srcip, status, dstuser, service</order>
</decoder>

<decoder name="our-kerberos-line">
  <parent>kerberos</parent>
  <regex type="pcre2">^(?:\S+: )?(Request|Unauthorized request): kadm5_(\w+), (.*?), (?:([^,]*), )?client=(\S+), service=\S+, addr=(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\s*$</regex>
  <order>status, action, dstuser, result, srcuser, srcip</order>
</decoder>

<decoder name="our-kerberos-line">
  <parent>kerberos</parent>
  <regex type="pcre2">^(?:\S+: )?(chpw) request from (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]) for ((\S+)): (.*\S)</regex>
  <order>action, srcip, srcuser, dstuser, result</order>
</decoder>

<!-- FreeRADIUS:  (3) Login incorrect (reason): [ana] (from client switch-1 port 0 cli 203.0.113.9) -->
<decoder name="freeradius">
  <program_name type="pcre2">^(?:radiusd|freeradius)$</program_name>
</decoder>

<!-- The header parser cuts the time off the lines of its own file. -->
<decoder name="freeradius">
  <prematch type="pcre2">^: (?:Auth|Error|ERROR|Info|Warning): </prematch>
</decoder>

<!-- A password may follow the name after a slash. -->
<decoder name="our-freeradius-line">
  <parent>freeradius</parent>
  <regex type="pcre2">^(?:[\w :]{0,26}: Auth: )?(?:\(\d+\) +)?(Login OK|Login incorrect|Invalid user)(?>.*?: \[)((?:host/)?[^/\]]*)</regex>
  <order>status, dstuser</order>
</decoder>

<!-- The station is an address, a MAC address or a phone number. EAP logs its inner and its outer login. -->
<decoder name="our-freeradius-line">
  <parent>freeradius</parent>
  <regex type="pcre2">^.*\] \(from client (\S+) port \d+(?: cli ([^\s)]+))?(?: via ([^)]+))?\)</regex>
  <order>client, station, tunnel</order>
</decoder>

<decoder name="our-freeradius-line">
  <parent>freeradius</parent>
  <regex type="pcre2">^[^\[]*?(?:from unknown client|Received (?:\S+ )?packet from(?: client)?) (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]) </regex>
  <order>srcip</order>
</decoder>

<!--
  OpenLDAP with `loglevel stats` writes address, name and result in three lines with one `conn=`. The accumulator keeps
  only the first name of a connection. It stays in `data`, so that a later bind does not get it as its user.
-->
<decoder name="slapd">
  <program_name type="pcre2">^slapd$</program_name>
  <accumulate />
</decoder>

<decoder name="our-slapd-line">
  <parent>slapd</parent>
  <regex type="pcre2">^conn=(\d+) fd=\d+ ACCEPT from IP=\[?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]?:(\d+) </regex>
  <order>id, srcip, srcport</order>
</decoder>

<decoder name="our-slapd-line">
  <parent>slapd</parent>
  <regex type="pcre2">^conn=(\d+) op=\d+ BIND dn="\w+=([^,"]+)</regex>
  <order>id, data</order>
</decoder>

<decoder name="our-slapd-line">
  <parent>slapd</parent>
  <regex type="pcre2">^conn=(\d+) op=(\d+) (?:SEARCH )?RESULT (?:tag=(\d+)|oid=\S*) err=(\d+)</regex>
  <order>id, operation, tag, status</order>
</decoder>

<!-- Exim:  2026-11-25 10:00:00 plain_server authenticator failed for (pc) [203.0.113.9]: 535 ... (set_id=ana) -->
<decoder name="exim">
  <program_name type="pcre2">^exim4?$</program_name>
</decoder>

<decoder name="exim">
  <prematch type="pcre2">^\d{4}-\d\d-\d\d [\d:.]{8,12} (?:[+-]\d{4} )?(?:\[\d+\] )?(?:\w{6}-\w{6,11}-\w{2,4} |H=|\S+ authenticator failed for |SMTP (?:call|protocol|syntax|connection) |TLS error on |rejected [EH]{2}LO )</prematch>
</decoder>

<!--
  The client chooses its sender and the name in parentheses, which may be an address in brackets.
  A quoted command stands on both sides of the host, so a line with two hosts gives no address.
-->
<decoder name="our-exim-line">
  <parent>exim</parent>
  <regex type="pcre2">^(?:[\d-]{10} [\d:.]+ (?:[+-]\d{4} )?)?(?:\[\d+\] )?(?:\w{6}-\w+-\w+ )?(?:(?:\x3c= (?:"(?:[^"\\]|\\.)*+"|[^\s"])++ )?H=|\S+ authenticator failed for |(?:SMTP (?:call|connection)|TLS error on connection|rejected [EH]{2}LO) from |SMTP (?:protocol|syntax) (?>.*? H=)(?!.* H=))(?:[\w.-]+ )?(?:\(\S*\) )?\[(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\](?::\d+)?(?:(?: [A-Z]+=\S+)*? A=[\w-]+:([^\s:]+))?</regex>
  <order>srcip, dstuser</order>
</decoder>

<decoder name="our-exim-line">
  <parent>exim</parent>
  <regex type="pcre2">^((?:[\d-]{10} [\d:.]+ (?:[+-]\d{4} )?)?(?:\[\d+\] )?\S+ (authenticator failed) for (?:(?>.*? \(set_id=)(.*)\)|.*))</regex>
  <order>message, status, dstuser</order>
</decoder>

<!-- ProFTPD:  ftp.example.org (name[203.0.113.9]) - USER ana (Login failed): Incorrect password -->
<decoder name="proftpd">
  <program_name type="pcre2">^proftpd$</program_name>
</decoder>

<decoder name="our-proftpd-line">
  <parent>proftpd</parent>
  <regex type="pcre2">^(?:\S+ )?\([^\s\[]*\[(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]\)(?::| -) (.*\S)</regex>
  <order>srcip, message</order>
</decoder>

<decoder name="our-proftpd-line">
  <parent>proftpd</parent>
  <regex type="pcre2">^[^)]*\)(?::| -) (?:USER|ANON) (.*?)(?: \(Login failed\): |: no such user found |: Login successful)</regex>
  <order>dstuser</order>
</decoder>

<!-- Gitea and Forgejo:  2026/11/25 10:00:00 auth.go:222:SignInPost() [W] Failed authentication attempt for ana from ... -->
<decoder name="gitea">
  <prematch type="pcre2">^\d{4}/\d\d/\d\d [\d:]{8} \S+ \[[IWE]\] </prematch>
</decoder>

<decoder name="gitea">
  <program_name type="pcre2">^(?:gitea|forgejo)$</program_name>
</decoder>

<decoder name="our-gitea-line">
  <parent>gitea</parent>
  <regex type="pcre2">^[^\[]*\[I\] router: completed (\S+) (\S+) for \[?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]?:\d+, (\d{3}) </regex>
  <order>protocol, url, srcip, id</order>
</decoder>

<decoder name="our-gitea-line">
  <parent>gitea</parent>
  <regex type="pcre2">^[^\[]*\[[IWE]\] (?|(Failed authentication attempt)(?: for (.*?))? from |(UserSignIn|Failed to verify user): user[^\[]*\[uid: \d+, name: ([^,\]]*))</regex>
  <order>login.kind, dstuser</order>
</decoder>

<!-- The client's name stands before and after the address, so a line with two addresses gives none. -->
<decoder name="our-gitea-line">
  <parent>gitea</parent>
  <regex type="pcre2">^[^\[]*\[[IWE]\] Failed authentication attempt(?>.*? from )(?!.* from )(?|\[([0-9a-fA-F:]+)\]|(?:::ffff:)?(\d+\.[\d.]+))</regex>
  <order>srcip</order>
</decoder>

<!-- The audit log of Vault and OpenBao. Its events keep the decoder name `json`. -->
<decoder name="vault">
  <prematch type="pcre2">^\{"(?:(?:auth":\{|request":\{|error":").*"remote_address":"|time":"[^"]*","type":"re(?:quest|sponse)")</prematch>
</decoder>

<decoder name="vault">
  <program_name type="pcre2">^(?:vault|bao)$</program_name>
  <prematch type="pcre2">^\{.*"remote_address":"</prematch>
</decoder>

<!--
  A client can fill all fields of an event with the keys of its request. These patterns therefore run before the
  plugin. The client cannot forge their values, because Vault hashes its texts.
-->
<decoder name="json">
  <parent>vault</parent>
  <use_own_name>true</use_own_name>
  <prematch type="pcre2">^\{</prematch>
  <regex type="pcre2">"type":"(request|response)"</regex>
  <order>vault.entry</order>
</decoder>

<decoder name="json">
  <parent>vault</parent>
  <regex type="pcre2">^(?=.*?"operation":"([a-z-]+)")(?=.*?"path":"(?!hmac-)(auth/[^"]*?/login/([^"/]+)|[^"]*)")(?:.*?"remote_address":"(?:::ffff:)?([0-9a-fA-F.:]+)")?</regex>
  <order>action, url, dstuser, srcip</order>
</decoder>

<decoder name="json">
  <parent>vault</parent>
  <plugin_decoder>JSON_Decoder</plugin_decoder>
</decoder>

<!-- ClamAV:  Wed Nov 25 10:00:00 2026 -> /srv/file: Name.Of.Signature(hash:size) FOUND -->
<decoder name="clamav">
  <program_name type="pcre2">^(?:clamd|clamonacc|clamd?scan|freshclam)$</program_name>
</decoder>

<decoder name="clamav">
  <prematch type="pcre2">^(?:\w{3} \w{3} [ \d]\d [\d:]{8} \d{4} -> |/.*: \S+ FOUND\s*$)</prematch>
</decoder>

<decoder name="our-clamav-find">
  <parent>clamav</parent>
  <regex type="pcre2">^(?:[\w :]{24} -> )?(.*): ([^\s(]+)\S* FOUND\s*$</regex>
  <order>file, signature</order>
</decoder>

<!-- CrowdSec:  time="..." level=info msg="(machine/crowdsec) crowdsecurity/ssh-bf by ip 203.0.113.9 : 4h ban on Ip ..." -->
<decoder name="crowdsec">
  <prematch type="pcre2">^time="[^"]*" level=\w+ msg="(?:(?:Ip|Range) \S+ performed '|\([^)]*\) [^"]* on (?:[Ii]p|[Rr]ange) |(?i:crowdsec) |[^"]*"DELETE /v1/decisions)</prematch>
</decoder>

<decoder name="crowdsec">
  <program_name type="pcre2">^crowdsec$</program_name>
</decoder>

<decoder name="our-crowdsec-line">
  <parent>crowdsec</parent>
  <regex type="pcre2">^[^(]* msg="(?:Ip|Range) (?:::ffff:)?([0-9a-fA-F.:]+)\S* (performed) '([^']*)'</regex>
  <order>srcip, action, scenario</order>
</decoder>

<decoder name="our-crowdsec-line">
  <parent>crowdsec</parent>
  <regex type="pcre2">^[^(]* msg="\([^)]*\) ([^"]*?) by [^"]* : \S+ (\w+) on (?:[Ii]p|[Rr]ange) (?:::ffff:)?([0-9a-fA-F.:]+)</regex>
  <order>scenario, action, srcip</order>
</decoder>

<!-- The log of its API shows that a ban was lifted. -->
<decoder name="our-crowdsec-line">
  <parent>crowdsec</parent>
  <regex type="pcre2">^[^(]* msg="[^"]*"(DELETE) /v1/decisions(?:\S*?\bip=(?:::ffff:)?(\d+\.[\d.]+))?\S* HTTP/\S+ 200 </regex>
  <order>action, srcip</order>
</decoder>
