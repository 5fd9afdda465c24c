<product name="auditd">
  <description>The audit log of Linux</description>
  <when decoder="auditd" />
  <map to="event.action">action, audit.type</map>
  <set field="event.category" if="audit.arguments">process</set>
</product>

<product name="file_integrity">
  <description>File integrity monitoring</description>
  <when decoder="syscheck_new_entry" />
  <when decoder="syscheck_integrity_changed" />
  <when decoder="syscheck_deleted" />
  <set field="event.category">file</set>
  <map to="source.user.name">user_name</map>
  <map to="process.executable">process_name</map>
  <map to="process.pid">process_id</map>
  <map to="process.parent.executable">parent_name</map>
  <map to="process.parent.pid">ppid</map>
</product>

<product name="rootcheck">
  <description>Findings of rootcheck</description>
  <when decoder="rootcheck" />
  <set field="event.category">intrusion_detection</set>
</product>
