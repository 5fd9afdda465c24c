<!--
  VPN servers:
    openvpn[9]: 203.0.113.9:4000 TLS Error: TLS handshake failed       openvpn[9]: ana/203.0.113.9:4000 MULTI: Learn: 10.8.0.6 -> ...
    charon: 12[IKE] IKE_SA office[3] established between 192.0.2.1[gate]...203.0.113.9[ana]
  The kernel writes the messages of WireGuard.
-->

<decoder name="openvpn">
  <program_name type="pcre2">^(?:openvpn|ovpn-\S+)$</program_name>
</decoder>

<decoder name="our-openvpn-peer">
  <parent>openvpn</parent>
  <regex type="pcre2">^(?:([^\s/\[]{1,64})/)?(?:\[AF_INET6?\])?\[?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\]?:(\d{1,5}) </regex>
  <order>dstuser, srcip, srcport</order>
</decoder>

<decoder name="our-openvpn-peer">
  <parent>openvpn</parent>
  <regex type="pcre2"> \[([^\]\s]{1,64})\] Peer Connection Initiated with </regex>
  <order>dstuser</order>
</decoder>

<decoder name="our-openvpn-peer">
  <parent>openvpn</parent>
  <regex type="pcre2">^user '(.*)' (?:could not )?authenticate</regex>
  <order>dstuser</order>
</decoder>

<decoder name="charon">
  <program_name type="pcre2">^(?:charon(?:-systemd|-custom)?|ipsec)$</program_name>
</decoder>

<decoder name="our-charon-established">
  <parent>charon</parent>
  <prematch type="pcre2">IKE_SA \S+ established between </prematch>
  <regex type="pcre2">IKE_SA \S+ established between [0-9a-fA-F.:]+?\[[^\]]{0,128}\]\.\.\.(?:::ffff:)?([0-9a-fA-F.:]+)\[([^\]]{0,128})\]</regex>
  <order>srcip, dstuser</order>
</decoder>

<decoder name="our-charon-refused">
  <parent>charon</parent>
  <prematch type="pcre2">no (?:IKE|peer) config found for |failed for peer </prematch>
  <regex type="pcre2">config found for [0-9a-fA-F.:]+?\.\.\.(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])|failed for peer (\S{1,128})\s*$</regex>
  <order>srcip, dstuser</order>
</decoder>
