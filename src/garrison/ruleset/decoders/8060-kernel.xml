<!--
  The kernel's own messages, with or without the time since boot in front:
    [1234.567890] [UFW BLOCK] IN=eth0 OUT= MAC=... SRC=203.0.113.9 DST=192.0.2.1 LEN=40 ... PROTO=TCP SPT=4000 DPT=22 ...
    nginx[123]: segfault at 0 ip 00007f... sp 00007f... error 4 in libc.so[7f...]
-->
<!-- Test lines: written for Linux 6, AppArmor 4 and UniFi Network 9. -->

<decoder name="kernel">
  <program_name type="pcre2">^kernel$</program_name>
</decoder>

<!-- AppArmor and SELinux in the output of dmesg. -->
<decoder name="kernel">
  <prematch type="pcre2">^\[ *\d+\.\d+\] audit: type=\d</prematch>
</decoder>

<!-- UniFi gateways and dmesg show packets without a program name. -->
<decoder name="kernel">
  <prematch type="pcre2">^(?:[\w.-]+ )?(?:\[ *\d+\.\d+\] )?\[[\w -]{1,48}\] ?(?:DESCR="[^"]*" ?)?IN=\S* OUT=</prematch>
</decoder>

<!-- ulogd and D-Bus write packets and denials in the form of the kernel. -->
<decoder name="kernel">
  <program_name type="pcre2">^(?:ulogd|dbus-daemon)$</program_name>
  <prematch type="pcre2">IN=\S* OUT=|^apparmor="DENIED" </prematch>
</decoder>

<!-- A packet without a header, as `journalctl -o cat` shows it. -->
<decoder name="kernel">
  <prematch type="pcre2">^(?:\[ *\d+\.\d+\] )?[\w :-]{0,48}IN=\S* OUT=\S* (?:MAC|SRC|PHYSIN)=</prematch>
</decoder>

<!-- The firewall log of Proxmox VE. -->
<decoder name="kernel">
  <prematch type="pcre2">^\d+ \d \S+ \d\d/\w+/[\d:]+ [+-]\d+ (?:[\w -]+: )?(?:IN|OUT)=</prematch>
</decoder>

<!--
  The action is a word in the free prefix of the packet rule. UniFi writes one letter: Accept, Drop or Reject.
-->
<decoder name="our-kernel-firewall">
  <parent>kernel</parent>
  <type>firewall</type>
  <prematch type="pcre2">(?:IN|OUT)=\S* (?:\S+ ){0,9}?SRC=\S+ DST=\S</prematch>
  <regex type="pcre2">^[^=]{0,128}?(?|-([ADR])(?:-\d+)?\]|(?:\b|_)((?i:block|drop|reject|deny|denied|allow|accept|pass|audit)))</regex>
  <order>action</order>
</decoder>

<decoder name="our-kernel-firewall">
  <parent>kernel</parent>
  <regex type="pcre2"> SRC=(\S+) DST=(\S+) (?:\S+ ){0,32}?PROTO=(\S+)(?: SPT=(\d+) DPT=(\d+))?</regex>
  <order>srcip, dstip, protocol, srcport, dstport</order>
</decoder>

<decoder name="our-kernel-segfault">
  <parent>kernel</parent>
  <prematch type="pcre2">\S+\[\d+\]: segfault at |traps: \S+\[\d+\] </prematch>
  <regex type="pcre2">(?:^|\s)([^\s\[\]]+)\[(\d+)\](?:: segfault at | (?:trap|general protection))</regex>
  <order>process, pid</order>
</decoder>

<decoder name="our-kernel-wireguard">
  <parent>kernel</parent>
  <prematch type="pcre2">wireguard: \S+ Invalid </prematch>
  <regex type="pcre2"> from \[?(?:::ffff:)?([0-9a-fA-F.:]+)\]?:(\d+)</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-kernel-oom">
  <parent>kernel</parent>
  <prematch type="pcre2">[Oo]ut of memory: Kill(?:ed)? process </prematch>
  <regex type="pcre2">[Oo]ut of memory: Kill(?:ed)? process (\d+) \(([^)]*)\)</regex>
  <order>pid, process</order>
</decoder>

<decoder name="our-kernel-promiscuous">
  <parent>kernel</parent>
  <prematch type="pcre2"> (?:entered|left) promiscuous mode</prematch>
  <regex type="pcre2">(\S+?):? (?:entered|left) promiscuous mode</regex>
  <order>interface</order>
</decoder>

<decoder name="our-kernel-usb">
  <parent>kernel</parent>
  <prematch type="pcre2">\busb \S+: New USB device found, idVendor=</prematch>
  <regex type="pcre2">\busb (\S+): New USB device found, idVendor=([0-9a-fA-F]+), idProduct=([0-9a-fA-F]+)</regex>
  <order>usb_port, usb_vendor, usb_product</order>
</decoder>

<decoder name="our-kernel-apparmor">
  <parent>kernel</parent>
  <prematch type="pcre2">apparmor="DENIED" </prematch>
  <regex type="pcre2">apparmor="DENIED" operation="([^"]*)"</regex>
  <order>action</order>
</decoder>

<decoder name="our-kernel-apparmor">
  <parent>kernel</parent>
  <regex type="pcre2"> (?:profile|label)="([^"]*)"</regex>
  <order>profile</order>
</decoder>

<decoder name="our-kernel-apparmor">
  <parent>kernel</parent>
  <regex type="pcre2"> name="([^"]*)"</regex>
  <order>file</order>
</decoder>

<decoder name="our-kernel-selinux">
  <parent>kernel</parent>
  <prematch type="pcre2">avc:  denied </prematch>
  <regex type="pcre2">\{ ([\w ]{1,80}) \} for +pid=\d+ comm="([^"]*)"</regex>
  <order>action, process</order>
</decoder>

<decoder name="our-kernel-flood">
  <parent>kernel</parent>
  <prematch type="pcre2">[Pp]ossible SYN flooding on port </prematch>
  <regex type="pcre2">[Pp]ossible SYN flooding on port (?:\S*:)?(\d+)</regex>
  <order>dstport</order>
</decoder>

<decoder name="our-kernel-link">
  <parent>kernel</parent>
  <prematch type="pcre2">(?i)\blink (?:is )?(?:not ready|down|up|becomes ready)\b</prematch>
  <regex type="pcre2">(?i)(?:^| )([a-z][a-z0-9._-]{1,15}):? (?:NIC )?link (?:is )?(?:not ready|down|up|becomes ready)\b</regex>
  <order>interface</order>
</decoder>

<decoder name="our-kernel-filesystem">
  <parent>kernel</parent>
  <prematch type="pcre2">(?:EXT[234]-fs (?:error|warning)|XFS|BTRFS(?: \w+)?) \((?:device )?|I/O error,? (?:on )?dev(?:ice)? </prematch>
  <regex type="pcre2">(?:(?:EXT[234]-fs (?:error|warning)|XFS|BTRFS(?: \w+)?) \((?:device )?|I/O error,? (?:on )?dev(?:ice)? )([^):,\s]{1,32})</regex>
  <order>device</order>
</decoder>
