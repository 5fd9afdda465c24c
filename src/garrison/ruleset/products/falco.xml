<product name="falco">
  <description>Falco</description>
  <when decoder="json">priority, rule, output</when>
  <when decoder="falco" />
  <map to="event.start">time</map>
  <map to="host.name">hostname</map>
  <set field="event.category">intrusion_detection</set>
  <map to="process.name">program_name, output_fields.proc.name</map>
  <map to="process.executable">output_fields.proc.exepath</map>
  <map to="process.pid">output_fields.proc.pid</map>
  <map to="process.parent.name">output_fields.proc.pname</map>
</product>
