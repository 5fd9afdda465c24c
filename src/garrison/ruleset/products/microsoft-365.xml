<product name="o365.audit">
  <description>Microsoft 365</description>
  <wrapper>office365</wrapper>
  <when decoder="json">Workload</when>
  <when decoder="json">integration=office365</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">CreationTime</map>
  <map to="cloud.account.id">OrganizationId</map>
  <map to="file.path" if="ItemType=File">ObjectId</map>
  <sigma source="m365/audit" if="Workload, Operation" />
</product>
