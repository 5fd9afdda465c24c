<product name="fortinet.fortigate">
  <description>FortiGate</description>
  <when decoder="fortigate" />
  <when decoder="json">logid, devid</when>
  <map to="event.start">eventtime</map>
  <map to="host.name">devname</map>
  <set field="event.category" if="type=traffic">network</set>
  <set field="event.outcome" if="type=traffic, action=accept|start|close">success</set>
  <map to="source.bytes">sentbyte</map>
  <map to="destination.bytes">rcvdbyte</map>
  <map to="destination.domain">hostname</map>
  <map to="dns.question.name">qname</map>
  <map to="file.path">filename</map>
  <map to="related.hash">analyticscksum</map>
</product>
