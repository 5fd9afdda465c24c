<!--
  Access logs in the common and the combined form, a virtual host in front or not:
    203.0.113.9 - - [25/Nov/2026:10:00:01 +0000] "GET /login?x=1 HTTP/1.1" 404 196 "-" "curl/8.5.0"
  `protocol` is the method and `id` the status code, as existing rules expect. Servers escape quotes inside the
  request, so it ends at the first bare one.
-->
<!--
  Test lines: recorded from nginx 1.26.3, Apache 2.4.71 and HAProxy 3.0.11. Written for Nginx Proxy Manager 2.
-->

<decoder name="web-accesslog">
  <type>web-log</type>
  <prematch type="pcre2">^(?:[\w.:-]++ )?(?:\d++\.[\d.]++|[0-9a-f]{0,4}:[0-9a-f]{0,4}:[0-9a-f:.]*+|[\w-]++\.[\w.-]++|localhost|unix:)(?:, [\w.:]++)* [^\s:]++ (?:""|(?:[^"\\]|\\.)+?) ?\[\d\d[\w/-]{8,9}[:T ]\d\d:\d\d:\d\d[\d .:Z+-]*+\] "</prematch>
</decoder>

<!-- The same behind a syslog header, with any tag. -->
<decoder name="web-accesslog">
  <program_name type="pcre2">^</program_name>
  <type>web-log</type>
  <prematch type="pcre2">^(?:[\w.:-]++ )?(?:\d++\.[\d.]++|[0-9a-f]{0,4}:[0-9a-f]{0,4}:[0-9a-f:.]*+|[\w-]++\.[\w.-]++|localhost|unix:)(?:, [\w.:]++)* [^\s:]++ (?:""|(?:[^"\\]|\\.)+?) ?\[\d\d[\w/-]{8,9}[:T ]\d\d:\d\d:\d\d[\d .:Z+-]*+\] "</prematch>
</decoder>

<!-- HAProxy with `option httplog`. -->
<decoder name="web-accesslog">
  <type>web-log</type>
  <prematch type="pcre2">^[0-9a-fA-F.:]*[0-9a-fA-F]:\d+ \[\d\d/\w+/[\d:.]+\] \S+ \S+ (?:[+-]?\d+/){4}</prematch>
</decoder>

<decoder name="web-accesslog">
  <program_name type="pcre2">^</program_name>
  <type>web-log</type>
  <prematch type="pcre2">^[0-9a-fA-F.:]*[0-9a-fA-F]:\d+ \[\d\d/\w+/[\d:.]+\] \S+ \S+ (?:[+-]?\d+/){4}</prematch>
</decoder>

<!-- Nginx Proxy Manager. -->
<decoder name="web-accesslog">
  <type>web-log</type>
  <prematch type="pcre2">^\[\d\d/\w+/[\d:]+ [+-]\d+\] [^"]{1,400}"[^"]*" \[Client </prematch>
</decoder>

<!--
  Access logs in JSON: an address, a request and a status under their usual names. Rule 201000 maps the names.
-->
<decoder name="web-accesslog">
  <type>web-log</type>
  <prematch type="pcre2">^ ?\{(?=.*"(?:status|status_code|statusCode|response_status|response_code|DownstreamStatus)" ?: ?"?\d)(?=.*"(?:request|http_request|http_uri|request_uri|requestUri|uri|url|path|original|RequestPath)" ?: ?")[^{]*?(?:"request":\{|"(?:source|client)": ?\{ ?)?"(?:remote_addr|remote_ip|remoteAddr|client_addr|client_address|clientIP|ip|remoteIP|remote_host|client_ip|clientip|client|ClientHost)" ?:</prematch>
</decoder>

<decoder name="web-accesslog">
  <program_name type="pcre2">^</program_name>
  <type>web-log</type>
  <prematch type="pcre2">^ ?\{(?=.*"(?:status|status_code|statusCode|response_status|response_code|DownstreamStatus)" ?: ?"?\d)(?=.*"(?:request|http_request|http_uri|request_uri|requestUri|uri|url|path|original|RequestPath)" ?: ?")[^{]*?(?:"request":\{|"(?:source|client)": ?\{ ?)?"(?:remote_addr|remote_ip|remoteAddr|client_addr|client_address|clientIP|ip|remoteIP|remote_host|client_ip|clientip|client|ClientHost)" ?:</prematch>
</decoder>

<decoder name="our-web-accesslog-json">
  <parent>web-accesslog</parent>
  <type>web-log</type>
  <prematch type="pcre2">^ ?\{</prematch>
  <plugin_decoder>JSON_Decoder</plugin_decoder>
</decoder>

<decoder name="our-web-accesslog-json">
  <parent>web-accesslog</parent>
  <regex type="pcre2">^.*?"(?:http_)?request" ?: ?"([A-Z]+) ((?:[^"\\ ]++|\\.| (?!HTTP/[0-9.]+"))*+)</regex>
  <order>protocol, url</order>
</decoder>

<decoder name="our-web-accesslog-json">
  <parent>web-accesslog</parent>
  <regex type="pcre2">^(?!.*"(?:request_uri" ?:|request" ?: ?"[A-Z]+ )).*"(?:query|query_string|args)" ?: ?"((?:[^"\\]++|\\.)++)"</regex>
  <order>url</order>
</decoder>

<decoder name="our-web-accesslog-haproxy">
  <parent>web-accesslog</parent>
  <type>web-log</type>
  <prematch type="pcre2">^[0-9a-fA-F.:]*[0-9a-fA-F]:\d+ \[\d\d/\w+/[\d:.]+\] \S+ \S+ (?:[+-]?\d+/){4}</prematch>
  <regex type="pcre2">^(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+) \S+ (\S+) (\S+) \S+ (-?\d+) [^"]*"(?:([A-Z]+) )?((?:[^"\\ ]++|\\.| (?!HTTP/[0-9.]+"))*+)</regex>
  <order>srcip, srcport, frontend, backend, id, protocol, url</order>
</decoder>

<decoder name="our-web-accesslog-proxy-manager">
  <parent>web-accesslog</parent>
  <type>web-log</type>
  <prematch type="pcre2">^\[\d\d/</prematch>
  <regex type="pcre2">^[^"]*? (\d{3}) - (\S+) \S+ \S+ "([^"]*)" \[Client (?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F])\][^"]*(?:"([^"]*)")?</regex>
  <order>id, protocol, url, srcip, user_agent</order>
</decoder>

<decoder name="our-web-accesslog-request">
  <parent>web-accesslog</parent>
  <type>web-log</type>
  <prematch type="pcre2">\] "[A-Za-z_-]+ [^"\\]*(?:\\.[^"\\]*)*" \d{3} </prematch>
  <regex type="pcre2">^(?:[\w.:-]++ (?=[\w-]*+[.:]))?(?:::ffff:)?([^\s,]++),? \S+ (?:""|(?:[^"\\]|\\.)+?) ?\[[^\[\]]{1,40}\] "([A-Za-z_-]+) ((?:[^"\\ ]++|\\.| (?!HTTP/[0-9.]+"))*+)(?: HTTP/[0-9.]+)?" (\d{3}) </regex>
  <order>srcip, protocol, url, id</order>
</decoder>

<decoder name="our-web-accesslog-request">
  <parent>web-accesslog</parent>
  <regex type="pcre2">" \d{3} \S+ "([^"\\]*(?:\\.[^"\\]*)*)" "([^"\\]*(?:\\.[^"\\]*)*)"</regex>
  <order>referrer, user_agent</order>
</decoder>

<decoder name="our-web-accesslog-request">
  <parent>web-accesslog</parent>
  <regex type="pcre2">^[^\["]*? - (\w[^\s\["]*) \[</regex>
  <order>srcuser</order>
</decoder>

<!-- Invalid requests: a TLS handshake on the plain port, the bytes of a scanner, or an empty request. -->
<decoder name="our-web-accesslog-other">
  <parent>web-accesslog</parent>
  <type>web-log</type>
  <prematch type="pcre2">\] "[^"\\]*(?:\\.[^"\\]*)*" \d{3} </prematch>
  <regex type="pcre2">^(?:[\w.:-]++ (?=[\w-]*+[.:]))?(?:::ffff:)?([^\s,]++),? \S+ (?:""|(?:[^"\\]|\\.)+?) ?\[[^\[\]]{1,40}\] "([^"\\]*(?:\\.[^"\\]*)*)" (\d{3}) </regex>
  <order>srcip, url, id</order>
</decoder>

<!--
  Error logs:
    [Sun Dec 04 04:47:44 2005] [error] [client 203.0.113.9] Directory index forbidden by rule: /var/www/html/
    [Fri Nov 25 10:00:01.123456 2026] [core:error] [pid 1:tid 2] [client 203.0.113.9:4000] AH00126: Invalid URI in request
    2026/11/25 10:00:01 [error] 12#12: *1 open() "/srv/x" failed (2: No such file or directory), client: 203.0.113.9, ...
-->
<decoder name="apache-errorlog">
  <type>web-log</type>
  <prematch type="pcre2">^(?:\[[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d [0-9:.]+ \d{4}\] )?\[(?:[a-z0-9_]*:)?(?:emerg|alert|crit|error|warn|notice|info|debug|trace\d)\] </prematch>
</decoder>

<decoder name="apache-errorlog">
  <program_name type="pcre2">^</program_name>
  <type>web-log</type>
  <prematch type="pcre2">^(?:\[[A-Z][a-z]{2} [\w :.]{20,28}\] )?\[(?:[a-z0-9_]*:[a-z]+\d?\] \[pid|[\w:]+\] \[client) </prematch>
</decoder>

<decoder name="our-apache-errorlog-line">
  <parent>apache-errorlog</parent>
  <type>web-log</type>
  <prematch type="pcre2">\[(?:[a-z0-9_]*:)?[a-z]+\d?\] </prematch>
  <regex type="pcre2">\[(?:[a-z0-9_]*:)?(emerg|alert|crit|error|warn|notice|info|debug|trace\d)\] </regex>
  <order>severity</order>
</decoder>

<decoder name="our-apache-errorlog-line">
  <parent>apache-errorlog</parent>
  <regex type="pcre2">\[(?:client|remote) (?:::ffff:)?([0-9a-fA-F.:]+?)(?::(\d{1,5}))?\]</regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-apache-errorlog-line">
  <parent>apache-errorlog</parent>
  <regex type="pcre2">\] (AH\d{5}): </regex>
  <order>id</order>
</decoder>

<decoder name="our-apache-errorlog-line">
  <parent>apache-errorlog</parent>
  <regex type="pcre2">\] AH01(?:61[78]|631|79[04]): user `?(.{1,128}?)(?:: authentication failure|: authorization failure|: password mismatch|' in realm| not found)</regex>
  <order>dstuser</order>
</decoder>

<decoder name="nginx-errorlog">
  <type>web-log</type>
  <prematch type="pcre2">^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d \[[a-z]+\] \d+#\d+: </prematch>
</decoder>

<decoder name="nginx-errorlog">
  <program_name type="pcre2">^</program_name>
  <type>web-log</type>
  <prematch type="pcre2">^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d \[[a-z]+\] \d+#\d+: </prematch>
</decoder>

<decoder name="our-nginx-errorlog-line">
  <parent>nginx-errorlog</parent>
  <type>web-log</type>
  <prematch type="pcre2">^\S+ \S+ \[[a-z]+\] </prematch>
  <regex type="pcre2">^\S+ \S+ \[([a-z]+)\] </regex>
  <order>severity</order>
</decoder>

<!-- A quoted path may contain ", client: ". Such a line gives an address only if it names one client. -->
<decoder name="our-nginx-errorlog-line">
  <parent>nginx-errorlog</parent>
  <regex type="pcre2">^(?:\S+ \S+ \S+ \S+ \*\d+ (?:user "[^:]*?(?:: password mismatch)?|(?:limiting|client login failed:) .*?|[^"]*?)|(?!(?>.*?, client: ).*, client: ).*?), client: (?:::ffff:)?([0-9a-fA-F.:]+)(?: using starttls)?, server: </regex>
  <order>srcip</order>
</decoder>

<decoder name="our-nginx-errorlog-line">
  <parent>nginx-errorlog</parent>
  <regex type="pcre2">^(?>.*?, request: ")([A-Z]+) ((?:[^"\\ ]++|\\.| (?!HTTP/[0-9.]+"))*+)(?: HTTP/[0-9.]+)?"</regex>
  <order>protocol, url</order>
</decoder>

<decoder name="our-nginx-errorlog-line">
  <parent>nginx-errorlog</parent>
  <regex type="pcre2">^\S+ \S+ \S+ \S+ \*\d+ (?:user|client login failed: .*?, login:) "([^"]*)"</regex>
  <order>dstuser</order>
</decoder>

<!-- The other messages of HAProxy. -->
<decoder name="haproxy">
  <program_name type="pcre2">^haproxy$</program_name>
</decoder>

<!-- TCP sessions and connection errors in the format `raw`, as containers write them. -->
<decoder name="haproxy">
  <prematch type="pcre2">^[0-9a-fA-F.:]+ \[\d\d/\w+/[\d:.]+\] (?:[^\s/]+/\S+:|\S+ \S+ -?\d+/-?\d+/\+?\d+) </prematch>
</decoder>

<decoder name="haproxy">
  <prematch type="pcre2">^(?:\[(?:WARNING|ALERT)\] +\(\d+\) : )?(?:Server \S+/\S+ is DOWN|backend \S+ has no server)</prematch>
</decoder>

<decoder name="our-haproxy-fields">
  <parent>haproxy</parent>
  <regex type="pcre2">^(?:Connect from )?(?:::ffff:)?([0-9a-fA-F.:]*[0-9a-fA-F]):(\d+) </regex>
  <order>srcip, srcport</order>
</decoder>

<decoder name="our-haproxy-fields">
  <parent>haproxy</parent>
  <regex type="pcre2">(?:Server|backend|proxy) (\S+) (?:is DOWN|is UP|has no server)</regex>
  <order>backend</order>
</decoder>
