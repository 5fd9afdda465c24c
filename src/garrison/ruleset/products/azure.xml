<product name="azure.signinlogs">
  <description>Sign-ins of Entra ID</description>
  <wrapper>properties, ms-graph</wrapper>
  <when decoder="json">conditionalAccessStatus</when>
  <when decoder="json">clientAppUsed</when>
  <when decoder="json">relationship=signIns</when>
  <when decoder="json">category=SignInLogs|NonInteractiveUserSignInLogs|ServicePrincipalSignInLogs|ManagedIdentitySignInLogs</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">createdDateTime, time, TimeGenerated</map>
  <set field="event.category">authentication</set>
  <map to="cloud.account.id">resourceTenantId, AADTenantId, tenantId</map>
  <sigma source="azure/signinlogs" if="conditionalAccessStatus, userPrincipalName" complete="sign_in">
    ResultType=status.errorCode,
    ResultDescription=status.failureReason,
    ClientApp=clientAppUsed,
    Username=userPrincipalName
  </sigma>
  <sigma source="azure/signinlogs" if="resultType, category=SignInLogs|NonInteractiveUserSignInLogs|ServicePrincipalSignInLogs|ManagedIdentitySignInLogs" complete="sign_in">
    ResultType=status.errorCode,
    ResultDescription=status.failureReason,
    ClientApp=clientAppUsed,
    Username=userPrincipalName
  </sigma>
</product>

<product name="azure.auditlogs">
  <description>The audit log of Entra ID</description>
  <wrapper>properties, ms-graph</wrapper>
  <when decoder="json">activityDisplayName</when>
  <when decoder="json">category=AuditLogs</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">activityDateTime, time, TimeGenerated</map>
  <set field="event.category">iam</set>
  <set field="event.outcome" if="result=success">success</set>
  <set field="event.outcome" if="result=failure|timeout">failure</set>
  <map to="cloud.account.id">AADTenantId, tenantId</map>
  <sigma source="azure/auditlogs" if="loggedByService, activityDisplayName">
    properties.message=activityDisplayName,
    operationName=activityDisplayName,
    activityType=activityDisplayName,
    Status=result,
    failure_status_reason=resultReason,
    properties.result=result,
    properties.targetResources=targetResources
  </sigma>
</product>

<product name="azure.identity_protection">
  <description>Risk detections of Entra ID</description>
  <wrapper>properties, ms-graph</wrapper>
  <when decoder="json">riskEventType</when>
  <when decoder="json">riskLastUpdatedDateTime</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">activityDateTime, riskLastUpdatedDateTime, time, TimeGenerated</map>
  <set field="event.category">intrusion_detection</set>
  <map to="cloud.account.id">tenantId</map>
  <sigma source="azure/riskdetection" if="riskEventType" />
</product>

<product name="azure.activitylogs">
  <description>The activity log of Azure</description>
  <when decoder="json">operationName, resourceId</when>
  <when decoder="json">operationName.value</when>
  <when decoder="json">OperationNameValue</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">time, eventTimestamp, TimeGenerated</map>
  <map to="cloud.account.id">subscriptionId, tenantId</map>
  <sigma source="azure/activitylogs" if="resourceId, category=Administrative|Write|Delete|Action">
    operationName=OperationNameValue,
    OperationNameValue=operationName,
    CategoryValue=category
  </sigma>
  <sigma source="azure/activitylogs" if="OperationNameValue">
    operationName=OperationNameValue,
    OperationNameValue=operationName,
    CategoryValue=category
  </sigma>
  <sigma source="azure/activitylogs" if="eventDataId, operationName, resourceId">
    operationName=operationName.value,
    OperationNameValue=operationName.value,
    CategoryValue=category.value,
    ResourceProviderValue=resourceProviderName.value
  </sigma>
</product>

<product name="azure.graph">
  <description>Other records of Microsoft Graph</description>
  <when decoder="json">integration=ms-graph</when>
  <map to="event.start">ms-graph.createdDateTime</map>
  <map to="cloud.account.id">ms-graph.tenantId</map>
</product>
