<product name="cisco.asa">
  <description>Cisco ASA and FTD</description>
  <when decoder="cisco-firewall" />
  <set field="event.category" if="id=106100|302013|302014|302015|302016|302020|302021|430002|430003">network</set>
  <set field="event.outcome" if="id=302013|302015|302020">success</set>
</product>

<product name="cisco.ios">
  <description>Cisco IOS</description>
  <when decoder="cisco-ios" />
  <set field="event.category" if="action=denied|permitted">network</set>
  <set field="event.outcome" if="action=permitted">success</set>
  <map to="event.action">action, id</map>
</product>

<product name="cisco.fmc">
  <description>Cisco Secure Firewall Management Center</description>
  <when decoder="cisco-management" />
</product>
