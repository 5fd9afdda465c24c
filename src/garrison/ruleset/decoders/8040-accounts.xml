<!--
  The shadow tools:
    useradd: new user: name=ana, UID=1001, GID=1001, home=/home/ana, shell=/bin/bash, from=/dev/pts/0
    groupadd: new group: name=ops, GID=1002
    usermod: add 'ana' to group 'sudo'          userdel: delete user 'ana'
    groupdel: group 'ops' removed               passwd: password for 'ana' changed by 'root'
-->
<!-- Test lines: recorded from shadow 4.17.4. -->

<decoder name="useradd">
  <program_name type="pcre2">^(?:useradd|adduser|newusers)$</program_name>
</decoder>

<decoder name="our-useradd-user">
  <parent>useradd</parent>
  <prematch type="pcre2">^new user: </prematch>
  <regex type="pcre2">^new user: name=(.*?), UID=(\d+), GID=(\d+), home=(.*?), shell=([^,]*)</regex>
  <order>dstuser, uid, gid, home, shell</order>
</decoder>

<decoder name="our-useradd-group">
  <parent>useradd</parent>
  <prematch type="pcre2">^new group: </prematch>
  <regex type="pcre2">^new group: name=([^,]+)(?:, GID=(\d+))?</regex>
  <order>group, gid</order>
</decoder>

<decoder name="our-useradd-member">
  <parent>useradd</parent>
  <prematch type="pcre2">^add '</prematch>
  <regex type="pcre2">^add '([^']*)' to (?:shadow )?group '([^']*)'</regex>
  <order>dstuser, group</order>
</decoder>

<decoder name="groupadd">
  <program_name type="pcre2">^(?:groupadd|addgroup)$</program_name>
</decoder>

<decoder name="our-groupadd-group">
  <parent>groupadd</parent>
  <prematch type="pcre2">name=</prematch>
  <regex type="pcre2">name=([^,\s]+)(?:, GID=(\d+))?</regex>
  <order>group, gid</order>
</decoder>

<decoder name="userdel">
  <program_name type="pcre2">^(?:userdel|deluser)$</program_name>
</decoder>

<decoder name="our-userdel-user">
  <parent>userdel</parent>
  <prematch type="pcre2">^delete user </prematch>
  <regex type="pcre2">^delete user [`'"]?([^'"]+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-userdel-group">
  <parent>userdel</parent>
  <prematch type="pcre2">^removed (?:shadow )?group </prematch>
  <regex type="pcre2">^removed (?:shadow )?group [`'"]?([^'"]+)</regex>
  <order>group</order>
</decoder>

<decoder name="groupdel">
  <program_name type="pcre2">^(?:groupdel|delgroup)$</program_name>
</decoder>

<decoder name="our-groupdel-group">
  <parent>groupdel</parent>
  <prematch type="pcre2">^group '[^']+' removed</prematch>
  <regex type="pcre2">^group '([^']+)' removed</regex>
  <order>group</order>
</decoder>

<decoder name="usermod">
  <program_name type="pcre2">^(?:usermod|gpasswd|groupmod|chage|chfn|chsh)$</program_name>
</decoder>

<decoder name="our-usermod-member">
  <parent>usermod</parent>
  <prematch type="pcre2">^add '[^']*' to (?:shadow )?group '</prematch>
  <regex type="pcre2">^add '([^']*)' to (?:shadow )?group '([^']*)'</regex>
  <order>dstuser, group</order>
</decoder>

<decoder name="our-usermod-members">
  <parent>usermod</parent>
  <prematch type="pcre2">^members of group </prematch>
  <regex type="pcre2">^members of group (\S+) set by (\S+) to (\S+)</regex>
  <order>group, srcuser, dstuser</order>
</decoder>

<decoder name="our-usermod-added">
  <parent>usermod</parent>
  <prematch type="pcre2">^user \S+ (?:added|removed) by \S+ (?:to|from) group </prematch>
  <regex type="pcre2">^user (\S+) (?:added|removed) by (\S+) (?:to|from) group (\S+)</regex>
  <order>dstuser, srcuser, group</order>
</decoder>

<decoder name="our-usermod-change">
  <parent>usermod</parent>
  <prematch type="pcre2">^(?:(?:changed?|lock|unlock) user(?: name)?|delete) </prematch>
  <regex type="pcre2">^(?:(?:changed?|lock|unlock) user(?: name)?|delete) '([^']*)'</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-usermod-expiry">
  <parent>usermod</parent>
  <prematch type="pcre2">^changed password expiry for </prematch>
  <regex type="pcre2">^changed password expiry for (\S+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="passwd">
  <program_name type="pcre2">^(?:passwd|chpasswd)$</program_name>
</decoder>

<decoder name="our-passwd-changed">
  <parent>passwd</parent>
  <prematch type="pcre2">^password for '[^']*' changed by '</prematch>
  <regex type="pcre2">^password for '([^']*)' changed by '([^']*)'</regex>
  <order>dstuser, srcuser</order>
</decoder>
