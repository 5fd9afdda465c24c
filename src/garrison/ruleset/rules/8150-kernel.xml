<!-- The Linux kernel, AppArmor, and packet filters. -->

<group name="syslog,kernel,">
  <rule id="200600" level="1" accuracy="0" noalert="1">
    <decoded_as>kernel</decoded_as>
    <description>kernel: all messages.</description>
  </rule>

  <rule id="200601" level="5">
    <if_sid>200600</if_sid>
    <regex type="pcre2">\[\d+\]: segfault at |traps: \S+\[\d+\] (?:trap|general protection)</regex>
    <throttle timeframe="3600">process</throttle>
    <description>kernel: $(process) crashed.</description>
    <group>service_availability,pci_dss_10.6.1,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200602" level="10" frequency="6" timeframe="300">
    <if_matched_sid>200601</if_matched_sid>
    <same_field>process</same_field>
    <throttle timeframe="3600">process</throttle>
    <description>kernel: $(process) crashes repeatedly; somebody may be trying an exploit.</description>
    <mitre>
      <id>T1190</id>
    </mitre>
    <group>service_availability,attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200603" level="8">
    <if_sid>200600</if_sid>
    <match>Out of memory: Kill|Memory cgroup out of memory: Kill</match>
    <description>kernel: out of memory, $(process) was killed.</description>
    <mitre>
      <id>T1499</id>
    </mitre>
    <group>service_availability,pci_dss_10.6.1,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200604" level="8">
    <if_sid>200600</if_sid>
    <match>entered promiscuous mode</match>
    <description>kernel: the interface $(interface) entered promiscuous mode.</description>
    <mitre>
      <id>T1040</id>
    </mitre>
    <group>promisc,pci_dss_10.6.1,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200605" level="3">
    <if_sid>200600</if_sid>
    <match>left promiscuous mode</match>
    <description>kernel: the interface $(interface) left promiscuous mode.</description>
    <group>promisc,</group>
  </rule>

  <rule id="200606" level="3">
    <if_sid>200600</if_sid>
    <match>New USB device found, idVendor=</match>
    <description>kernel: the USB device $(usb_vendor):$(usb_product) was plugged in.</description>
    <mitre>
      <id>T1200</id>
    </mitre>
    <group>usb,</group>
  </rule>

  <rule id="200607" level="5">
    <if_sid>200600</if_sid>
    <match>USB Mass Storage device detected</match>
    <description>kernel: USB storage was plugged in.</description>
    <mitre>
      <id>T1091</id>
      <id>T1052.001</id>
    </mitre>
    <group>usb,</group>
  </rule>

  <rule id="200608" level="5">
    <if_sid>200600</if_sid>
    <match>apparmor="DENIED" </match>
    <throttle timeframe="3600">profile, action, file</throttle>
    <description>kernel: AppArmor denied $(action) to $(profile).</description>
    <group>access_denied,nist_800_53_AC.6,</group>
  </rule>

  <rule id="200609" level="8">
    <if_sid>200600</if_sid>
    <match>module verification failed|loading out-of-tree module taints kernel</match>
    <description>kernel: a module was loaded that is not signed or not part of the kernel.</description>
    <mitre>
      <id>T1547.006</id>
    </mitre>
    <group>kernel_module,pci_dss_10.6.1,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200610" level="7">
    <if_sid>200600</if_sid>
    <regex type="pcre2">(?i)I/O error, dev |Buffer I/O error on |EXT4-fs error |XFS \(.*(?:error|corrupt|fail|shut|Mounting |clean mount)|Remounting filesystem read-only|Medium Error</regex>
    <throttle timeframe="3600">device</throttle>
    <description>kernel: a disk or file system fails.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200611" level="2">
    <if_sid>200610</if_sid>
    <match>Mounting V|Ending clean mount|Unmounting Filesystem</match>
    <description>kernel: a file system was mounted or unmounted.</description>
  </rule>

  <rule id="200612" level="7">
    <if_sid>200600</if_sid>
    <match>possible SYN flooding on port</match>
    <throttle timeframe="3600">dstport?</throttle>
    <description>kernel: a flood of connections to port $(dstport).</description>
    <mitre>
      <id>T1499.001</id>
    </mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200613" level="7">
    <if_sid>200600</if_sid>
    <match>table full, dropping packet</match>
    <throttle timeframe="3600" />
    <description>kernel: connection tracking is full, packets are dropped.</description>
    <mitre>
      <id>T1499.001</id>
    </mitre>
    <group>service_availability,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200614" level="2">
    <if_sid>200600</if_sid>
    <match>Linux version </match>
    <description>kernel: the machine boots.</description>
    <group>boot,</group>
  </rule>

  <rule id="200615" level="2">
    <if_sid>200600</if_sid>
    <regex type="pcre2">(?i)\blink (?:is )?(?:not ready|down)\b</regex>
    <description>kernel: the link of $(interface) is down.</description>
    <group>network_link,</group>
  </rule>

  <rule id="200616" level="2">
    <if_sid>200600</if_sid>
    <regex type="pcre2">(?i)\blink (?:is up\b|becomes ready)</regex>
    <description>kernel: the link of $(interface) is up.</description>
    <group>network_link,</group>
  </rule>

  <rule id="200617" level="7" frequency="5" timeframe="300">
    <if_matched_sid>200615</if_matched_sid>
    <same_field>interface</same_field>
    <throttle timeframe="3600">interface</throttle>
    <description>kernel: the link of $(interface) is flapping.</description>
    <group>network_link,service_availability,</group>
  </rule>

  <rule id="200618" level="10">
    <if_sid>200600</if_sid>
    <regex type="pcre2">(?i)Remounting filesystem read-only|forced readonly|metadata I/O error[^\r\n]{0,200}Shutting down filesystem</regex>
    <description>kernel: a file system became read-only.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200619" level="10">
    <if_sid>200600</if_sid>
    <regex type="pcre2">Kernel panic - not syncing|\bOops: \d{4}|\bBUG: unable to handle|general protection fault: \d{4}</regex>
    <description>kernel: panic or internal error.</description>
    <mitre>
      <id>T1499.004</id>
    </mitre>
    <group>service_availability,pci_dss_10.6.1,</group>
  </rule>

  <rule id="200620" level="7">
    <if_sid>200600</if_sid>
    <regex type="pcre2">soft lockup - CPU#\d+|hard LOCKUP on cpu|task \S+ blocked for more than \d+ seconds|rcu_\w+ (?:self-)?detected stalls?</regex>
    <description>kernel: a processor or a task hangs.</description>
    <group>service_availability,</group>
  </rule>

  <rule id="200621" level="8">
    <if_sid>200600</if_sid>
    <regex type="pcre2">\[Hardware Error\]|Machine check events logged|EDAC \S+: \d+ [CU]E </regex>
    <description>kernel: memory or a processor reports faults.</description>
    <group>service_availability,hardware,</group>
  </rule>

  <rule id="200622" level="8">
    <if_sid>200600</if_sid>
    <regex type="pcre2">md/raid\S*: Disk failure on|kicking non-fresh \S+ from array</regex>
    <description>kernel: a disk of an array failed.</description>
    <group>service_availability,hardware,</group>
  </rule>

  <rule id="200623" level="8">
    <if_sid>200600</if_sid>
    <regex type="pcre2">Loading of (?:unsigned )?module[^\r\n]{0,64} is rejected|Lockdown: [^\r\n]{0,128} is restricted|Loading of unsigned module is restricted</regex>
    <match negate="yes">: hibernation is restricted</match>
    <description>kernel: it refuses a module, or it was locked against such changes.</description>
    <mitre>
      <id>T1547.006</id>
    </mitre>
    <group>kernel_module,access_denied,nist_800_53_SI.7,</group>
  </rule>

  <rule id="200624" level="3">
    <if_sid>200600</if_sid>
    <match>cpu clock throttled</match>
    <throttle timeframe="3600" />
    <description>kernel: a processor is too hot and slows down.</description>
    <group>hardware,</group>
  </rule>

  <rule id="200625" level="0">
    <if_sid>200604, 200605</if_sid>
    <field name="interface" type="pcre2">^(?:veth|vnet\d|tap\d)</field>
    <description>kernel: a virtual interface joined or left a bridge.</description>
  </rule>

  <rule id="200626" level="6">
    <if_sid>200600</if_sid>
    <match>apparmor="STATUS" operation="profile_remove"</match>
    <throttle timeframe="3600">file?</throttle>
    <description>kernel: an AppArmor profile was removed.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="200630" level="5">
    <if_sid>200600</if_sid>
    <match>avc:  denied </match>
    <throttle timeframe="3600">process?, action?</throttle>
    <description>kernel: SELinux denied $(action) to $(process).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>
</group>

<group name="firewall,">
  <rule id="200650" level="1" accuracy="0" noalert="1">
    <category>firewall</category>
    <description>Packet filter: all messages.</description>
  </rule>

  <rule id="200651" level="2">
    <if_sid>200650</if_sid>
    <action type="pcre2">(?i)^(?:block|drop|reject|den|[DR]$)</action>
    <description>Packet filter: a packet from $(srcip) to $(dstip) was blocked ($(protocol) $(dstport)).</description>
    <group>firewall_drop,</group>
  </rule>

  <rule id="200652" level="10" frequency="18" timeframe="45">
    <if_matched_sid>200651</if_matched_sid>
    <same_srcip />
    <throttle timeframe="3600" series="scan">srcip</throttle>
    <description>Packet filter: many packets of $(srcip) were dropped.</description>
    <mitre>
      <id>T1046</id>
    </mitre>
    <group>multiple_drops,recon,pci_dss_10.6.1,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200653" level="10" frequency="8" timeframe="45">
    <if_matched_sid>200651</if_matched_sid>
    <same_srcip />
    <distinct>dstport</distinct>
    <throttle timeframe="3600" series="scan">srcip, dstip?</throttle>
    <dstport type="pcre2">.</dstport>
    <description>Packet filter: $(srcip) scans ports.</description>
    <mitre>
      <id>T1046</id>
    </mitre>
    <group>port_scan,recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="200654" level="0">
    <if_sid>200650</if_sid>
    <action type="pcre2">(?i)^(?:allow|accept|pass|audit|A$)</action>
    <description>Packet filter: a packet was let through.</description>
  </rule>

  <rule id="200655" level="2">
    <if_sid>200650</if_sid>
    <match> OUT= </match>
    <description>Packet filter: a packet from $(srcip) was logged without an action.</description>
  </rule>

  <rule id="200656" level="10" frequency="8" timeframe="45">
    <match> SYN </match>
    <if_matched_sid>200655</if_matched_sid>
    <same_srcip />
    <distinct>dstport</distinct>
    <throttle timeframe="3600" series="scan">srcip, dstip?</throttle>
    <description>Packet filter: $(srcip) scans ports.</description>
    <mitre><id>T1046</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>
