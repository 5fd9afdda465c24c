<product name="osquery.result">
  <description>osquery</description>
  <wrapper>osquery</wrapper>
  <when decoder="json">hostIdentifier</when>
  <map to="event.start">unixTime</map>
  <map to="related.hash">columns.md5, columns.sha1, columns.sha256</map>
</product>
