<!-- Firewalls, routers and hypervisors. Most formats have two roots, because a relay may add a program name. -->
<!--
  Test lines: written for FortiOS 7, PAN-OS 10 and 11, Check Point R81, ASA 9, FTD 7, IOS XE 17, Proxmox VE 8, RouterOS 7, pfSense 2.8,
  OPNsense 25, UniFi Network 9, vSphere 8 and Suricata 7. No real device was available.
-->

<!-- CEF and LEEF of any product. -->
<decoder name="cef">
  <prematch type="pcre2">^(?:CEF|LEEF): ?\d[\d.]*\|</prematch>
</decoder>

<decoder name="cef">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^(?:CEF|LEEF): ?\d[\d.]*\|</prematch>
</decoder>

<!-- RouterOS may name the user and the address only in its message. -->
<decoder name="our-cef-fields">
  <parent>cef</parent>
  <plugin_decoder>CEF_Decoder</plugin_decoder>
</decoder>

<decoder name="our-cef-fields">
  <parent>cef</parent>
  <regex type="pcre2">^CEF: ?\d\|MikroTik\|.*?[ |]msg=(?:login failure for )?user (.*?)(?: logged (?:in|out))? from ([0-9a-fA-F.:]*[0-9a-fA-F]) via [\w-]+\s*$</regex>
  <order>dstuser, srcip</order>
</decoder>

<!-- System events of PAN-OS do the same. The last address counts, because the client chooses the user name. -->
<decoder name="our-cef-fields">
  <parent>cef</parent>
  <regex type="pcre2">^[^|]*\|Palo Alto Networks\|(?>.{0,400}?[|=]SYSTEM\|)(?>.*?msg=)"?(?:failed authentication|authenticated) for user '([^']*)'.*From: ([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>dstuser, srcip</order>
</decoder>

