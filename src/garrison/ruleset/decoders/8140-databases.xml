<!--
  PostgreSQL, from its own file or through syslog:
    2026-11-25 10:00:00.123 UTC [411] ana@shop FATAL:  password authentication failed for user "ana"
    postgres[411]: [3-1] 2026-11-25 10:00:00 UTC [411] ana@shop FATAL:  no pg_hba.conf entry for host "203.0.113.9", user ...
  MySQL and MariaDB:
    2026-11-25T10:00:00.123456Z 12 [Note] [MY-010926] [Server] Access denied for user 'root'@'203.0.113.9' (using password: YES)
    2026-11-25 10:00:00 12 [Warning] Access denied for user 'root'@'203.0.113.9' (using password: YES)
-->
<!-- Test lines: recorded from PostgreSQL 17.12 and MariaDB 11.8.9. -->

<decoder name="postgresql">
  <prematch type="pcre2">^(?:\[\d+-\d+\] )?(?:[\da-f.:()]{3,60} )?\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [A-Z0-9+-]{1,6}[ :].{0,256}?(?:LOG|ERROR|FATAL|PANIC|WARNING|DETAIL|HINT|STATEMENT|NOTICE|INFO):  </prematch>
</decoder>

<decoder name="postgresql">
  <program_name type="pcre2">^postgres(?:ql)?$</program_name>
</decoder>

<!-- csvlog. The JSON decoder reads jsonlog. -->
<decoder name="postgresql">
  <prematch type="pcre2">^\d{4}-[\d :.-]+ [\w+-]+,(?:"((?:[^"]|"")*+)")?,(?:"(?:[^"]|"")*+")?,\d+,(?:"(?:([0-9a-fA-F.:]*[0-9a-fA-F]):\d+|[^"]*)")?,[0-9a-f]+\.[0-9a-f]+,</prematch>
</decoder>

<!-- Containers and units give the lines of a database any tag. -->
<decoder name="postgresql">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^\d{4}-\d\d-\d\d [\d:.]+ [A-Z0-9+-]{1,6} \[\d+\] (?:\S+ )?(?:LOG|ERROR|FATAL|PANIC):  </prematch>
</decoder>

<decoder name="our-postgresql-csv">
  <parent>postgresql</parent>
  <prematch type="pcre2">^\S+ \S+ [\w+-]+,</prematch>
  <regex type="pcre2">^\d{4}-[\d :.-]+ [\w+-]+,(?:"((?:[^"]|"")*+)")?,(?:"(?:[^"]|"")*+")?,\d+,(?:"(?:(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]):\d+|[^"]*)")?,[0-9a-f]+\.[0-9a-f]+,(?:[^,]*,){5}([A-Z]+),\w+,"((?:[^"]++|"")*+)"</regex>
  <order>dstuser, srcip, severity, message</order>
</decoder>

<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">^[^@]{0,64}?\] ([\w.-]+)@\S+ (?:LOG|ERROR):  </regex>
  <order>srcuser</order>
</decoder>

<!--
  The prefix may show the address (%h, %r) beside names that the client chose. Only csvlog and jsonlog keep them
  safely apart, so the rules for failed logins order no active response.
-->
<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">^.{0,300}?\b(LOG|ERROR|FATAL|PANIC|WARNING|DETAIL|HINT|STATEMENT|NOTICE|INFO):  (?:[0-9A-Z]{2}[0-9P][0-9A-Z]{2}: )?(.*)</regex>
  <order>severity, message</order>
</decoder>

<!-- An address in the line prefix, unless it is part of a name that the client chose. -->
<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">^(?:(?:(?!:  ).){0,256}?[ =:@\[])??(?:::ffff:)?(\d{1,3}(?:\.\d{1,3}){3})[ (,\]](?>.{0,200}?:  )(?!.*(?:user|role|database) "[^\r\n]{0,64}\1)</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">(?:FATAL:  (?:\w{5}: )?(?:\w+ authentication failed for user|role) "|LOG:  connection authorized: user=|LOG:  connection authenticated: (?:identity|user)=")([^" ]{0,64})</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">^(?>.*?:  )(?:\w{5}: )?(?:no pg_hba\.conf entry for(?: replication connection from)?|pg_hba\.conf rejects (?:replication )?connection for) host "(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])", user "([^"]{0,64})"</regex>
  <order>srcip, dstuser</order>
</decoder>

<decoder name="our-postgresql-line">
  <parent>postgresql</parent>
  <regex type="pcre2">^(?>.*?:  )connection received: host=(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]) port=(\d+)</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="mysql">
  <prematch type="pcre2">^\d{4}-\d\d-\d\d[T ][\d ]\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)? +\d+ \[(?:Note|Warning|ERROR|System)\] </prematch>
