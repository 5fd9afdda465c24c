<!--
  The system's own services:
    systemd: nginx.service: Failed with result 'exit-code'.       systemd-logind: New session 4 of user ana.
    CRON[411]: (root) CMD (run-parts /etc/cron.hourly)             crontab[411]: (ana) REPLACE (ana)
-->
<!-- Test lines: written for systemd 258. -->

<decoder name="systemd">
  <program_name type="pcre2">^systemd$</program_name>
</decoder>

<decoder name="our-systemd-unit">
  <parent>systemd</parent>
  <prematch type="pcre2">^\S+\.[a-z]+: </prematch>
  <regex type="pcre2">^(\S+\.[a-z]+): </regex>
  <order>unit</order>
</decoder>

<decoder name="our-systemd-verb">
  <parent>systemd</parent>
  <prematch type="pcre2">^(?:Started|Stopped|Reloaded|Failed to start) </prematch>
  <regex type="pcre2">^(?:Started|Stopped|Reloaded|Failed to start) (?|(\S+\.[a-z]+) - |(.*?)\.?\s*$)</regex>
  <order>unit</order>
</decoder>

<decoder name="our-systemd-state">
  <parent>systemd</parent>
  <prematch type="pcre2">^Unit \S+ entered failed state|^Finished |^Starting |^Stopping |^Reached target |^Dependency failed for </prematch>
  <regex type="pcre2">^(?:Unit|Finished|Starting|Stopping|Reached target|Dependency failed for) (.*?)(?: entered failed state)?(?:\.{1,3})?\s*$</regex>
  <order>unit</order>
</decoder>

<decoder name="systemd-coredump">
  <program_name type="pcre2">^systemd-coredump$</program_name>
</decoder>

<decoder name="our-systemd-coredump-process">
  <parent>systemd-coredump</parent>
  <regex type="pcre2">Process (\d+) \(([^)]{1,64})\) of user (\S+) (?:dumped core|terminated abnormally)</regex>
  <order>pid, process, uid</order>
</decoder>

<decoder name="systemd-journald">
  <program_name type="pcre2">^(?:systemd-journald|systemd-journal|journal)$</program_name>
</decoder>

<decoder name="our-systemd-journald-unit">
  <parent>systemd-journald</parent>
  <prematch type="pcre2">^Suppressed \d+ messages from </prematch>
  <regex type="pcre2">^Suppressed (\d+) messages from (\S+)</regex>
  <order>count, unit</order>
</decoder>

<decoder name="systemd-logind">
  <program_name type="pcre2">^systemd-logind$</program_name>
</decoder>

<decoder name="our-systemd-logind-session">
  <parent>systemd-logind</parent>
  <prematch type="pcre2">^New session \S+ of user </prematch>
  <regex type="pcre2">^New session '?([^\s']+)'? of user '?([^']*?)(?:' with class |'?\.?\s*$)</regex>
  <order>session, dstuser</order>
</decoder>

<decoder name="cron">
  <program_name type="pcre2">(?i)^(?:cron|crond|crontab|anacron)$</program_name>
</decoder>

<decoder name="our-cron-entry">
  <parent>cron</parent>
  <prematch type="pcre2">^\([^)]*\) [A-Z][A-Z ]+ \(</prematch>
  <regex type="pcre2">^\(([^)]*)\) ([A-Z][A-Z ]+) \((.*)\)</regex>
  <order>dstuser, action, command</order>
</decoder>

<!-- Old remote services. -->
<decoder name="ftpd">
  <program_name type="pcre2">^(?!vsftpd|proftpd).*ftpd$</program_name>
</decoder>

<decoder name="our-ftpd-connection">
  <parent>ftpd</parent>
  <prematch type="pcre2">^connection from </prematch>
  <regex type="pcre2">^connection from (?:::ffff:)?(\S+) </regex>
  <order>srcip</order>
</decoder>

<decoder name="our-ftpd-login">
  <parent>ftpd</parent>
  <prematch type="pcre2">FTP LOGIN (?:REFUSED )?FROM </prematch>
  <regex type="pcre2">FTP LOGIN (?:REFUSED )?FROM (?:::ffff:)?([^\s,]+)</regex>
  <order>srcip</order>
</decoder>

<decoder name="klogind">
  <program_name type="pcre2">^klogind$</program_name>
</decoder>

<decoder name="our-klogind-failed">
  <parent>klogind</parent>
  <prematch type="pcre2">^Authentication failed from </prematch>
  <regex type="pcre2">^Authentication failed from \S+ \((?:::ffff:)?([^)]+)\)</regex>
  <order>srcip</order>
</decoder>

<decoder name="login">
  <program_name type="pcre2">^login$</program_name>
</decoder>

<decoder name="our-login-failed">
  <parent>login</parent>
  <prematch type="pcre2">^FAILED LOGIN </prematch>
  <regex type="pcre2">^FAILED LOGIN \(?\S+\)? (?:on '?(\S+?)'? )?(?:FROM \S+ )?FOR '?([^',]+)</regex>
  <order>tty, dstuser</order>
</decoder>

<decoder name="our-login-failed">
  <parent>login</parent>
  <regex type="pcre2">^FAILED LOGIN \S+ (?:on \S+ )?(?i:from) '?(\d+\.[\d.]+|[0-9a-f]*:[0-9a-f:]+)'? FOR </regex>
  <order>srcip</order>
</decoder>

<decoder name="firewalld">
  <program_name type="pcre2">^firewalld$</program_name>
</decoder>

<!-- Its own file has no program name. -->
<decoder name="firewalld">
  <prematch type="pcre2">^(?:[\d-]{10} [\d:]{8} )?ERROR: (?:COMMAND_FAILED|Failed to (?:load (?:user configuration|zone file)|apply rules)|RUNNING_BUT_FAILED|INVALID_(?:ZONE|SERVICE|PORT|RULE)|ZONE_CONFLICT)</prematch>
</decoder>
