<!--
  The OpenSSH server: sshd, sshd-session (since 9.8) and sshd-auth (since 10.0).

  The client chooses the user name. It may contain blanks and " from 192.0.2.1 port 22", so the patterns
  below take the name greedily and anchor the address at the end of the line, where only sshd writes.
-->
<!-- Test lines: recorded from OpenSSH 10.0p2. -->

<decoder name="sshd">
  <program_name type="pcre2">^(?:/usr/sbin/)?sshd(?:-session|-auth)?$</program_name>
</decoder>

<!-- In a container, `sshd -e` writes no header. -->
<decoder name="sshd">
  <prematch type="pcre2">^(?:(?:Accepted|Failed) (?:password|publickey|keyboard-interactive/pam) for|Invalid user) .* from \S+ port \d</prematch>
</decoder>

<!-- The id of a certificate is free text. The user exists here, so the first address is the right one. -->
<decoder name="our-sshd-certificate">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:Accepted|Failed|Partial) \S+ for \S+ from \S+ port \d+ ssh2: \S+-CERT </prematch>
  <regex type="pcre2">^\w+ (\S+) for (\S+) from (?:::ffff:)?(\S+) port (\d+)</regex>
  <order>method, dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-accepted">
  <parent>sshd</parent>
  <prematch type="pcre2">^Accepted </prematch>
  <regex type="pcre2">^Accepted (\S+) for (.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2(?:: .*)?)?\s*$</regex>
  <order>method, dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-failed-unknown">
  <parent>sshd</parent>
  <prematch type="pcre2">^Failed \S+ for (?:invalid|illegal) user </prematch>
  <regex type="pcre2">^Failed (\S+) for (?:invalid|illegal) user (.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2(?:: \S+ \S+)?)?\s*$</regex>
  <order>method, srcuser, srcip, srcport</order>
</decoder>

<!-- The client chooses the text before and after the address, so a line with two addresses gives none. -->
<decoder name="our-sshd-failed-unknown">
  <parent>sshd</parent>
  <regex type="pcre2">^(?!(?>.*? from ).* from )Failed (publickey) for invalid user (.*) from (?:::ffff:)?(\S+) port (\d+) ssh2: \S+-CERT </regex>
  <order>method, srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-failed">
  <parent>sshd</parent>
  <prematch type="pcre2">^Failed \S+ for </prematch>
  <regex type="pcre2">^Failed (\S+) for (.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2(?:: \S+ \S+)?)?\s*$</regex>
  <order>method, dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-unknown-user">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:Invalid|Illegal) user </prematch>
  <regex type="pcre2">^(?:Invalid|Illegal) user (.*) from (?:::ffff:)?(\S+)(?: port (\d+))?\s*$</regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-unknown-request">
  <parent>sshd</parent>
  <prematch type="pcre2">^input_userauth_request: invalid user </prematch>
  <regex type="pcre2">^input_userauth_request: invalid user (.*?)(?: \[preauth\])?\s*$</regex>
  <order>srcuser</order>
</decoder>

