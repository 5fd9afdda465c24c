<product name="aws.cloudtrail">
  <description>AWS CloudTrail</description>
  <wrapper>aws</wrapper>
  <when decoder="json">eventSource, eventName</when>
  <map to="event.start">eventTime</map>
  <map to="cloud.account.id">recipientAccountId, userIdentity.accountId</map>
  <set field="event.outcome" if="errorCode">failure</set>
  <sigma source="aws/cloudtrail" if="eventSource, eventName, awsRegion">src_ip=sourceIPAddress</sigma>
</product>

<product name="aws.guardduty">
  <description>AWS GuardDuty</description>
  <when decoder="json">aws.source=guardduty</when>
  <map to="event.start">aws.updatedAt</map>
  <map to="cloud.account.id">aws.accountId</map>
  <set field="event.category">intrusion_detection</set>
  <map to="dns.question.name">aws.service.action.dnsRequestAction.domain</map>
  <map to="source.ip" if="aws.service.action.networkConnectionAction.connectionDirection=INBOUND">aws.service.action.networkConnectionAction.remoteIpDetails.ipAddressV4</map>
  <map to="destination.ip" if="aws.service.action.networkConnectionAction.connectionDirection=OUTBOUND">aws.service.action.networkConnectionAction.remoteIpDetails.ipAddressV4</map>
</product>

<product name="aws.vpcflow">
  <description>AWS VPC flow logs; the source is that of the packets</description>
  <when decoder="json">aws.srcaddr</when>
  <time_zone>+00:00</time_zone>
  <map to="event.start">aws.start</map>
  <set field="event.category">network</set>
  <map to="event.action">aws.action</map>
  <set field="event.outcome" if="aws.action=ACCEPT">success</set>
  <set field="event.outcome" if="aws.action=REJECT">failure</set>
  <map to="cloud.account.id">aws.account_id</map>
  <map to="source.ip">aws.srcaddr</map>
  <map to="source.port">aws.srcport</map>
  <map to="source.bytes">aws.bytes</map>
  <map to="destination.ip">aws.dstaddr</map>
  <map to="destination.port">aws.dstport</map>
</product>

<product name="aws.other">
  <description>Other records of the AWS module</description>
  <when decoder="json">integration=aws</when>
  <map to="cloud.account.id">aws.aws_account_id</map>
  <map to="source.ip">aws.source_ip_address, aws.client_ip, aws.httpRequest.clientIp</map>
</product>
