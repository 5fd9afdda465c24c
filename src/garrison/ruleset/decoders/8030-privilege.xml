<!--
  sudo:  ana : TTY=pts/0 ; PWD=/home/ana ; USER=root ; COMMAND=/usr/bin/id
         ana : 3 incorrect password attempts ; TTY=pts/0 ; PWD=/home/ana ; USER=root ; COMMAND=/usr/bin/id
         ana : user NOT in sudoers ; TTY=pts/0 ; PWD=/home/ana ; USER=root ; COMMAND=/usr/bin/id
  su:    (to root) ana on pts/0             FAILED SU (to root) ana on pts/0        (util-linux)
         Successful su for root by ana      FAILED su for root by ana               (shadow)
         + /dev/pts/0 ana:root              - /dev/pts/0 ana:root                   (shadow, older)
-->
<!-- Test lines: recorded from sudo 1.9.16p2, OpenDoas 6.8.2 and sudo-rs 0.2.5. Written for polkit 126. -->

<decoder name="sudo">
  <program_name type="pcre2">^sudo(?:-rs)?$</program_name>
</decoder>

<!-- The option `logfile` writes no program name. -->
<decoder name="sudo">
  <program_name type="pcre2">^$</program_name>
  <prematch type="pcre2">^\S+ : (?:[^;]* ; ){0,4}?PWD=</prematch>
</decoder>

<!-- A reason for a refusal follows the user. TTY= is missing without a terminal; sudo-rs then writes two blanks. -->
<decoder name="our-sudo-command">
  <parent>sudo</parent>
  <prematch type="pcre2">^\s*\S+ : (?:[^;]* ; ){0,4}? ?PWD=</prematch>
  <regex type="pcre2">^\s*(\S+) : (?:[^;=]* ; )? ?(?:HOST=\S+ ; )?(?:TTY=(\S+) ; +)?(?:CHROOT=\S+ ; )?PWD=(.*?)(?: ; USER=(\S+)(?: ;(?: (?:.*? ; )??COMMAND=(.*?))?)?| ;)?\s*$</regex>
  <order>srcuser, tty, pwd, dstuser, command</order>
  <fts>name, srcuser, dstuser, location</fts>
  <ftscomment>A user ran something as another user through sudo for the first time.</ftscomment>
</decoder>

<!-- With `log_format=json`. The record ends with the whole environment, so syslog may cut it; a pattern still reads it. -->
<decoder name="our-sudo-json">
  <parent>sudo</parent>
  <prematch type="pcre2">^@cee:</prematch>
  <regex type="pcre2">^(?>.*?"submituser":)"((?:[^"\\]++|\\.)*+)","command":"((?:[^"\\]++|\\.)*+)","runuser":"((?:[^"\\]++|\\.)*+)"</regex>
  <order>srcuser, command, dstuser</order>
  <fts>name, srcuser, dstuser, location</fts>
</decoder>

<decoder name="su">
  <program_name type="pcre2">^su(?:-rs)?$</program_name>
</decoder>

<decoder name="our-su-linux">
  <parent>su</parent>
  <prematch type="pcre2">\(to \S+\) </prematch>
  <regex type="pcre2">\(to (\S+)\) (\S+) on (\S+)</regex>
  <order>dstuser, srcuser, tty</order>
</decoder>

<decoder name="our-su-shadow">
  <parent>su</parent>
  <prematch type="pcre2">^(?:Successful|FAILED) su for </prematch>
  <regex type="pcre2">^(?:Successful|FAILED) su for (\S+) by (\S+)</regex>
  <order>dstuser, srcuser</order>
</decoder>

<decoder name="our-su-old">
  <parent>su</parent>
  <prematch type="pcre2">^[+-] \S+ \S+[:-]\S+\s*$</prematch>
  <regex type="pcre2">^[+-] (\S+) ([^\s:-]+)[:-](\S+)\s*$</regex>
  <order>tty, srcuser, dstuser</order>
</decoder>

<!-- polkit authorizes run0 and pkexec. -->
<decoder name="polkit">
  <program_name type="pcre2">^(?:polkitd(?:\(authority=local\))?|pkexec)$</program_name>
</decoder>

<decoder name="our-polkit-action">
  <parent>polkit</parent>
  <prematch type="pcre2">^Operator of </prematch>
  <regex type="pcre2"> authorization for action (\S+)</regex>
  <order>action</order>
</decoder>

<decoder name="our-polkit-action">
  <parent>polkit</parent>
  <regex type="pcre2">\(owned by unix-user:([^\s)]+)\)\s*$</regex>
  <order>srcuser</order>
</decoder>

<decoder name="our-polkit-action">
  <parent>polkit</parent>
  <regex type="pcre2">^Operator of \S+ successfully authenticated as unix-user:(\S+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-polkit-command">
  <parent>polkit</parent>
  <prematch type="pcre2"> \[USER=</prematch>
  <regex type="pcre2">^(\S+): [^\[]*\[USER=([^\]]*)\] .*?\[COMMAND=(.*)\]</regex>
  <order>srcuser, dstuser, command</order>
</decoder>

<decoder name="doas">
  <program_name type="pcre2">^doas$</program_name>
</decoder>

<decoder name="our-doas-refused">
  <parent>doas</parent>
  <prematch type="pcre2">^(?:command not permitted|failed auth) for </prematch>
  <regex type="pcre2"> for ([^\s:]+)(?:: (.*\S))?</regex>
  <order>srcuser, command</order>
</decoder>

<decoder name="our-doas-command">
  <parent>doas</parent>
  <regex type="pcre2">^(\S+) ran command (.*) as (\S+) from (.*\S)</regex>
  <order>srcuser, command, dstuser, pwd</order>
</decoder>
