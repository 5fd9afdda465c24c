<!--
  dpkg:  2026-11-25 10:00:05 status installed nginx:amd64 1.18.0-6
         2026-11-25 10:00:01 install nginx:amd64 (none) 1.18.0-6
  yum:   Nov 25 10:00:05 host yum[123]: Installed: nginx-1.18.0-6.x86_64, and the same without host in yum.log
  dnf:   2026-11-25T10:00:05+0000 SUBDEBUG Installed: nginx-1:1.20.1-1.el9.x86_64
-->

<decoder name="dpkg">
  <prematch type="pcre2">^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (?:status|install|upgrade|remove|purge|configure|trigproc|disappear|conffile|startup) </prematch>
</decoder>

<decoder name="our-dpkg-status">
  <parent>dpkg</parent>
  <prematch type="pcre2">^.{19} status </prematch>
  <regex type="pcre2">^.{19} (status) (\S+) (\S+) (\S+)</regex>
  <order>action, status, package, version</order>
</decoder>

<decoder name="our-dpkg-action">
  <parent>dpkg</parent>
  <prematch type="pcre2">^.{19} (?:install|upgrade|remove|purge|configure|trigproc|disappear) </prematch>
  <regex type="pcre2">^.{19} (\S+) (\S+) (\S+) (\S+)</regex>
  <order>action, package, old_version, version</order>
</decoder>

<decoder name="yum">
  <program_name type="pcre2">^(?:yum|dnf)$</program_name>
  <prematch type="pcre2">^(?:Installed|Updated|Upgraded|Reinstalled|Downgraded|Erased|Removed|Dep-Installed): </prematch>
</decoder>

<decoder name="our-yum-package">
  <parent>yum</parent>
  <regex type="pcre2">^([\w-]+): (\S+)</regex>
  <order>action, package</order>
</decoder>

<!-- yum.log has no host, so the header parser reads the action as the program. -->
<decoder name="yum-log">
  <program_name type="pcre2">^(?:Installed|Updated|Erased)$</program_name>
</decoder>

<decoder name="our-yum-log-package">
  <parent>yum-log</parent>
  <regex type="pcre2">^(\S+)</regex>
  <order>package</order>
</decoder>

<decoder name="dnf">
  <prematch type="pcre2">^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:Z|[+-]\d{4}) [A-Z]+ (?:Installed|Upgraded?|Reinstalled|Downgraded?|Erased?|Removed): </prematch>
</decoder>

<decoder name="our-dnf-package">
  <parent>dnf</parent>
  <regex type="pcre2">^\S+ [A-Z]+ ([A-Za-z]+): (\S+)</regex>
  <order>action, package</order>
</decoder>

<!--
  pacman: [2026-11-25T10:00:00+0000] [ALPM] installed nginx (1.24.0-1)
  apt:    Commandline: apt-get install nginx                     (/var/log/apt/history.log)
  snapd:  snapd[9]: api_snaps.go:381: Installing snap "hello" revision unset
-->
<decoder name="pacman">
  <prematch type="pcre2">^\[\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d)?(?:[+-]\d{4})?\] \[(?:ALPM|PACMAN)\] </prematch>
</decoder>

<decoder name="our-pacman-package">
  <parent>pacman</parent>
  <prematch type="pcre2">\[ALPM\] (?:installed|upgraded|reinstalled|downgraded|removed) </prematch>
  <regex type="pcre2">\[ALPM\] (\w+) (\S+) \(([^)]*)\)</regex>
  <order>action, package, version</order>
</decoder>

<!-- The pattern is narrow, because words such as "Error:" begin the logs of many programs. -->
<decoder name="apt-history">
  <prematch type="pcre2">^Commandline: \S*(?:apt|aptitude|unattended-upgrade|packagekit|synaptic|dpkg)\S*(?: |$)|^(?:Install|Upgrade|Remove|Purge|Reinstall|Downgrade): \S+:\S+ \(|^Error: Sub-process \S*dpkg returned an error code</prematch>
</decoder>

<decoder name="our-apt-history-command">
  <parent>apt-history</parent>
  <prematch type="pcre2">^Commandline: </prematch>
  <regex type="pcre2">^Commandline: (.+?)\s*$</regex>
  <order>command</order>
</decoder>

<decoder name="snapd">
  <program_name type="pcre2">^snapd$</program_name>
</decoder>

<decoder name="our-snapd-package">
  <parent>snapd</parent>
  <regex type="pcre2">: (Installing|Refreshing|Removing) snap "([^"]{1,64})"</regex>
  <order>action, package</order>
</decoder>
