<product name="windows.sysmon">
  <description>Sysmon</description>
  <when decoder="windows_eventchannel">win.system.channel=Microsoft-Windows-Sysmon/Operational</when>
  <map to="event.start">win.system.systemTime</map>
  <map to="host.name">win.system.computer</map>
  <map to="event.action">win.system.eventID</map>
  <set field="event.category" if="win.system.eventID=1|5|8|10|25">process</set>
  <set field="event.category" if="win.system.eventID=3|22">network</set>
  <set field="event.category" if="win.system.eventID=2|11|15|23|26|27|28|29">file</set>
  <set field="event.category" if="win.system.eventID=12|13|14">registry</set>
  <set field="event.category" if="win.system.eventID=7">library</set>
  <set field="event.category" if="win.system.eventID=6">driver</set>
</product>

<product name="windows.security">
  <description>The security log of Windows</description>
  <when decoder="windows_eventchannel">win.system.channel=Security</when>
  <map to="event.start">win.system.systemTime</map>
  <map to="host.name">win.system.computer</map>
  <map to="event.action">win.system.eventID</map>
  <set field="event.category" if="win.system.eventID=4624|4625|4768|4771|4776">authentication</set>
  <set field="event.category" if="win.system.eventID=4688|4689">process</set>
  <set field="event.category" if="win.system.eventID=5152|5156|5157">network</set>
  <set field="event.outcome" if="win.system.severityValue=AUDIT_FAILURE">failure</set>
  <set field="event.outcome" if="win.system.severityValue=AUDIT_SUCCESS">success</set>
  <map to="process.parent.pid" if="win.system.eventID=4688">win.eventdata.processId</map>
</product>

<product name="windows">
  <description>All other event logs of Windows</description>
  <when decoder="windows_eventchannel" />
  <map to="event.start">win.system.systemTime</map>
  <map to="host.name">win.system.computer</map>
  <map to="event.action">win.system.eventID</map>
</product>
