<!-- systemd, local logins, cron, firewalld, and old remote services. -->

<group name="syslog,systemd,">
  <rule id="200700" level="1" accuracy="0" noalert="1">
    <decoded_as>systemd</decoded_as>
    <description>systemd: all messages.</description>
  </rule>

  <rule id="200701" level="5">
    <if_sid>200700</if_sid>
    <match>: Watchdog timeout |: Failed with result |Failed to start </match>
    <throttle timeframe="3600" series="unit">unit</throttle>
    <description>systemd: $(unit) failed.</description>
    <group>service_availability,pci_dss_10.6.1,</group>
  </rule>

  <rule id="200702" level="8" frequency="5" timeframe="300">
    <if_matched_sid>200701</if_matched_sid>
    <same_field>unit</same_field>
    <throttle timeframe="3600" series="unit">unit</throttle>
    <description>systemd: $(unit) fails repeatedly.</description>
    <group>service_availability,pci_dss_10.6.1,</group>
  </rule>

  <rule id="200703" level="0">
    <if_sid>200700</if_sid>
    <match>^Started |^Stopped |^Reloaded </match>
    <description>systemd: $(unit) was started, stopped or reloaded.</description>
  </rule>

  <rule id="200704" level="6">
    <if_sid>200703</if_sid>
    <regex type="pcre2">^Stopped .*(?i:auditd|security audit|system logging|apparmor|firewall|ufw|iptables|nftables|selinux|syslog|wazuh|fail2ban|suricata|garrison|ossec)</regex>
    <description>systemd: a service that protects or watches this machine was stopped.</description>
    <mitre>
      <id>T1562.001</id>
    </mitre>
    <group>service_availability,pci_dss_10.2.6,nist_800_53_AU.14,</group>
  </rule>

  <rule id="200705" level="4">
    <if_sid>200700</if_sid>
    <regex type="pcre2">: [Mm]ain process exited, code=(?:exited, status=[1-9]|killed|dumped)</regex>
    <throttle timeframe="3600" series="unit">unit</throttle>
    <description>systemd: the main process of $(unit) ended with a fault.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200706" level="7">
    <if_sid>200700</if_sid>
    <match>Start request repeated too quickly|start request repeated too quickly</match>
    <throttle timeframe="3600" series="unit">unit</throttle>
    <description>systemd: $(unit) ended by itself too often and is not started again.</description>
    <group>service_availability,pci_dss_10.6.1,</group>
  </rule>

  <rule id="200707" level="5">
    <if_sid>200700</if_sid>
    <match> entered failed state|Dependency failed for </match>
    <throttle timeframe="3600" series="unit">unit</throttle>
    <description>systemd: $(unit) failed.</description>
    <group>service_availability,pci_dss_10.6.1,</group>
  </rule>

  <rule id="200708" level="0">
    <if_sid>200700</if_sid>
    <match>^Finished |^Starting |^Stopping |^Reached target |: Succeeded.|: Deactivated successfully.|: Consumed </match>
    <description>systemd: $(unit) begins, ends or is reached.</description>
  </rule>

  <rule id="200709" level="4">
    <if_sid>200700</if_sid>
    <match>A process of this unit has been killed by the OOM killer</match>
    <description>systemd: the kernel killed a process of $(unit) because memory ran out.</description>
    <group>service_availability,</group>
  </rule>

  <!-- The line of PAM names the user, and only this line names the command. -->
  <rule id="200750" level="3">
    <if_sid>200703</if_sid>
    <match>[run0] </match>
    <description>run0: a command was started in $(unit).</description>
    <mitre><id>T1548</id></mitre>
  </rule>
</group>

<group name="syslog,systemd-logind,">
  <rule id="200720" level="1" accuracy="0" noalert="1">
    <decoded_as>systemd-logind</decoded_as>
    <description>systemd-logind: all messages.</description>
  </rule>

  <rule id="200721" level="2">
    <if_sid>200720</if_sid>
    <match>^New session </match>
    <description>systemd-logind: a session of $(dstuser) began.</description>
  </rule>

  <rule id="200722" level="4">
    <if_sid>200720</if_sid>
    <match>System is powering down|System is rebooting|Power key pressed|^The system will </match>
    <description>systemd-logind: the machine shuts down or reboots.</description>
    <mitre>
      <id>T1529</id>
    </mitre>
    <group>service_availability,</group>
  </rule>

  <rule id="200723" level="0">
    <if_sid>200720</if_sid>
    <match>^Removed session | logged out. Waiting for processes to exit</match>
    <description>systemd-logind: a session ended.</description>
  </rule>
</group>

<group name="syslog,systemd-coredump,">
  <rule id="200710" level="1" accuracy="0" noalert="1">
    <decoded_as>systemd-coredump</decoded_as>
    <description>systemd-coredump: all messages.</description>
  </rule>

  <rule id="200711" level="5">
    <if_sid>200710</if_sid>
    <match>dumped core|terminated abnormally</match>
    <description>$(process) crashed with a core dump.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200712" level="8" frequency="5" timeframe="300">
    <if_matched_sid>200711</if_matched_sid>
    <same_field>process</same_field>
    <description>$(process) crashes repeatedly; somebody may be trying an exploit.</description>
    <mitre>
      <id>T1203</id>
    </mitre>
    <group>service_availability,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="syslog,systemd-journald,">
  <rule id="200715" level="1" accuracy="0" noalert="1">
    <decoded_as>systemd-journald</decoded_as>
    <description>journald: all messages.</description>
  </rule>

  <rule id="200716" level="5">
    <if_sid>200715</if_sid>
    <match>^Suppressed </match>
    <description>journald: $(count) messages of $(unit) were dropped.</description>
    <group>service_availability,pci_dss_10.5,</group>
  </rule>

  <rule id="200717" level="3">
    <if_sid>200715</if_sid>
    <match>^Journal started|^Journal stopped|^Received SIGTERM</match>
    <description>journald: the journal was started or stopped.</description>
    <group>service_availability,pci_dss_10.2.6,</group>
  </rule>

  <rule id="200718" level="7">
    <if_sid>200715</if_sid>
    <match>corrupted or uncleanly shut down, renaming and replacing</match>
    <description>journald: a file of the journal was damaged.</description>
    <group>service_availability,pci_dss_10.5,</group>
  </rule>
