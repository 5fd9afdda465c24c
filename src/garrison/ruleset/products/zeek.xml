<product name="zeek">
  <description>Zeek</description>
  <when decoder="json">ts, id.orig_h</when>
  <when decoder="json">ts, note</when>
  <when decoder="json">ts, uids</when>
  <when decoder="zeek-notice" />
  <when decoder="zeek-connection" />
  <map to="event.start">ts</map>
  <set field="event.category" if="conn_state">network</set>
  <set field="event.category" if="trans_id">network</set>
  <map to="source.bytes">orig_bytes</map>
  <map to="destination.bytes">resp_bytes</map>
  <map to="destination.domain">http.hostname</map>
  <sigma source="zeek/dce_rpc" if="id.orig_h, endpoint, operation" />
  <sigma source="zeek/dns, dns" if="id.orig_h, trans_id">
    record_type=qtype_name,
    answer=answers,
    src_ip=id.orig_h
  </sigma>
  <sigma source="zeek/http" if="id.orig_h, request_body_len, tags">
    c-uri=uri,
    c-useragent=user_agent
  </sigma>
  <sigma source="zeek/kerberos" if="id.orig_h, request_type=AS|TGS" />
  <sigma source="zeek/rdp" if="id.orig_h, cert_count" />
  <sigma source="zeek/smb_files" if="id.orig_h, action, name, size" />
  <sigma source="zeek/x509" if="certificate.serial" />
</product>
