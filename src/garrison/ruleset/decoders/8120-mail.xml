<!--
  Mail servers:
    postfix/smtpd[9]: warning: unknown[203.0.113.9]: SASL LOGIN authentication failed: UGFzc3dvcmQ6
    postfix/smtpd[9]: NOQUEUE: reject: RCPT from unknown[203.0.113.9]: 454 4.7.1 <a@example.org>: Relay access denied; ...
    dovecot: imap-login: Disconnected (auth failed, 3 attempts in 12 secs): user=<ana>, method=PLAIN, rip=203.0.113.9, lip=...
  Clients choose their host and user names, so the patterns read the address in the first brackets.
-->
<!-- Test lines: recorded from Postfix 3.10.13 and Dovecot 2.4.1. -->

<decoder name="postfix">
  <program_name type="pcre2">^postfix(?:-[\w-]+)?(?:/|$)</program_name>
</decoder>

<decoder name="our-postfix-sasl">
  <parent>postfix</parent>
  <prematch type="pcre2">^warning: [^\s\[]*\[[0-9a-fA-F.:]+\](?::\d+)?: SASL </prematch>
  <regex type="pcre2">^warning: [^\s\[]*\[(?:::ffff:)?([0-9a-fA-F.:]+)\](?::\d+)?: SASL (\S+) authentication failed(?:.*?, sasl_username=(\S+))?</regex>
  <order>srcip, method, dstuser</order>
</decoder>

<!-- The line quotes the mail, so a line with two clients gives no address. -->
<decoder name="our-postfix-content">
  <parent>postfix</parent>
  <prematch type="pcre2">^\w+: reject: (?:header|body) </prematch>
  <regex type="pcre2">^(?>.*? from [^\s\[]*\[(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]; from=)(?!.*\]; from=)</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-postfix-reject">
  <parent>postfix</parent>
  <prematch type="pcre2">^\S+: (?:reject|milter-reject|reject_warning): </prematch>
  <regex type="pcre2">^\S+: [a-z_-]+: \S+(?: command)? from [^\s\[]*\[(?:::ffff:)?([0-9a-fA-F.:]+)\](?::\d+)?: (\d{3}) </regex>
  <order>srcip, id</order>
</decoder>

<decoder name="our-postfix-login">
  <parent>postfix</parent>
  <prematch type="pcre2">^\w+: client=</prematch>
  <regex type="pcre2">^\w+: client=[^\s\[]*\[(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\](?::\d+)?(?:, sasl_method=([\w-]+), sasl_username=([^\s,]+))?</regex>
  <order>srcip, method, dstuser</order>
</decoder>

<decoder name="our-postfix-address">
  <parent>postfix</parent>
  <prematch type="pcre2">^warning: hostname |^[A-Z ]+ \[</prematch>
  <regex type="pcre2">^(?:warning: hostname \S+ does not resolve to address |[A-Z ]+ \[)(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-postfix-client">
  <parent>postfix</parent>
  <prematch type="pcre2">^[^\[]{0,128} (?:from|for) [^\s\[]*\[</prematch>
  <regex type="pcre2">^[^\[]*\[(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]</regex>
  <order>srcip</order>
</decoder>

<decoder name="dovecot">
  <program_name type="pcre2">^dovecot$|^(?:imap|pop3|managesieve|submission)-login$</program_name>
</decoder>

<!-- Dovecot's own log file has no host and no program. -->
<decoder name="dovecot">
  <prematch type="pcre2">^auth(?:-worker)?\([^)]*\)\S*: (?:request \[\d+\]: )?(?:Info|Error): </prematch>
</decoder>

<decoder name="dovecot">
  <program_name type="pcre2">^auth(?:-worker)?(?:\(\w+\))?$</program_name>
  <prematch type="pcre2">^(?:Info|Error): </prematch>
</decoder>

<decoder name="dovecot">
  <prematch type="pcre2">^(?:imap|pop3|managesieve|submission|lmtp|lda)\([^)]*\)\S*: (?:Info|Warning|Error|Fatal|Panic): </prematch>
</decoder>

<decoder name="dovecot">
  <program_name type="pcre2">^(?:master|config|auth)$</program_name>
  <prematch type="pcre2">^(?:Fatal|Panic): </prematch>
</decoder>

<decoder name="our-dovecot-auth">
  <parent>dovecot</parent>
  <prematch type="pcre2">^auth(?:-worker)?[(:]|^(?:Info|Error): (?:conn unix:|[\w-]+\()</prematch>
  <regex type="pcre2">\(([^\s,()]{1,256}),(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])[,)]</regex>
  <order>dstuser, srcip</order>
</decoder>

<decoder name="our-dovecot-auth">
  <parent>dovecot</parent>
  <regex type="pcre2">^(auth)</regex>
  <order>login.kind</order>
</decoder>

<decoder name="our-dovecot-session">
  <parent>dovecot</parent>
  <prematch type="pcre2">^(?:imap|pop3|managesieve|submission|lmtp|lda)\(\D</prematch>
  <regex type="pcre2">^\w+\(([^)]+)\)</regex>
  <order>dstuser</order>
</decoder>

<!-- A user name may contain ", rip=", so the last address counts. -->
<decoder name="our-dovecot-login">
  <parent>dovecot</parent>
  <regex type="pcre2">[ :(]user=\x3c([^\x3e]{0,256})>, </regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-dovecot-login">
  <parent>dovecot</parent>
  <regex type="pcre2">^.*[,:] rip=(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])(?:,|\s*$)</regex>
  <order>srcip</order>
</decoder>
