<product name="panw.panos">
  <description>PAN-OS</description>
  <when decoder="panos" />
  <set field="event.category" if="type=TRAFFIC">network</set>
  <set field="event.outcome" if="type=TRAFFIC, action=allow">success</set>
  <map to="event.action">action, id</map>
</product>
