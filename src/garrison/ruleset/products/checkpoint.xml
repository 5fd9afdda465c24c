<product name="checkpoint.firewall">
  <description>Check Point</description>
  <when decoder="checkpoint" />
  <map to="event.start">time</map>
  <map to="host.name">hostname</map>
  <set field="event.category" if="dst, action=Accept|Drop|Reject|Encrypt|Decrypt|Allow">network</set>
  <set field="event.outcome" if="dst, action=Accept|Encrypt|Decrypt|Allow">success</set>
  <map to="source.bytes">client_outbound_bytes</map>
  <map to="destination.bytes">client_inbound_bytes</map>
</product>
