<!-- PostgreSQL, MySQL and MariaDB. -->

<group name="syslog,databases,postgresql,">
  <rule id="202400" level="1" accuracy="0" noalert="1">
    <decoded_as>postgresql</decoded_as>
    <description>PostgreSQL: all messages.</description>
  </rule>

  <rule id="202399" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="backend_type" type="pcre2">.</field>
    <field name="error_severity" type="pcre2">.</field>
    <alias name="severity">error_severity</alias>
    <alias name="srcip">remote_host</alias>
    <description>PostgreSQL in JSON: all events.</description>
  </rule>

  <rule id="202401" level="5">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^(?:\w+ authentication failed for user|role ".{0,68}" (?:does not exist|is not permitted to log in))</field>
    <field name="severity" type="osmatch">^FATAL$</field>
    <alias name="login.origin">srcip, location</alias>
    <options>no_ar</options>
    <throttle timeframe="3600" series="postgresql">dstuser</throttle>
    <description>PostgreSQL: a login of $(dstuser) failed.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>databases_login,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202422" level="2">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^connection authenticated: identity=".*" method=(?:scram-sha-256|md5|password|ldap|pam|radius) </field>
    <field name="severity" type="osmatch">^LOG$</field>
    <alias name="dstuser" pattern="identity=\x22+([^\x22]+)">message</alias>
    <alias name="login.origin">srcip, location</alias>
    <description>PostgreSQL: the password of $(dstuser) was accepted.</description>
    <group>password_accepted,</group>
  </rule>

  <rule id="202402" level="5">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^(?:no pg_hba\.conf entry|pg_hba\.conf rejects (?:replication )?connection) </field>
    <alias name="login.series">program_name, location</alias>
    <throttle timeframe="3600" series="postgresql-login">srcip</throttle>
    <description>PostgreSQL: $(srcip) may not log in as $(dstuser).</description>
    <mitre>
      <id>T1078</id>
    </mitre>
    <group>service_login_failed,databases_login,access_denied,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202403" level="10" frequency="8" timeframe="120">
    <if_matched_sid>202401</if_matched_sid>
    <options>no_ar</options>
    <throttle timeframe="3600">srcip?</throttle>
    <description>PostgreSQL: brute force: many failed logins.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202404" level="10">
    <if_sid>202399, 202400</if_sid>
    <field name="severity" type="pcre2">^PANIC$</field>
    <description>PostgreSQL: fatal error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202405" level="3">
    <if_sid>202399, 202400</if_sid>
    <match>database system is ready to accept connections|database system is shut down|database system was not properly shut down</match>
    <description>PostgreSQL: the server started or stopped.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202406" level="7">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^[a-z ]{0,32}(?:process|backend).{0,64} was terminated by signal</field>
    <description>PostgreSQL: a process of the server crashed.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202407" level="8">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">(?i)^(?:statement: )?COPY .{0,300} (?:FROM|TO) PROGRAM </field>
    <description>PostgreSQL: a program of the operating system was run from SQL.</description>
    <mitre>
      <id>T1059</id>
      <id>T1190</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- PostgreSQL logs the whole statement. The alert therefore contains a password if the statement does. -->
  <rule id="202408" level="5">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">(?i)^AUDIT: \w+,\d+,\d+,ROLE,|^(?:statement|execute \S+): \s*(?:(?:create|alter|drop)\s+(?:role|user|group)|grant|revoke)\s</field>
    <field name="severity" type="osmatch">^LOG$</field>
    <description>PostgreSQL: a role or its rights were changed.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="202409" level="8">
    <if_sid>202408</if_sid>
    <field name="message" type="pcre2">(?i)\b(?:superuser|pg_execute_server_program|pg_write_server_files)\b</field>
    <description>PostgreSQL: a role got the rights of a superuser.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="202410" level="4">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^(?:permission denied|must be (?:superuser|owner)) </field>
    <throttle timeframe="3600">message</throttle>
    <description>PostgreSQL: a statement was denied.</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="202411" level="6">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">(?i)^statement: \s*(?:drop\s+database|alter\s+system)\s</field>
    <description>PostgreSQL: a database was dropped or the server settings were changed.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="202420" level="7">
    <if_sid>202399, 202400</if_sid>
    <field name="message" type="pcre2">^(?:sorry, too many clients|remaining connection slots|out of memory|could not .*No space left|invalid page in block)</field>
    <throttle timeframe="3600" />
    <description>PostgreSQL: the server lacks connections, memory or a working disk.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202421" level="0">
    <if_sid>202400</if_sid>
    <field name="severity" type="osmatch">^STATEMENT$|^DETAIL$|^HINT$</field>
    <field name="message" type="pcre2" negate="yes">(?i)^COPY </field>
    <description>PostgreSQL: a detail of the previous message.</description>
  </rule>
</group>

<group name="syslog,databases,mysql,">
  <rule id="202430" level="1" accuracy="0" noalert="1">
    <decoded_as>mysql</decoded_as>
    <description>MySQL: all messages.</description>
  </rule>

  <rule id="202431" level="5">
    <if_sid>202430</if_sid>
    <regex type="pcre2">Access denied for user '|,FAILED_CONNECT,[^,]*,[^,]*,(?:1045|1698)</regex>
    <alias name="login.series">program_name, location</alias>
    <throttle timeframe="3600" series="mysql-login">srcip</throttle>
    <description>MySQL: a login of $(dstuser) failed from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="202438" level="2">
    <if_sid>202430</if_sid>
    <regex type="pcre2">,\d+,\d+,CONNECT,[^,]*,[^,]*,0\s*$</regex>
    <description>MySQL: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>

  <rule id="202433" level="4">
    <if_sid>202430</if_sid>
    <field name="severity" type="pcre2">^E?RROR$</field>
    <throttle timeframe="3600" />
    <description>MySQL: an error.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202434" level="3">
    <if_sid>202430</if_sid>
    <match>ready for connections|Shutdown complete</match>
    <description>MySQL: the server started or stopped.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202435" level="8">
    <if_sid>202430</if_sid>
    <regex type="pcre2">mysqld got (?:signal|exception)|mariadbd got signal</regex>
    <description>MySQL: the server crashed.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="202436" level="2">
    <if_sid>202431</if_sid>
    <regex type="pcre2">' to database '[^']*'\s*$</regex>
    <description>MySQL: $(dstuser) has no rights on a database.</description>
  </rule>

  <rule id="202437" level="2">
    <if_sid>202430</if_sid>
    <match>Aborted connection </match>
    <description>MySQL: a connection of $(srcip) was aborted.</description>
  </rule>

  <rule id="202440" level="5">
    <if_sid>202430</if_sid>
    <field name="statement" type="pcre2">(?i)^\s*(?:grant|revoke|set password|(?:create|alter|drop|rename) (?:user|role)|drop database)\b</field>
    <description>MySQL: $(srcuser) sent a statement that changes users or drops a database.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>
</group>
