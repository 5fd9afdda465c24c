<product name="gcp.audit">
  <description>Audit logs of Google Cloud</description>
  <wrapper>gcp</wrapper>
  <when decoder="json">protoPayload.methodName</when>
  <map to="event.start">timestamp</map>
  <map to="cloud.account.id">resource.labels.project_id</map>
  <sigma source="gcp/gcp.audit, gcp/google_workspace.admin, gcp/google_workspace.login" if="protoPayload, logName" complete="workspace_log">
    eventService=protoPayload.serviceName,
    eventName=protoPayload.metadata.event.eventName,
    gcp.audit.method_name=protoPayload.methodName,
    data.protoPayload.logName=logName,
    data.protoPayload.resource.type=resource.type,
    data.protoPayload.methodName=protoPayload.methodName,
    data.protoPayload.serviceName=protoPayload.serviceName,
    data.protoPayload.authorizationInfo.permission=protoPayload.authorizationInfo.permission,
    data.protoPayload.authorizationInfo.granted=protoPayload.authorizationInfo.granted
  </sigma>
</product>

<product name="gcp.finding">
  <description>Findings of Google's Security Command Center</description>
  <wrapper>gcp</wrapper>
  <when decoder="json">finding.category</when>
  <map to="event.start">finding.eventTime</map>
  <set field="event.category">intrusion_detection</set>
</product>

<product name="google_workspace">
  <description>Google Workspace</description>
  <wrapper>gcp.jsonPayload, jsonPayload</wrapper>
  <when decoder="json">id.applicationName</when>
  <map to="event.start">id.time</map>
  <map to="cloud.account.id">id.customerId</map>
  <sigma source="gcp/google_workspace.admin, gcp/google_workspace.login" if="kind=admin#reports#activity|audit#activity, events" complete="workspace_report">
    eventName=events.name,
    protoPayload.metadata.event.eventName=events.name
  </sigma>
</product>

<product name="gcp.dns">
  <description>Cloud DNS of Google</description>
  <when decoder="json">gcp.jsonPayload.queryName</when>
  <map to="event.start">gcp.timestamp</map>
  <set field="event.category">network</set>
  <map to="cloud.account.id">gcp.resource.labels.project_id</map>
  <map to="source.ip">gcp.jsonPayload.sourceIP</map>
  <map to="dns.question.name">gcp.jsonPayload.queryName</map>
</product>
