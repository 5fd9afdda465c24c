<!-- Programs without rules of their own, general words for errors, and counts across products. -->

<group name="syslog,errors,">
  <rule id="200829" level="1" accuracy="0" noalert="1">
    <category>syslog</category>
    <description>All other log lines.</description>
  </rule>

  <rule id="200830" level="3">
    <if_sid>200829</if_sid>
    <program_name>^logrotate$</program_name>
    <match>ALERT exited abnormally</match>
    <throttle timeframe="3600" />
    <description>logrotate: the logs could not be rotated.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200831" level="3">
    <if_sid>200829</if_sid>
    <program_name>^syslog$|^syslogd$|^rsyslogd$|^syslog-ng$</program_name>
    <match>restart|exiting on signal|start</match>
    <description>syslog: the log service started or stopped.</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>service_availability,pci_dss_10.2.6,nist_800_53_AU.14,</group>
  </rule>

  <rule id="200832" level="3">
    <if_sid>200829</if_sid>
    <match>^syslogd </match>
    <throttle timeframe="3600" series="syslog" />
    <description>syslog: the log service started or stopped.</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>service_availability,pci_dss_10.2.6,nist_800_53_AU.14,</group>
  </rule>

  <rule id="200833" level="4">
    <if_sid>200829</if_sid>
    <match>ROOT LOGIN ON |ROOT LOGIN  on </match>
    <description>root logged in at the machine.</description>
    <mitre>
      <id>T1078.003</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.2,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.6,</group>
  </rule>

  <!-- The last two rules match messages that no other rule knows. -->
  <rule id="200834" level="5">
    <if_sid>200829</if_sid>
    <regex type="pcre2">(?i)authentication fail(?:ed|ure)|(?:failed|invalid|bad) (?:login|password)|login (?:failed|incorrect)|couldn't authenticate user</regex>
    <throttle timeframe="3600">program_name?</throttle>
    <description>A login failed.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AU.14,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200835" level="2">
    <if_sid>200829</if_sid>
    <regex type="pcre2">(?i)\b(?:error|fatal|panic|failure|failed|denied|refused|corrupt(?:ed)?|out of memory|core dumped|emergency)\b</regex>
    <description>A program reports an error.</description>
  </rule>

  <rule id="200840" level="6">
    <if_sid>200829</if_sid>
    <program_name>^auditd$</program_name>
    <match>daemon is exiting|suspending logging|low on disk space|no space left|dropping event</match>
    <throttle timeframe="3600" />
    <description>auditd: the service ended or cannot store its records.</description>
    <mitre><id>T1562.012</id></mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="200841" level="7">
    <if_sid>200829</if_sid>
    <program_name>^systemd-oomd$</program_name>
    <match>^Killed </match>
    <throttle timeframe="3600" />
    <description>systemd-oomd: a unit was killed because memory ran out.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200842" level="8">
    <if_sid>200829</if_sid>
    <program_name>^dockerd$</program_name>
    <match>^failed to start daemon|^unable to configure the Docker daemon</match>
    <throttle timeframe="3600" />
    <description>Docker: the daemon cannot start.</description>
    <group>service_availability,</group>
  </rule>
</group>

<!-- This rule counts the packets of all firewalls that have no such rule of their own. -->
<group name="correlation,">
  <rule id="204902" level="10" frequency="8" timeframe="45">
    <dstport type="pcre2">.</dstport>
    <if_matched_group>device_drop</if_matched_group>
    <same_srcip />
    <distinct>dstport</distinct>
    <throttle timeframe="3600" series="scan">srcip, dstip?</throttle>
    <description>Firewall: $(srcip) scans ports.</description>
    <mitre><id>T1046</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>