<!-- FortiGate may name the address of an administrator only in `sproc`. -->
<decoder name="our-cef-fields">
  <parent>cef</parent>
  <regex type="pcre2">^CEF: ?\d\|Fortinet\|(?!.*[ |]src=).*?[ |]sproc=(?:\w+\()?(\d+\.[\d.]+)</regex>
  <order>srcip</order>
</decoder>

<!-- UniFi OS names it at the end of its message. -->
<decoder name="our-cef-fields">
  <parent>cef</parent>
  <regex type="pcre2">^CEF:0\|Ubiquiti\|(?!.*[ |]src=).*(?:Source IP:|logged in from) (\d+\.[\d.]+\d)\.?\s*$</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-cef-fields">
  <parent>cef</parent>
  <regex type="pcre2">^LEEF:[^|]*\|Check Point\|.*?[\t|]service=(\d+)</regex>
  <order>dstport</order>
</decoder>

<!-- FortiGate:  date=2026-11-25 time=10:00:00 devname="gate" logid="0100032002" type="event" ... -->
<decoder name="fortigate">
  <prematch type="pcre2">^ ?(?:date|logver|devname|devid|i?time|timestamp|eventtime)=.{0,400}?\blogid="?\d</prematch>
</decoder>

<decoder name="fortigate">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^ ?(?:date|logver|devname|devid|i?time|timestamp|eventtime)=.{0,400}?\blogid="?\d</prematch>
</decoder>

<!-- Changes of the configuration name the address only in `ui`. The pattern skips quoted values. -->
<decoder name="our-fortigate-fields">
  <parent>fortigate</parent>
  <plugin_decoder>KeyValue_Decoder</plugin_decoder>
</decoder>

<decoder name="our-fortigate-fields">
  <parent>fortigate</parent>
  <regex type="pcre2">^(?:[^"]*"[^"\\]*(?:\\.[^"\\]*)*")*?[^"]*? ui="?\w+\(([0-9a-fA-F.:]*[0-9a-fA-F])\)</regex>
  <order>ui_address</order>
</decoder>

<!-- PAN-OS: values separated by commas, in the order of the "Syslog Field Descriptions". -->
<decoder name="panos">
  <prematch type="pcre2">^\d*,\d{4}[/-]\d\d[/-]\d\d[ T][^,]+,[^,]*,[A-Z-]{4,16},</prematch>
</decoder>

<decoder name="panos">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^\d*,\d{4}[/-]\d\d[/-]\d\d[ T][^,]+,[^,]*,[A-Z-]{4,16},</prematch>
</decoder>

<decoder name="our-panos-session">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}(?:TRAFFIC|THREAT|DECRYPTION|SCTP|GTP|START|END),</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){2}([^,]*),([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){2}([^,]*),([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){11}([^,]*),([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){3}([^,]*),([^,]*)</regex>
  <order>type, subtype, srcip, dstip, rule, srcuser, srcport, dstport, protocol, action</order>
</decoder>

<decoder name="our-panos-session">
  <parent>panos</parent>
  <regex type="pcre2">^(?:[^,]*,){3}THREAT,(?:(?:"(?:[^"]|"")*+"|[^,]*+),){27}(?|"((?:[^"]|"")*+)"|([^,]*+)),(?|"((?:[^"]|"")*+)"|([^,]*+)),(?:"(?:[^"]|"")*+"|[^,]*+),(\w*)</regex>
  <order>url, signature, severity</order>
</decoder>

<decoder name="our-panos-session">
  <parent>panos</parent>
  <regex type="pcre2">^(?:(?:"(?:[^"]|"")*+"|[^,]*+),){13}([^,]+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-panos-system">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}SYSTEM,</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){3}([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){4}([^,]*),(?|"((?:[^"]|"")*+)"|([^,]*+))</regex>
  <order>type, subtype, id, severity, message</order>
</decoder>

<decoder name="our-panos-system">
  <parent>panos</parent>
  <regex type="pcre2">^.{0,400}?(?|for user '([^']+)|(?:for user|[,\"]User) ([^' ]*[^' .]))</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-panos-system">
  <parent>panos</parent>
  <regex type="pcre2">^.*(?:[Ff]rom: |logged (?:in|out) via \w+ from |When authenticating user \S+ from '?)([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-panos-config">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}CONFIG,</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){3}([^,]*),(?:"(?:[^"]|"")*+"|[^,]*+),([^,]*),([^,]*),(?:"(?:[^"]|"")*+"|[^,]*+),([^,]*),(?|"((?:[^"]|"")*+)"|([^,]*+))</regex>
  <order>type, srcip, action, srcuser, status, path</order>
</decoder>

<decoder name="our-panos-user">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}(?:USERID|AUTH|AUTHENTICATION),</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),(?:[^,]*,){4}([0-9a-fA-F.:]*[0-9a-fA-F]),([^,]*)</regex>
  <order>type, srcip, dstuser</order>
</decoder>

<decoder name="our-panos-host">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}HIP-?MATCH,</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),(?:[^,]*,){3}([^,]*),(?:[^,]*,){3}(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]),</regex>
  <order>type, srcuser, srcip</order>
</decoder>

<decoder name="our-panos-correlation">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}CORRELATION,</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),(?:[^,]*,){3}(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]),([^,]*),[^,]*,([^,]*),([^,]*),(?:[^,]*,){7}([^,]*)</regex>
  <order>type, srcip, srcuser, subtype, severity, signature</order>
</decoder>

<decoder name="our-panos-vpn">
  <parent>panos</parent>
  <prematch type="pcre2">^(?:[^,]*,){3}GLOBALPROTECT,</prematch>
  <regex type="pcre2">^(?:[^,]*,){3}([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){4}([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){3}(?|"((?:[^"]|"")*+)"|([^,]*+)),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){2}([^,]*),(?:(?:"(?:[^"]|"")*+"|[^,]*+),){12}(\w*)</regex>
  <order>type, id, dstuser, srcip, status</order>
</decoder>

<!--
  Check Point Log Exporter, in the formats syslog and splunk. The first has its fields in place of structured data.