<!-- syslog joins equal lines: message repeated 5 times: [ Failed password for root from 203.0.113.9 port 22 ssh2] -->
<decoder name="our-sshd-repeated-unknown">
  <parent>sshd</parent>
  <prematch type="pcre2">^message repeated \d+ times: \[ Failed \S+ for invalid user </prematch>
  <regex type="pcre2">^message repeated (\d+) times: \[ Failed (\S+) for invalid user (.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2)?\]\s*$</regex>
  <order>repeated, method, srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-repeated">
  <parent>sshd</parent>
  <prematch type="pcre2">^message repeated \d+ times: \[ Failed \S+ for </prematch>
  <regex type="pcre2">^message repeated (\d+) times: \[ Failed (\S+) for (.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2)?\]\s*$</regex>
  <order>repeated, method, dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-reverse">
  <parent>sshd</parent>
  <prematch type="pcre2">^reverse mapping checking getaddrinfo for </prematch>
  <regex type="pcre2">^reverse mapping checking getaddrinfo for (\S+) \[([^\]]+)\] failed</regex>
  <order>srchost, srcip</order>
</decoder>

<decoder name="our-sshd-reverse-other">
  <parent>sshd</parent>
  <prematch type="pcre2">^Address \S+ maps to </prematch>
  <regex type="pcre2">^Address (\S+) maps to (\S+), but this does not map back</regex>
  <order>srcip, srchost</order>
</decoder>

<decoder name="our-sshd-too-many-user">
  <parent>sshd</parent>
  <prematch type="pcre2">^error: maximum authentication attempts exceeded for </prematch>
  <regex type="pcre2">^error: maximum authentication attempts exceeded for (?:invalid user )?(.*) from (?:::ffff:)?(\S+) port (\d+)(?: ssh2)?(?: \[preauth\])?\s*$</regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<!-- The client chooses names before and after the address, so a line with two addresses gets none. -->
<decoder name="our-sshd-renamed">
  <parent>sshd</parent>
  <prematch type="pcre2">^Disconnecting .*: Change of username </prematch>
  <regex type="pcre2">^Disconnecting \w+ user (\S*) (\S+) port (\d+): (?!.* port \d)</regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-too-many-peer">
  <parent>sshd</parent>
  <prematch type="pcre2">^Disconnecting (?:authenticating|invalid) user </prematch>
  <regex type="pcre2">^Disconnecting (?:authenticating|invalid) user (.*) (\S+) port (\d+): </regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-too-many">
  <parent>sshd</parent>
  <prematch type="pcre2">^Disconnecting(?: \S+ port \d+)?: Too many authentication failures for </prematch>
  <regex type="pcre2">Too many authentication failures for (.*?)(?: \[preauth\])?\s*$</regex>
  <order>srcuser</order>
</decoder>

<!-- Received disconnect from 203.0.113.9: 11: Bye Bye [preauth], and from 203.0.113.9 port 4000:11: Bye Bye -->
<decoder name="our-sshd-disconnect-port">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:error: )?Received disconnect from \S+ port \d+:</prematch>
  <regex type="pcre2">^(?:error: )?Received disconnect from (?:::ffff:)?(\S+) port (\d+):\d+: (.*?)(?: \[preauth\])?\s*$</regex>
  <order>srcip, srcport, reason</order>
</decoder>

<decoder name="our-sshd-disconnect">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:error: )?Received disconnect from </prematch>
  <regex type="pcre2">^(?:error: )?Received disconnect from (?:::ffff:)?(\S+): \d+: (.*?)(?: \[preauth\])?\s*$</regex>
  <order>srcip, reason</order>
</decoder>

