<product name="suricata.eve">
  <description>Suricata</description>
  <when decoder="json">event_type, src_ip</when>
  <map to="event.start">timestamp</map>
  <set field="event.category" if="event_type=alert">intrusion_detection</set>
  <set field="event.category">network</set>
  <map to="source.bytes">flow.bytes_toserver</map>
  <map to="destination.bytes">flow.bytes_toclient</map>
  <map to="destination.domain">http.hostname</map>
  <map to="dns.question.name">dns.rrname</map>
  <map to="file.path">fileinfo.filename</map>
  <map to="related.hash">fileinfo.md5, fileinfo.sha1, fileinfo.sha256</map>
  <sigma source="dns" if="event_type=dns, dns" complete="dns_client">
    query=dns.rrname|dns.queries.rrname,
    record_type=dns.rrtype|dns.queries.rrtype,
    answer=dns.rdata|dns.answers.rdata|dns.grouped.A|dns.grouped.AAAA|dns.grouped.CNAME|dns.grouped.TXT
  </sigma>
</product>