</decoder>

<!-- Old versions write the date in six digits. -->
<decoder name="mysql">
  <prematch type="pcre2">^\d{6} [\d ]\d:\d\d:\d\d \[(?:Note|Warning|ERROR)\] </prematch>
</decoder>

<!-- The header parser cuts up to five bytes too many after the timestamp of MySQL. -->
<decoder name="mysql">
  <prematch type="pcre2">^\d* ?\[?(?:N?ote|W?arning|E?RROR|S?ystem)\] (?:\[MY-\d{6}\] |InnoDB: |Access denied for user '|Aborted connection |/\S*mysqld: )</prematch>
</decoder>

<decoder name="mysql">
  <program_name type="pcre2">^(?:mysqld|mariadbd|mysqld_safe|mysql-server_auditing)$</program_name>
</decoder>

<!-- Connections in the log of the audit plugin. -->
<decoder name="mysql">
  <prematch type="pcre2">^ ?(?:\d{8} [\d:]{8},)?[\w.-]+,(.{0,128}),([\w.:-]+),\d+,\d+,(FAILED_CONNECT|CONNECT|DISCONNECT),[^,]*,[^,]*,(\d+)\s*$</prematch>
</decoder>

<decoder name="mysql">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^\d{4}-\d\d-\d\d[T ][\d ]\d:[\d:.]+Z? +\d+ \[(?:Note|Warning|ERROR|System)\] </prematch>
</decoder>

<!-- Statements in the log of the audit plugin. -->
<decoder name="mysql">
  <prematch type="pcre2">^\d{8} [\d:]{8},(?:[^,]*,){5}QUERY</prematch>
</decoder>

<!-- The general query log. -->
<decoder name="mysql">
  <prematch type="pcre2">^[\d :\t]+Connect\tAccess denied for user '</prematch>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">^[^\]]{0,64}?(N?ote|W?arning|E?RROR|S?ystem)\] </regex>
  <order>severity</order>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">^[^']*Access denied for user '(?|([^']*)(?='@'[^']*' to database ')|(.{0,400}))'@'(?:(?:::ffff:)?([^'%]{1,255})'(?: [^t]|\S|\s*$))?</regex>
  <order>dstuser, srcip</order>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">^ ?(?:\d{8} [\d:]{8},)?[\w.-]+,(.{0,128}),(?:::ffff:)?(?|([\w.-]+):\d+|([\w.:-]+)),\d+,\d+,(FAILED_CONNECT|CONNECT|DISCONNECT),[^,]*,[^,]*,(\d+)\s*$</regex>
  <order>dstuser, srcip, action, id</order>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">(?:Aborted connection \d+ to db: .* host:|^[^']*\] IP address) '(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])'</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">^ ?(?:\d{8} [\d:]{8},)?[\w.-]+,([^,]*),(?:::ffff:)?(?|([\w.-]+):\d+|([\w.:-]+)),\d+,\d+,(QUERY)\w*,[^,]*,'(.*)',</regex>
  <order>srcuser, srcip, action, statement</order>
</decoder>

<decoder name="our-mysql-line">
  <parent>mysql</parent>
  <regex type="pcre2">^[^']*Aborted connection \d+ to db: '[^']*' user: '(?!unauthenticated')([^']*)'</regex>
  <order>dstuser</order>
</decoder>