-->
<decoder name="checkpoint">
  <prematch type="pcre2">^(?:\x3c\d+>)?(?:1 )?(?:\S+ ){0,2}CheckPoint \d+ - \[|^time=\d+\|hostname=</prematch>
  <plugin_decoder>KeyValue_Decoder</plugin_decoder>
</decoder>

<!-- Relays rewrite the header in many ways, so the first fields identify the product too. -->
<decoder name="checkpoint">
  <prematch type="pcre2">^[^\["]{0,128}\[(?:\w+@2620 )?(?:\w+[:=]"[^"]*";? ){0,16}?loguid[:=]"\{0x|^[^\["]{0,128}\[Fields@1\.3\.6\.1\.4\.1\.2620 </prematch>
  <plugin_decoder>KeyValue_Decoder</plugin_decoder>
</decoder>

<decoder name="checkpoint">
  <program_name type="pcre2">^CheckPoint$</program_name>
  <plugin_decoder>KeyValue_Decoder</plugin_decoder>
</decoder>

<!-- Cisco ASA and FTD:  %ASA-4-106023: Deny tcp src outside:203.0.113.9/4001 dst inside:192.0.2.1/22 ... -->
<decoder name="cisco-firewall">
  <prematch type="pcre2">^(?:[\w :.*+/\[\]-]{0,120}: ?|(?:[\dTZ:-]{20} [\w.-]+ )?[\w-]+ |[A-Z][a-z]{2} [ \d]?\d \d{4} [\d:.Z+-]{8,24} (?:[\w.-]+ {1,2})?)?%(?:ASA|FTD|NGIPS)-(?:[a-z]*-)?\d-\d{6}</prematch>
</decoder>

<decoder name="cisco-firewall">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^(?:[\w :.*+/\[\]-]{0,120}: ?|(?:[\dTZ:-]{20} [\w.-]+ )?[\w-]+ |[A-Z][a-z]{2} [ \d]?\d \d{4} [\d:.Z+-]{8,24} (?:[\w.-]+ {1,2})?)?%(?:ASA|FTD|NGIPS)-(?:[a-z]*-)?\d-\d{6}</prematch>
</decoder>

<decoder name="our-cisco-firewall-event">
  <parent>cisco-firewall</parent>
  <prematch type="pcre2">^[^%]*%\S+-4300\d\d</prematch>
  <regex type="pcre2">^[^%]*%\w+-(?:[a-z]*-)?(\d)-(\d{6}):? *(.{0,200})</regex>
  <order>severity, id, message</order>
</decoder>

<decoder name="our-cisco-firewall-event">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">SrcIP: ([0-9a-fA-F.:]*[0-9a-fA-F]), DstIP: ([0-9a-fA-F.:]*[0-9a-fA-F])(?:, SrcPort: (\d+), DstPort: (\d+))?</regex>
  <order>srcip, dstip, srcport, dstport</order>
</decoder>

<decoder name="our-cisco-firewall-event">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">(?:AccessControlRuleAction|InlineResult|FileAction): ([^,]+)</regex>
  <order>action</order>
</decoder>

<decoder name="our-cisco-firewall-event">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">, (?:Message|ThreatName): ([^,]+)</regex>
  <order>signature</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\w+-(?:[a-z]*-)?(\d)-(\d{6}):? *(.{0,200})</regex>
  <order>severity, id, message</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^(?:(?!Uname: ).)*?(?:\b(?:src|from|for|client|IP|faddr|Addr|flow|address:|packet:|SRC|from laddr|between|local-host|configuration:|Host|added:) |(?:denied|permitted) \w+ (?:for user \S+ )?|Peer\[|-304001: (?:\S+@)?|Remote:)(?:= |[\x3c(])?(?:[A-Za-z][\w.-]*[:/]|[\w-]+[:/])??(\d+\.\d+\.\d+\.\d+|[0-9a-f]{1,4}:[0-9a-f]{0,4}:[0-9a-f:]+)(?:[/(](\d+))?</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">(?: dst| to| ->) (?:[A-Za-z][\w.-]*[:/]|[\w-]+[:/])??(\d+\.\d+\.\d+\.\d+|[0-9a-f]{1,4}:[0-9a-f]{0,4}:[0-9a-f:]+)(?:[/(](\w+))?</regex>
  <order>dstip, dstport</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-1130\d\d.*: user IP = ([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^.*?\b(?|User \x3c([^>]{1,256})>|(?:[Uu]ser(?:name)? (?:= |['"\x3c])|Uname: |Group \S+ User (?!\x3c)|(?:failed\.|DAP:) User |for user )([^\s'",>]+))</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^(]* src [^\s(]+\(\w+\\([^),]+)</regex>
  <order>srcuser</order>
</decoder>

<!-- AAA messages. The client chooses its user name, so the name ends at the last separator of its message. -->
<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-1130(?:0[458]|1[2-7]):.*?[:,] [Uu]ser = (?|(.*?) ?: user IP = \S+|(.*\S))\s*$</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-(?:11300[67]|113021|10903[134]|77200[346]):.*?(?:\b[Uu]ser|login for) ['"]?(\S*[^\s,.'"])</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-(?:751011:.*? Username:|716039:.*?\buser = )([^\s,]+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-(?:1130(?:14|22)):.*?[ :]server (?:= )?([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>server</order>
</decoder>

<decoder name="our-cisco-firewall-line">
  <parent>cisco-firewall</parent>
  <regex type="pcre2">^[^%]*%\S+-308001:.*\(from (?:\w+ )?([0-9a-fA-F.:]*[0-9a-fA-F])\)</regex>
  <order>srcip</order>
</decoder>

<!-- The audit log of Cisco Secure Firewall Management Center: `host: user@address, subsystem, action`. -->
<decoder name="cisco-management">
  <program_name type="pcre2">\.(?:cgi|pl)$|^sfdccsm$|^FMC</program_name>
  <prematch type="pcre2">^(?:\[[\w-]+\] )?(?:[\w.-]+: ){0,2}[^,]+@[\w .:]+, [A-Z]</prematch>
</decoder>

<decoder name="our-cisco-management-login">
  <parent>cisco-management</parent>
  <prematch type="pcre2">, Login, Login </prematch>
  <regex type="pcre2">^(?:\[[\w-]+\] )?(?:[\w.-]+: ){0,2}(.*)@(?:(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])|[\w ]+), Login, (Login \w+)</regex>
  <order>dstuser, srcip, action</order>
</decoder>

<decoder name="our-cisco-management-action">
  <parent>cisco-management</parent>
  <regex type="pcre2">^(?:\[[\w-]+\] )?(?:[\w.-]+: ){0,2}([^,]*)@(?:(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])|[\w ]+), ([^,]*), (.{0,199}\S)</regex>
  <order>srcuser, srcip, subsystem, action</order>
</decoder>

<!-- Cisco IOS. Counters, a name and a time may precede %SEC_LOGIN-4-LOGIN_FAILED: ... -->
<decoder name="cisco-ios">
  <prematch type="pcre2">^(?:[\w :.*+/\[\]-]{0,120}: ?)?%[A-Z][\w-]{1,40}-\d-[A-Z]\w+ ?: </prematch>
</decoder>

<decoder name="cisco-ios">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^(?:[\w :.*+/\[\]-]{0,120}: ?)?%[A-Z][\w-]{1,40}-\d-[A-Z]\w+ ?: </prematch>
</decoder>

<decoder name="our-cisco-ios-fields">
  <parent>cisco-ios</parent>
  <regex type="pcre2">^[^%]*%([\w-]+?)-(\d)-(\w+) ?: (.{0,200})</regex>
  <order>facility, severity, id, message</order>
</decoder>

<decoder name="our-cisco-ios-fields">
  <parent>cisco-ios</parent>
  <regex type="pcre2">^(?!.*CFGLOG_LOGGEDCMD: User:).*(?:\[Source: | from (?:host )?|vty\d+ \(|tty session \d+\(|[Ii]nitiator \()(\d+\.\d+\.\d+\.\d+|[0-9A-Fa-f]{1,4}:[0-9A-Fa-f]{0,4}:[0-9A-Fa-f:]+)</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-cisco-ios-fields">
  <parent>cisco-ios</parent>
  <regex type="pcre2">(?:\[user: |User:|User '?|username: )([^\s\]']+)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-cisco-ios-fields">
  <parent>cisco-ios</parent>
  <regex type="pcre2"> (?:by|as) (\S+) on (?:vty|con)</regex>
  <order>srcuser</order>
</decoder>

<decoder name="our-cisco-ios-fields">
  <parent>cisco-ios</parent>
  <regex type="pcre2">^[^%]*%[\w-]+ACCESSLOG\w*: .{0,80}?list \S+ (denied|permitted) (?:(\w+) )?(\d+\.\d+\.\d+\.\d+|[0-9A-Fa-f]{1,4}:[0-9A-Fa-f]{0,4}:[0-9A-Fa-f:]+)(?:\((\d+)\))?(?:[^>]*> (\d+\.\d+\.\d+\.\d+|[0-9A-Fa-f]{1,4}:[0-9A-Fa-f]{0,4}:[0-9A-Fa-f:]+)(?:\((\d+)\))?)?</regex>
  <order>action, protocol, srcip, srcport, dstip, dstport</order>
</decoder>

<!--
  MikroTik RouterOS, with or without topics:  system,error,critical login failure for user ana from ... via ssh
-->
<decoder name="mikrotik">
  <prematch type="pcre2">^(?:[\w .-]{1,80} by [\w./-]*(?:winbox|ssh|web|api|tcp-msg)[\w./()-]*:[\w.-]+@|(?:[\d-]{10} [\d:]{8} )?[a-z0-9-]+,(?:[a-z0-9-]+,)*(?:info|warning|error|critical|account)\b|denied winbox/dude connect from |login failure for user .* via [\w-]+\s*$|user \S+ logged (?:in|out) from \S+ via |(?:[\w !:-]{1,64}: )?in:\S.{0,64} out:)</prematch>
</decoder>

<decoder name="mikrotik">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^(?:[\w .-]{1,80} by [\w./-]*(?:winbox|ssh|web|api|tcp-msg)[\w./()-]*:[\w.-]+@|(?:[\d-]{10} [\d:]{8} )?[a-z0-9-]+,(?:[a-z0-9-]+,)*(?:info|warning|error|critical|account)\b|denied winbox/dude connect from |login failure for user .* via [\w-]+\s*$|user \S+ logged (?:in|out) from \S+ via |(?:[\w !:-]{1,64}: )?in:\S.{0,64} out:)</prematch>
</decoder>

<!-- The client chooses the user name, so no other pattern may search this line. -->
<decoder name="our-mikrotik-failure">
  <parent>mikrotik</parent>
  <prematch type="pcre2">^.{0,80}?login failure for user </prematch>
  <regex type="pcre2">^(?>.*?login failure for user )(.*?)(?: from (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]))? via ([\w-]+)\s*$</regex>
  <order>dstuser, srcip, method</order>
</decoder>

<decoder name="our-mikrotik-packet">
  <parent>mikrotik</parent>
  <prematch type="pcre2">\bin:\S.{0,64} out:.{0,200} proto </prematch>
  <regex type="pcre2">^.{0,400}? proto (\w+)(?: \([^)]*\))?, (?|\[([0-9a-fA-F.:]*[0-9a-fA-F])\]|([\d.]+))(?::(\d+))?->(?|\[([0-9a-fA-F.:]*[0-9a-fA-F])\]|([\d.]+))(?::(\d+))?</regex>
  <order>protocol, srcip, srcport, dstip, dstport</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2">^.{0,80}?user (.*?)(?: logged (?:in|out))? from ([0-9a-fA-F.:]*[0-9a-fA-F]) via ([\w-]+)\s*$</regex>
  <order>dstuser, srcip, method</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2"> (?:added|changed|removed|moved) by (?:\S*?:)?([\w.-]+)(?:@([0-9a-fA-F.:]*[0-9a-fA-F])|\s|$)</regex>
  <order>srcuser, srcip</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2">^\S+ \x3c(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])>: user (.*) authentication failed</regex>
  <order>srcip, dstuser</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2">(?:denied winbox/dude connect| logged in, \S+) from (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\s*$</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2">^\S+ (\S+) logged in, </regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-mikrotik-line">
  <parent>mikrotik</parent>
  <regex type="pcre2">^(?:\S+ )?user (\S+) (?:added|changed|removed) by </regex>
  <order>dstuser</order>
</decoder>

<!-- pfSense and OPNsense. The packet rules of 8150-kernel.xml judge filterlog. -->
<decoder name="filterlog">
  <program_name type="pcre2">^filterlog$</program_name>
  <type>firewall</type>
</decoder>

<decoder name="our-filterlog-packet">
  <parent>filterlog</parent>
  <regex type="pcre2">^(?:[^,]*,){4}([^,]*),[^,]*,([^,]*),([^,]*),(?|4,(?:[^,]*,){7}([^,]*),|6,(?:[^,]*,){3}([^,]*),[^,]*,)\d+,([0-9a-fA-F.:]*[0-9a-fA-F]),([0-9a-fA-F.:]*[0-9a-fA-F])(?:,(\d+),(\d+))?</regex>
  <order>interface, action, direction, protocol, srcip, dstip, srcport, dstport</order>
</decoder>

<decoder name="pfsense">
  <program_name type="pcre2">^(?:php(?:-fpm|-cgi)?|audit|opnsense|config)$</program_name>
  <prematch type="pcre2">^\s*(?:/[\w/.-]+: |user \S)</prematch>
</decoder>

<decoder name="our-pfsense-fields">
  <parent>pfsense</parent>
  <regex type="pcre2">^(?|.{0,200}?(?:for|user) '(.*)'|\s*user ([^\s@]+))</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-pfsense-fields">
  <parent>pfsense</parent>
  <regex type="pcre2">^(?|.*' from:? ([0-9a-fA-F.:]*[0-9a-fA-F])|(?:.{0,200}?Change: |\s*user (?!.* authenticat))[^\s@]+@([0-9a-fA-F.:]*[0-9a-fA-F]))</regex>
  <order>srcip</order>
</decoder>

<decoder name="our-pfsense-fields">
  <parent>pfsense</parent>
  <regex type="pcre2">^\S+ Configuration Change: ([^\s@]+)@</regex>
  <order>srcuser</order>
</decoder>

<decoder name="sshguard">
  <program_name type="pcre2">^sshguard$</program_name>
</decoder>

<decoder name="our-sshguard-address">
  <parent>sshguard</parent>
  <regex type="pcre2">^(?:Blocking|Attack from) "([0-9a-fA-F.:]*[0-9a-fA-F])</regex>
  <order>srcip</order>
</decoder>

<!-- Dropbear, the SSH server of UniFi access points and other small devices. -->
<decoder name="dropbear">
  <program_name type="pcre2">^dropbear$</program_name>
</decoder>

<decoder name="our-dropbear-login">
  <parent>dropbear</parent>
  <regex type="pcre2"> for '([^']*)'</regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-dropbear-login">
  <parent>dropbear</parent>
  <regex type="pcre2">^.* from \x3c?([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+)</regex>
  <order>srcip, srcport</order>
</decoder>

<!-- ESXi and vCenter. -->
<decoder name="vsphere">
  <program_name type="pcre2">(?i)^(?:hostd|vpxd(?:-main)?|vpxa|vobd|shell|esxshell|dcui|websso|(?-i:SSH))$</program_name>
</decoder>

<!-- The audit file of vCenter's single sign-on. -->
<decoder name="vsphere">
  <prematch type="pcre2">"type":"com\.vmware\.sso\.</prematch>
</decoder>

<decoder name="our-vsphere-fields">
  <parent>vsphere</parent>
  <regex type="pcre2">^.{0,600}?(?|password for user (.{1,256}) from ([0-9a-fA-F.:]*[0-9a-fA-F])|Cannot login(?: user)? (.{1,256})@(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])(?:[\]:\s]|$)|[ \["]User (\S{1,256})@([0-9a-fA-F.:]*[0-9a-fA-F])(?:[\]:\s]|$)|(?:Failed|Successful) login (\S+) from ([0-9a-fA-F.:]*[0-9a-fA-F])|SSH (?:login has failed|session was (?:opened|closed)) for .(\S+)@([0-9a-fA-F.:]*[0-9a-fA-F])|Authentication of user (\S+) |user account .([^\s\x27]+). has been locked)</regex>
  <order>dstuser, srcip</order>
</decoder>

<decoder name="our-vsphere-fields">
  <parent>vsphere</parent>
  <regex type="pcre2">^.*?\[(?|vim\.event\.(\w+)|(esx\.[\w.]+))\]</regex>
  <order>id</order>
</decoder>

<decoder name="our-vsphere-fields">
  <parent>vsphere</parent>
  <regex type="pcre2">^\[([\w.@\\-]+)\]: (.*\S)</regex>
  <order>srcuser, command</order>
</decoder>

<decoder name="our-vsphere-fields">
  <parent>vsphere</parent>
  <regex type="pcre2">^(?|[^\[]*\[Originator@[^\]]* user=([^\s\]]+)|\s*Event (?:\[[^\]]*\] ){5}\[([^\]]+))</regex>
  <order>srcuser</order>
</decoder>

<!-- Proxmox VE, Backup Server and Mail Gateway. -->
<decoder name="proxmox">
  <program_name type="pcre2">^(?:pvedaemon|pmgdaemon|proxmox-backup-(?:api|proxy))$</program_name>
</decoder>

<decoder name="our-proxmox-fields">
  <parent>proxmox</parent>
  <regex type="pcre2">^authentication failure; rhost=\[?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\S* user=(\S*)</regex>
  <order>srcip, dstuser</order>
</decoder>

<decoder name="our-proxmox-fields">
  <parent>proxmox</parent>
  <regex type="pcre2">^(?:\S+ )?successful (?:openid )?auth for user '([^']*)'</regex>
  <order>dstuser</order>
</decoder>

<!-- Zeek's notice.log in its default format, with tabs. -->
<decoder name="zeek-notice">
  <prematch type="pcre2">^\d{10}\.\d{6}\t(?:[^\t]*\t){9}\w+::\w+\t</prematch>
  <regex type="pcre2">^(?:[^\t]*\t){10}([^\t]*)\t([^\t]*)\t[^\t]*\t([^\t]*)\t([^\t]*)</regex>
  <order>note, msg, src, dst</order>
</decoder>

<!-- Most other logs of Zeek begin with the connection. Only JSON names their further fields. -->
<decoder name="zeek-connection">
  <prematch type="pcre2">^\d{10}\.\d{6}\tC\w+\t</prematch>
  <regex type="pcre2">^\S+\t\S+\t(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\t(\d+)\t(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\t(\d+)</regex>
  <order>srcip, srcport, dstip, dstport</order>
</decoder>

<!-- The one-line alerts of Suricata and Snort. -->
<decoder name="ids-fast">
  <prematch type="pcre2">^(?:\[\w+\] )?(?:\[\*\*\] )?\[\d+:\d+:\d+\] .*\[Priority: </prematch>
</decoder>

<decoder name="ids-fast">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^(?:\[\w+\] )?(?:\[\*\*\] )?\[\d+:\d+:\d+\] .*\[Priority: </prematch>
</decoder>

<decoder name="our-ids-fast-alert">
  <parent>ids-fast</parent>
  <regex type="pcre2">^[^:]*:(\d+):\d+\] (.*?) (?:\[\*\*\] )?(?:\[Classification: [^\]]*\] )?\[Priority: (\d+)\]</regex>
  <order>id, signature, severity</order>
</decoder>

<decoder name="our-ids-fast-alert">
  <parent>ids-fast</parent>
  <regex type="pcre2">\] \{(\S+)\} ([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+) -> ([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+)</regex>
  <order>protocol, srcip, srcport, dstip, dstport</order>
</decoder>

<!-- Snort writes no ports for ICMP. -->
<decoder name="our-ids-fast-alert">
  <parent>ids-fast</parent>
  <regex type="pcre2">\] \{(\S+)\} (\d[\d.]+) -> (\d[\d.]+)\s*$</regex>
  <order>protocol, srcip, dstip</order>
</decoder>
