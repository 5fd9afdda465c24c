<product name="cef">
  <description>CEF and LEEF of any product</description>
  <when decoder="cef" />
  <map to="event.start">rt, devTime, start</map>
  <map to="host.name">dvchost, PanOSDeviceName, DeviceName</map>
  <map to="source.bytes">in, srcBytes</map>
  <map to="destination.bytes">out, dstBytes</map>
  <map to="destination.domain">dhost</map>
  <map to="file.path">filePath, fname</map>
  <map to="related.hash">fileHash</map>
</product>
