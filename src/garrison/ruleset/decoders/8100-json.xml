<!-- Any log that is one JSON object: its members become fields, nested names joined with dots. -->
<!-- Test lines: recorded from Samba 4.22.11. Written for systemd 258 and Docker 28. -->

<!-- Samba's audit of logins in JSON. -->
<decoder name="samba">
  <prematch type="pcre2">^\s*\{"timestamp": ?"[^"]*", ?"type": ?"(?:Authentication|(?:KDC )?Authorization|dsdbChange|groupChange|passwordChange)"</prematch>
</decoder>

<decoder name="samba">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^\s*\{"timestamp": ?"[^"]*", ?"type": ?"(?:Authentication|(?:KDC )?Authorization|dsdbChange|groupChange|passwordChange)"</prematch>
</decoder>

<decoder name="our-samba-json">
  <parent>samba</parent>
  <prematch type="pcre2">^\s*\{</prematch>
  <plugin_decoder>JSON_Decoder</plugin_decoder>
</decoder>

<decoder name="our-samba-json">
  <parent>samba</parent>
  <regex type="pcre2">"remoteAddress": ?"ipv[46]:(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+)"</regex>
  <order>srcip, srcport</order>
</decoder>

<!-- An entry of `journalctl -o json`, or of Docker's json-file log. The decoders run again on the text inside. -->
<decoder name="json">
  <prematch type="pcre2">^\{(?:"log": ?"|.*"(?:__REALTIME_TIMESTAMP|__CURSOR|_TRANSPORT)" ?:)</prematch>
  <plugin_decoder>Envelope_Decoder</plugin_decoder>
</decoder>

<decoder name="json">
  <prematch type="pcre2">^\s*\{\s*"</prematch>
  <plugin_decoder>JSON_Decoder</plugin_decoder>
</decoder>

<!-- JSON behind a syslog header. -->
<decoder name="json">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^\s*\{\s*"</prematch>
  <plugin_decoder>JSON_Decoder</plugin_decoder>
</decoder>

<!-- JSON behind the marker that rsyslog and syslog-ng use. -->
<decoder name="json">
  <program_name type="pcre2">^</program_name>
  <prematch type="pcre2">^ ?@cee: ?</prematch>
  <plugin_decoder offset="after_prematch">JSON_Decoder</plugin_decoder>
</decoder>