</group>

<group name="syslog,cron,">
  <rule id="200730" level="1" accuracy="0" noalert="1">
    <decoded_as>cron</decoded_as>
    <description>cron: all messages.</description>
  </rule>

  <rule id="200731" level="5">
    <if_sid>200730</if_sid>
    <action type="pcre2">^(?:REPLACE|DELETE)$</action>
    <description>cron: $(dstuser) changed a crontab.</description>
    <mitre>
      <id>T1053.003</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200732" level="8">
    <if_sid>200731</if_sid>
    <user>^root$</user>
    <description>cron: root changed the crontab of $(command).</description>
    <mitre>
      <id>T1053.003</id>
    </mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="207533" level="10">
    <if_sid>200731</if_sid>
    <list field="user" lookup="contains_key_value" check_value="web_account">etc/lists/starter-linux</list>
    <throttle timeframe="3600">dstuser</throttle>
    <description>cron: $(dstuser), the account of a web server, changed a crontab.</description>
    <info type="text">A web application plans its own jobs.</info>
    <mitre><id>T1053.003</id><id>T1505.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200733" level="8">
    <if_sid>200730</if_sid>
    <action type="pcre2">^CMD$</action>
    <regex type="pcre2">CMD \(.*(?:(?:curl|wget)\b[^|]*\|\s*(?:ba|da)?sh\b|base64 (?:-d|--decode)|/dev/tcp/|/(?:var/)?tmp/\.|/dev/shm/)</regex>
    <description>cron: a job of $(dstuser) looks like malware.</description>
    <mitre>
      <id>T1053.003</id>
      <id>T1059.004</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="syslog,ftpd,">
  <rule id="200800" level="1" accuracy="0" noalert="1">
    <decoded_as>ftpd</decoded_as>
    <description>ftpd: all messages.</description>
  </rule>

  <rule id="200801" level="2">
    <if_sid>200800</if_sid>
    <match>^connection from </match>
    <description>ftpd: $(srcip) connected.</description>
    <group>connection_attempt,</group>
  </rule>

  <rule id="200802" level="6" frequency="10" timeframe="60">
    <if_matched_sid>200801</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600">srcip</throttle>
    <description>ftpd: $(srcip) opened 10 connections within a minute.</description>
    <mitre>
      <id>T1110</id>
    </mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200803" level="5">
    <if_sid>200800</if_sid>
    <match>ANONYMOUS FTP LOGIN FROM </match>
    <throttle timeframe="3600">srcip</throttle>
    <description>ftpd: somebody logged in from $(srcip) without an account.</description>
    <mitre>
      <id>T1078.001</id>
    </mitre>
    <group>authentication_success,pci_dss_10.2.5,nist_800_53_AU.14,</group>
  </rule>

  <rule id="200804" level="5">
    <if_sid>200800</if_sid>
    <match>FTP LOGIN REFUSED</match>
    <throttle timeframe="3600" series="login">srcip</throttle>
    <description>ftpd: a login was refused from $(srcip).</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200805" level="2">
    <if_sid>200800</if_sid>
    <match>Transport endpoint is not connected</match>
    <description>ftpd: the client disconnected at once, as scanners do.</description>
    <group>recon,</group>
  </rule>
</group>

<group name="syslog,klogind,">
  <rule id="200810" level="1" accuracy="0" noalert="1">
    <decoded_as>klogind</decoded_as>
    <description>klogind: all messages.</description>
  </rule>

  <rule id="200811" level="5">
    <if_sid>200810</if_sid>
    <match>authentication failed</match>
    <throttle timeframe="3600" series="klogind" />
    <description>klogind: a remote login failed.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="200812" level="10" frequency="8" timeframe="120">
    <if_matched_sid>200811</if_matched_sid>
    <throttle timeframe="3600" series="klogind" />
    <description>klogind: many remote logins failed.</description>
    <mitre>
      <id>T1110</id>
    </mitre>
    <group>authentication_failures,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<group name="syslog,login,">
  <rule id="200819" level="1" accuracy="0" noalert="1">
    <decoded_as>login</decoded_as>
    <description>login: all messages.</description>
  </rule>

  <rule id="200820" level="5">
    <if_sid>200819</if_sid>
    <match>^FAILED LOGIN </match>
    <throttle timeframe="3600" series="login">srcip|srcuser|dstuser</throttle>
    <description>login: $(dstuser) failed to log in at the machine.</description>
    <mitre>
      <id>T1110.001</id>
    </mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,pci_dss_10.2.5,nist_800_53_AC.7,</group>
  </rule>
</group>

<group name="syslog,firewalld,">
  <rule id="200740" level="1" accuracy="0" noalert="1">
    <decoded_as>firewalld</decoded_as>
    <description>firewalld: all events.</description>
  </rule>

  <rule id="200741" level="5">
    <if_sid>200740</if_sid>
    <match>ERROR: </match>
    <throttle timeframe="3600" />
    <description>firewalld: a rule or a configuration could not be applied.</description>
    <group>service_availability,</group>
  </rule>
</group>
