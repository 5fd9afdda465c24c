<!--
  PAM, in any program:
    pam_unix(sshd:auth): authentication failure; logname= uid=0 euid=0 tty=ssh ruser= rhost=203.0.113.9  user=root
    pam_unix(sudo:session): session opened for user root by ana(uid=1000)
  and in the old form, where the module is part of the program's name:
    sshd(pam_unix)[411]: authentication failure; ...
  This file sorts first, so that it also decodes the PAM lines of programs that have their own decoder.
-->
<!-- Test lines: recorded from Linux-PAM 1.7.0. -->

<decoder name="pam">
  <program_name type="pcre2">\(pam_[a-z0-9_]+\)$</program_name>
</decoder>

<decoder name="pam">
  <program_name type="pcre2">.</program_name>
  <prematch type="pcre2">^pam_[a-z0-9_]+\([^)]*\): |^PAM \d+ more authentication failures?; |^PAM service\(|^(?:\(pam_\w+\) )?authentication failure; logname=</prematch>
</decoder>

<decoder name="pam">
  <program_name type="pcre2">^unix_chkpwd$</program_name>
  <prematch type="pcre2">^(?:password check failed |check pass; user |could not obtain user info |inappropriate use of |user mismatch )</prematch>
</decoder>

<!-- Each field has its own pattern, because most fields are empty in most lines. -->
<!-- The client may choose the users before and after the host, so a line with two hosts gives no address. -->
<decoder name="our-pam-failure">
  <parent>pam</parent>
  <prematch type="pcre2">authentication failures?; (?:logname|user|uid)=</prematch>
  <regex type="pcre2">^(?>.*? rhost=)(?!.* rhost=)(?:::ffff:)?(\S+)</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-pam-failure">
  <parent>pam</parent>
  <regex type="pcre2">\bruser=(\S+)</regex>
  <order>srcuser</order>
</decoder>

<decoder name="our-pam-failure">
  <parent>pam</parent>
  <regex type="pcre2">\btty=(\S+)</regex>
  <order>tty</order>
</decoder>

<decoder name="our-pam-failure">
  <parent>pam</parent>
  <regex type="pcre2">\buser=(\S+)\s*$</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-failure">
  <parent>pam</parent>
  <regex type="pcre2">^(pam_\w+)</regex>
  <order>login.kind</order>
</decoder>

<!-- These services pass the name of the login as the remote user. -->
<decoder name="our-pam-failure">
  <parent>pam</parent>
  <regex type="pcre2"> tty=(?:dovecot|ftp|/dev/ftpd\d+) ruser=(\S+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-user">
  <parent>pam</parent>
  <prematch type="pcre2">^(?:pam_unix\([^)]*\): )?(?:user [\["]|expired password for user |check pass; user \(|could not obtain user info |account \S+ has password changed |password not changed for )</prematch>
  <regex type="pcre2">^(?:pam_unix\([^)]*\): )?(?|user \[(.*)\] has |user "(.*)" |(?:expired password for user|account|password not changed for) (\S+)|[^(]*\((.*)\))</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-helper">
  <parent>pam</parent>
  <prematch type="pcre2">^(?:inappropriate use of |user mismatch )</prematch>
  <regex type="pcre2">(?:UID|source)=(\d+)</regex>
  <order>uid</order>
</decoder>

<decoder name="our-pam-session">
  <parent>pam</parent>
  <prematch type="pcre2">session (?:opened|closed) for user </prematch>
  <regex type="pcre2">session (?:opened|closed) for user ([^\s(]+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-session">
  <parent>pam</parent>
  <regex type="pcre2"> by ([^\s(]*)\(uid=(\d+)\)</regex>
  <order>srcuser, uid</order>
</decoder>

<decoder name="our-pam-password">
  <parent>pam</parent>
  <prematch type="pcre2">password changed for </prematch>
  <regex type="pcre2">password changed for (\S+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-account">
  <parent>pam</parent>
  <prematch type="pcre2">account (?:\S+ )?has (?:expired|password expired)|bad username \[|could not identify user</prematch>
  <regex type="pcre2">^(?:pam_\w+\([^)]*\): )?(?|account (\S+) has|bad username \[([^\]]*)\]|could not identify user \(from getpwnam\(([^\s)]+)\))</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-locked">
  <parent>pam</parent>
  <prematch type="pcre2">Consecutive login failures for user </prematch>
  <regex type="pcre2">Consecutive login failures for user (\S+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-denied">
  <parent>pam</parent>
  <prematch type="pcre2">^\S+ [Aa]ccess denied for user |^pam_listfile\S+ Refused user |^Invalid verification code for </prematch>
  <regex type="pcre2">^(?:\S+ [Aa]ccess denied for user `?|\S+ Refused user |Invalid verification code for )([^\s':]+)(?:' from `(?:::ffff:)?(\d+\.[\d.]+|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]+)'\s*$)?</regex>
  <order>dstuser, srcip</order>
</decoder>

<decoder name="our-pam-no-password">
  <parent>pam</parent>
  <prematch type="pcre2">auth could not identify password for </prematch>
  <regex type="pcre2"> for \[([^\]]*)\]</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pam-check">
  <parent>pam</parent>
  <prematch type="pcre2">^password check failed </prematch>
  <regex type="pcre2">\((.*)\)</regex>
  <order>dstuser</order>
</decoder>
