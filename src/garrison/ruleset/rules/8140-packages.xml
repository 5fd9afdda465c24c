<!-- Installed, upgraded and removed packages. -->

<group name="syslog,packages,dpkg,">
  <rule id="200500" level="1" accuracy="0" noalert="1">
    <decoded_as>dpkg</decoded_as>
    <description>dpkg: all messages.</description>
  </rule>

  <rule id="200501" level="7">
    <if_sid>200500</if_sid>
    <action>status</action>
    <status>^installed$</status>
    <description>dpkg: $(package) $(version) is installed.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200502" level="7">
    <if_sid>200500</if_sid>
    <action type="pcre2">^(?:remove|purge)$</action>
    <description>dpkg: $(package) was removed.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200503" level="2">
    <if_sid>200500</if_sid>
    <action type="pcre2">^(?:install|upgrade)$</action>
    <description>dpkg: $(package) is being installed or upgraded to $(version).</description>
  </rule>
</group>

<group name="syslog,packages,yum,">
  <rule id="200510" level="1" accuracy="0" noalert="1">
    <decoded_as>yum</decoded_as>
    <description>yum: all messages.</description>
  </rule>

  <rule id="200511" level="7">
    <if_sid>200510</if_sid>
    <action type="pcre2">^(?:Dep-)?(?:Installed|Reinstalled)$</action>
    <description>yum: $(package) was installed.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200512" level="7">
    <if_sid>200510</if_sid>
    <action type="pcre2">^(?:Updated|Upgraded|Downgraded)$</action>
    <description>yum: $(package) replaces another version.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200513" level="7">
    <if_sid>200510</if_sid>
    <action type="pcre2">^(?:Erased|Removed)$</action>
    <description>yum: $(package) was removed.</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200509" level="1" accuracy="0" noalert="1">
    <decoded_as>yum-log</decoded_as>
    <description>yum-log: all messages.</description>
  </rule>

  <rule id="200514" level="7">
    <if_sid>200509</if_sid>
    <description>yum: $(package) was $(program_name).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>
</group>

<group name="syslog,packages,dnf,">
  <rule id="200519" level="1" accuracy="0" noalert="1">
    <decoded_as>dnf</decoded_as>
    <description>dnf: all messages.</description>
  </rule>

  <rule id="200520" level="7">
    <if_sid>200519</if_sid>
    <action type="pcre2">^(?:Installed|Upgraded?|Reinstalled|Downgraded?|Erased?|Removed)$</action>
    <description>dnf: $(package): $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>
</group>

<group name="syslog,packages,pacman,">
  <rule id="200530" level="1" accuracy="0" noalert="1">
    <decoded_as>pacman</decoded_as>
    <description>pacman: all messages.</description>
  </rule>

  <rule id="200531" level="7">
    <if_sid>200530</if_sid>
    <action type="pcre2">^(?:installed|upgraded|reinstalled|downgraded|removed)$</action>
    <description>pacman: $(package) was $(action) ($(version)).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>
</group>

<group name="syslog,packages,apt,">
  <rule id="200540" level="1" accuracy="0" noalert="1">
    <decoded_as>apt-history</decoded_as>
    <description>apt: all lines of its history.</description>
  </rule>

  <rule id="200541" level="3">
    <if_sid>200540</if_sid>
    <match>^Commandline: </match>
    <description>apt: was run as $(command).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="200542" level="5">
    <if_sid>200540</if_sid>
    <match>^Error: </match>
    <description>apt: the work on packages ended with an error.</description>
    <group>service_availability,</group>
  </rule>
</group>

<group name="syslog,packages,snap,">
  <rule id="200550" level="1" accuracy="0" noalert="1">
    <decoded_as>snapd</decoded_as>
    <description>snapd: all messages.</description>
  </rule>

  <rule id="200551" level="7">
    <if_sid>200550</if_sid>
    <action type="pcre2">^(?:Installing|Refreshing|Removing)$</action>
    <description>snap: $(action) $(package).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>
</group>
