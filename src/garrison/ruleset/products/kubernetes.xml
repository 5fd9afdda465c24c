<product name="kubernetes.audit">
  <description>The audit log of Kubernetes</description>
  <when decoder="json">auditID, verb</when>
  <map to="event.start">requestReceivedTimestamp</map>
  <map to="event.action">verb</map>
  <map to="source.ip">sourceIPs</map>
  <map to="source.user.name">user.username</map>
  <map to="url.original">requestURI</map>
  <sigma source="kubernetes/audit, kubernetes/application/audit" if="auditID, verb">
    apiGroup=objectRef.apiGroup,
    hostPath=requestObject.spec.volumes.hostPath.path,
    capabilities=requestObject.spec.containers.securityContext.capabilities.add
  </sigma>
</product>