<decoder name="our-sshd-closed-user">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:Connection (?:closed|reset) by|Disconnected from|Timeout, client not responding from) (?:authenticating |invalid |illegal )?user </prematch>
  <regex type="pcre2">^(?:Connection (?:closed|reset) by|Disconnected from|Timeout, client not responding from) (?:authenticating |invalid |illegal )?user (.*) (\S+) port (\d+)(?: \[preauth\])?\s*$</regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-closed">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:Connection (?:closed|reset) by|Disconnected from|Timeout, client not responding from) </prematch>
  <regex type="pcre2">^(?:Connection (?:closed|reset) by|Disconnected from|Timeout, client not responding from) (\S+)(?: port (\d+))?</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-sshd-broken">
  <parent>sshd</parent>
  <prematch type="pcre2">^ssh_dispatch_run_fatal: Connection from (?:\w+ )?user </prematch>
  <regex type="pcre2">^\S+ Connection from (?:\w+ )?user (.*) (\S+) port (\d+): </regex>
  <order>srcuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-no-ident">
  <parent>sshd</parent>
  <prematch type="pcre2">^Did not receive identification string from |^Bad protocol version identification |^(?:error: )?kex_exchange_identification: |^banner exchange: |^ssh_dispatch_run_fatal: |^(?:fatal: )?Unable to negotiate with </prematch>
  <regex type="pcre2">^(?:Bad protocol version identification '.*'|[^'"]*?) (?:from|with|by) (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])(?: port (\d+))?(?:[:\s]|$)</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-sshd-not-allowed">
  <parent>sshd</parent>
  <prematch type="pcre2">^User .+ from \S+ not allowed because </prematch>
  <regex type="pcre2">^User (.+) from (?:::ffff:)?(\S+) not allowed because </regex>
  <order>srcuser, srcip</order>
</decoder>

<decoder name="our-sshd-root-refused">
  <parent>sshd</parent>
  <prematch type="pcre2">^ROOT LOGIN REFUSED FROM </prematch>
  <regex type="pcre2">^ROOT LOGIN REFUSED FROM (?:::ffff:)?(\S+)(?: port (\d+))?(?: \[preauth\])?\s*$</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-sshd-refused">
  <parent>sshd</parent>
  <prematch type="pcre2">^refused connect from </prematch>
  <regex type="pcre2">^refused connect from \S+ \((?:::ffff:)?([^)]+)\)|^refused connect from (?:::ffff:)?(\S+)</regex>
  <order>srcip, srcip</order>
</decoder>

<decoder name="our-sshd-keyboard">
  <parent>sshd</parent>
  <prematch type="pcre2">^error: PAM: </prematch>
  <regex type="pcre2">^error: PAM: [^:]{1,80}? for (?:illegal user )?(.*) from (?:::ffff:)?(\S+)(?: via \S+)?\s*$</regex>
  <order>dstuser, srcip</order>
</decoder>

<decoder name="our-sshd-dropped">
  <parent>sshd</parent>
  <prematch type="pcre2">^drop connection #</prematch>
  <regex type="pcre2">^drop connection #\d+ from \[([0-9a-fA-F.:]*[0-9a-fA-F])\]:(\d+) on \S+ (.*\S)</regex>
  <order>srcip, srcport, reason</order>
</decoder>

<decoder name="our-sshd-penalty">
  <parent>sshd</parent>
  <prematch type="pcre2">^srclimit_penalise: |^ipv[46]: new </prematch>
  <regex type="pcre2">^(?:srclimit_penalise: )?(?:ipv[46]: new )?([0-9a-fA-F.:]*[0-9a-fA-F])/\d</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-sshd-peer">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:fatal: )?Timeout before authentication for |^Connection from |^Closing connection to |^Received request from |^Disconnecting \S+ port </prematch>
  <regex type="pcre2">^(?:Connection from|Closing connection to|Received request from|Disconnecting|(?:fatal: )?Timeout before authentication for(?: connection from)?) ([0-9a-fA-F.:]*[0-9a-fA-F])(?: port (\d+))?</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-sshd-account">
  <parent>sshd</parent>
  <prematch type="pcre2">^fatal: Access denied for user </prematch>
  <regex type="pcre2">^fatal: Access denied for user (\S+) by PAM</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-sshd-crashed">
  <parent>sshd</parent>
  <prematch type="pcre2">^error: session process </prematch>
  <regex type="pcre2">^error: session process \d+ for connection from (?:::ffff:)?(\S+) to </regex>
  <order>srcip</order>
</decoder>

<decoder name="our-sshd-step">
  <parent>sshd</parent>
  <prematch type="pcre2">^(?:Partial |Postponed |Starting session: |Close session: |administratively prohibited )</prematch>
  <regex type="pcre2">^.*? (?:for(?: invalid user)?|user) (.*) from (?:::ffff:)?(\S+) port (\d+)(?: id \d+| ssh2(?:: \S+ \S+)?)?(?: \[preauth\])?\s*$</regex>
  <order>dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-sshd-read-error">
  <parent>sshd</parent>
  <prematch type="pcre2">^Read error from remote host </prematch>
  <regex type="pcre2">^Read error from remote host (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]) port (\d+)</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-sshd-unusable">
  <parent>sshd</parent>
  <prematch type="pcre2">^User \S+ not allowed because </prematch>
  <regex type="pcre2">^User (\S+)</regex>
  <order>srcuser</order>
</decoder>

<decoder name="our-sshd-source">
  <parent>sshd</parent>
  <prematch type="pcre2">^\S+ Authentication tried for </prematch>
  <regex type="pcre2">^\S+ Authentication tried for (\S+) [^(]*\((?:host=\S+ ip=)?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>dstuser, srcip</order>
</decoder>
