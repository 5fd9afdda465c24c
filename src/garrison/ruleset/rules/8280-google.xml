<!--
  Audit logs of Google Cloud, plain or from the gcp modules, and Google Workspace, from the Reports API or Cloud Logging.
  Reads, successful logins and routine changes have level 2.
-->

<!-- A long operation writes a first and a last entry. They share a series, so they raise one alert. -->
<group name="cloud,gcp,">
  <rule id="205200" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"protoPayload"</match>
    <alias name="action">gcp.protoPayload.methodName, protoPayload.methodName</alias>
    <alias name="service">gcp.protoPayload.serviceName, protoPayload.serviceName</alias>
    <alias name="srcip">gcp.protoPayload.requestMetadata.callerIp, protoPayload.requestMetadata.callerIp</alias>
    <alias name="srcuser">gcp.protoPayload.authenticationInfo.principalEmail, protoPayload.authenticationInfo.principalEmail, gcp.protoPayload.authenticationInfo.principalSubject, protoPayload.authenticationInfo.principalSubject</alias>
    <alias name="status">gcp.protoPayload.status.code, protoPayload.status.code</alias>
    <alias name="resource">gcp.protoPayload.resourceName, protoPayload.resourceName</alias>
    <description>Google Cloud: all audit entries.</description>
  </rule>

  <rule id="205201" level="7">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)setIam(?:Policy|Permissions)$</action>
    <description>Google Cloud: $(srcuser) changed the rights on $(resource).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205202" level="10">
    <if_sid>205201</if_sid>
    <regex type="pcre2">"ADD"[^{}]*"roles/(?:owner|editor|iam\.\w+(?:Admin|Creator|User)|resourcemanager\.\w+Admin)"|"roles/(?:owner|editor|iam\.\w+(?:Admin|Creator|User)|resourcemanager\.\w+Admin)"[^{}]*"ADD"</regex>
    <description>Google Cloud: $(srcuser) granted a role that controls $(resource).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205203" level="10">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)setIam(?:Policy|Permissions)$|^storage\.\w+\.(?:create|update)$</action>
    <regex type="pcre2">"ADD"[^{}]*(?:"allUsers"|"allAuthenticatedUsers")|(?:"allUsers"|"allAuthenticatedUsers")[^{}]*"ADD"|"members": ?\[[^\]]*(?:"allUsers"|"allAuthenticatedUsers")</regex>
    <description>Google Cloud: $(srcuser) made $(resource) public.</description>
    <mitre><id>T1530</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205204" level="10">
    <if_sid>205201</if_sid>
    <regex type="pcre2">"auditConfigDeltas": ?\[[^\]]*"(?:REMOVE|exemptedMember)"</regex>
    <description>Google Cloud: $(srcuser) reduced the audit logs of $(resource).</description>
    <mitre><id>T1562.008</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205205" level="10">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)logging\..*\.(?:(?:Delete|Update)(?:Sink|Bucket)(?:Async)?|(?:Create|Update)Exclusion|DeleteLog|UpdateSettings)$|^logging\.(?:sinks|buckets|logs)\.delete$</action>
    <description>Google Cloud: $(srcuser) deleted logs or changed their route: $(action).</description>
    <mitre><id>T1562.008</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205206" level="7">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)(?:Create|Upload|Enable)ServiceAccountKey$|serviceAccountKeys\.create$|hmacKeys\.create$|ApiKeys\.(?:CreateKey|GetKeyString)$|(?:Create|Update)Work(?:load|force)\w*Pool(?:Provider)?$|ImportSshPublicKey$|^cloudsql\.users\.(?:create|update)$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) created credentials or a trust: $(action).</description>
    <mitre><id>T1098.001</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205207" level="5">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)\.(?:Create|Delete|Undelete|Disable|Enable)ServiceAccount$|iam\..*(?:Create|Update|Delete|Undelete)Role$|InsertProjectOwnershipInvite$</action>
    <description>Google Cloud: $(srcuser) changed a service account or a role: $(action).</description>
    <mitre><id>T1136.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205208" level="5">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?:^|\.)(?:GenerateAccessToken|GenerateIdToken|SignJwt|SignBlob)$</action>
    <user type="pcre2" negate="yes">\.gserviceaccount\.com$|^principal|^serviceAccount:</user>
    <throttle timeframe="3600">srcuser, action, srcip?, resource?, status?</throttle>
    <description>Google Cloud: $(srcuser) acts as a service account: $(action).</description>
    <mitre><id>T1548.005</id></mitre>
    <group>secrets,</group>
  </rule>

  <rule id="205209" level="8">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)(?:Set|Clear)OrgPolicy$|OrgPolicy\.(?:Create|Update|Delete)Policy$|(?:Update|Delete|Replace)(?:ServicePerimeter|AccessLevel|AccessPolicy)s?$|securitycenter\..*(?:Mute|\.Delete|\.Update\w*Settings)|DeleteAlertPolicy$|DeleteLogMetric$|DeleteLien$|securityPolicies\.(?:delete|removeRule)$|MoveProject$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) changed or removed a protection: $(action).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205210" level="5">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)compute\.(?:firewalls|\w*firewallPolicies|routes|vpnTunnels)\.(?:insert|patch|update|delete|addRule|patchRule|removeRule)$|networks\.(?:addPeering|delete)$|subnetworks\.(?:patch|delete)$|^dns\.(?:managedZones|policies)\.(?:delete|patch|update)$|^storage\.buckets\.update$|\.CreateSink$|\.Delete(?:Topic|Subscription)$|\.DisableService$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) changed network access, a bucket or the route of logs: $(action).</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205211" level="8">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)firewalls\.(?:insert|patch|update)$|^cloudsql\.instances\.(?:create|update|patch)$</action>
    <regex type="pcre2">"(?:sourceRanges|authorizedNetworks)": ?\[[^\]]*"(?:0\.0\.0\.0|::)/0"</regex>
    <match negate="yes">"denieds"</match>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) opened a port to the whole internet.</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205212" level="7">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)\.set(?:CommonInstance)?Metadata$</action>
    <match>ssh-keys|sshKeys|startup-script|shutdown-script|windows-keys|serial-port-enable|enable-oslogin|user-data</match>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) changed the keys or the start script of machines.</description>
    <mitre><id>T1098.004</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205213" level="5">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)\.set(?:CommonInstanceMetadata|Metadata|ServiceAccount)$|instances\.addAccessConfig$|ssh-serialport\.\w+\.connect$|\.ExecutePatchJob$|\.CreateOSPolicyAssignment$|\.pods\.(?:exec|attach|portforward)\b|\.clusterrolebindings\.(?:create|patch|update)$|\.mutatingwebhookconfigurations\.create$|certificatesigningrequests\.approval</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) opened a way into a machine or a cluster: $(action).</description>
    <mitre><id>T1651</id></mitre>
  </rule>

  <rule id="205214" level="8">
    <if_sid>205200</if_sid>
    <action type="pcre2">^io\.k8s\..*\.(?:create|patch|update)$</action>
    <regex type="pcre2">"privileged": ?true|"hostPID": ?true|"name": ?"cluster-admin"|"hostPath": ?\{ ?"path": ?"/"</regex>
    <description>Google Cloud: $(srcuser) gave a pod or an account control of a cluster: $(action).</description>
    <mitre><id>T1611</id></mitre>
  </rule>

  <rule id="205215" level="7">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)^storage\.buckets\.delete$|^cloudsql\.(?:instances|databases|backupRuns)\.delete$|(?:^|\.)(?:Delete(?:Project|Folder|Dataset|Secret|Cluster|Database|Backup\w*|Repository)|Destroy(?:CryptoKey|Secret)Version|UpdateCryptoKeyVersion|DropDatabase)$|^datasetservice\.delete$|compute\.(?:snapshots|images|machineImages)\.delete$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) deleted data, a backup or a key: $(action).</description>
    <mitre><id>T1485</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205216" level="10" frequency="10" timeframe="300">
    <if_matched_sid>205215</if_matched_sid>
    <same_srcuser />
    <distinct>resource</distinct>
    <throttle timeframe="3600">srcuser</throttle>
    <description>Google Cloud: $(srcuser) deleted 10 stores of data within five minutes.</description>
    <mitre><id>T1485</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205217" level="7">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)^cloudsql\.instances\.export$|packetMirrorings\.(?:insert|patch)$|\.ExportDocuments$|\.CreateTransferJob$|\.ExportAssets$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) exported data or traffic: $(action).</description>
    <mitre><id>T1537</id></mitre>
  </rule>

  <rule id="205218" level="5">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)instances\.(?:insert|bulkInsert)$</action>
    <match>"acceleratorType"|"startup-script</match>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) created a machine with GPUs or a start script.</description>
    <mitre><id>T1578.002</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205219" level="4">
    <if_sid>205200</if_sid>
    <action type="pcre2">(?i)compute\.(?:instances|disks)\.delete$|disks\.createSnapshot$|\.Delete(?:Function|Service|ServiceAccountKey)$</action>
    <throttle timeframe="3600" series="gcp">action, resource, gcp.operation.id|operation.id</throttle>
    <description>Google Cloud: $(srcuser) deleted a machine, a function or a key, or copied a disk: $(action).</description>
    <mitre><id>T1578</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205220" level="5">
    <if_sid>205200</if_sid>
    <status>^7$</status>
    <throttle timeframe="3600">srcuser, action, resource?</throttle>
    <description>Google Cloud: $(srcuser) was denied $(action).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="205221" level="10" frequency="10" timeframe="300">
    <if_matched_sid>205220</if_matched_sid>
    <same_srcuser />
    <distinct>action</distinct>
    <throttle timeframe="3600">srcuser</throttle>
    <description>Google Cloud: $(srcuser) was denied 10 different calls within five minutes.</description>
    <mitre><id>T1580</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205222" level="2">
    <if_sid>205200</if_sid>
    <action type="pcre2">\.AccessSecretVersion$</action>
    <description>Google Cloud: $(srcuser) read a secret.</description>
  </rule>

  <rule id="205223" level="8" frequency="20" timeframe="300">
    <if_matched_sid>205222</if_matched_sid>
    <same_srcuser />
    <distinct>resource</distinct>
    <throttle timeframe="3600">srcuser</throttle>
    <description>Google Cloud: $(srcuser) read 20 different secrets within five minutes.</description>
    <mitre><id>T1555.006</id></mitre>
    <group>secrets,</group>
  </rule>

  <rule id="205224" level="2">
    <if_sid>205200</if_sid>
    <action type="pcre2">.</action>
    <description>Google Cloud: $(srcuser) called $(action).</description>
  </rule>

  <rule id="205225" level="0">
    <if_sid>205210, 205211, 205212, 205213, 205214, 205218, 205219, 205220</if_sid>
    <user type="pcre2">^(?:service-\d+@(?:container-engine-robot|compute-system|dataflow-service-producer-prod)\.iam|\d+@cloudservices)\.gserviceaccount\.com$|^system:(?:addon-manager|apiserver|kube-[a-z-]+|gke-[a-z-]+|serviceaccount:kube-system:[a-z-]+-controller)$</user>
    <description>Google Cloud: a service of Google called $(action) by itself.</description>
  </rule>

  <rule id="205230" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"findingClass"|"notificationConfigName"</match>
    <alias name="signature">gcp.finding.category, finding.category</alias>
    <alias name="severity">gcp.finding.severity, finding.severity</alias>
    <alias name="status">gcp.finding.state, finding.state</alias>
    <alias name="resource">gcp.finding.resourceName, finding.resourceName</alias>
    <alias name="srcip">gcp.finding.access.callerIp, finding.access.callerIp</alias>
    <description>Security Command Center: all findings.</description>
  </rule>

  <rule id="205231" level="5">
    <if_sid>205230</if_sid>
    <status>^ACTIVE$</status>
    <description>Security Command Center: a finding: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205232" level="10">
    <if_sid>205231</if_sid>
    <field name="severity" type="osmatch">^HIGH$|^CRITICAL$</field>
    <description>Security Command Center: a severe finding: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>
</group>

<!-- One activity may have several events. The field `events` holds their array as text, or the name of the only one. -->
<group name="cloud,google_workspace,">
  <rule id="205300" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"applicationName"|"gworkspace"</match>
    <regex type="pcre2">"id": ?\{[^{}]*"applicationName"|"id\.applicationName"|"gworkspace": ?\{</regex>
    <alias name="action">events.name, event.name, name, gworkspace.eventname</alias>
    <alias name="events">action</alias>
    <alias name="srcip">ipAddress, gcp.jsonPayload.ipAddress, jsonPayload.ipAddress</alias>
    <alias name="srcuser">actor.email, actor.key, actor.profileId, gcp.jsonPayload.actor.email, jsonPayload.actor.email, user</alias>
    <description>Google Workspace: all activities from the Reports API, plain or inside the record of a collector.</description>
  </rule>

  <rule id="205301" level="0" noalert="1">
    <if_sid>205200</if_sid>
    <field name="service" type="osmatch">^admin.googleapis.com$|^login.googleapis.com$|^cloudidentity.googleapis.com$|^oauth2.googleapis.com$</field>
    <alias name="events">gcp.protoPayload.metadata.event, protoPayload.metadata.event</alias>
    <alias name="events" pattern="\.(\w+)$">action</alias>
    <description>Google Workspace: all activities from Cloud Logging.</description>
  </rule>

  <rule id="205302" level="5">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")login[_ ]?failure\b</field>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Google Workspace: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="205303" level="2">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")login[_ ]?success\b</field>
    <alias name="dstuser">srcuser</alias>
    <description>Google Workspace: $(dstuser) logged in from $(srcip).</description>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="205304" level="8">
    <if_sid>205303</if_sid>
    <regex type="pcre2">"is_suspicious"(?:, ?"boolValue")?: ?true|true, ?"name": ?"is_suspicious"</regex>
    <description>Google Workspace: $(dstuser) logged in from $(srcip), and Google finds that suspicious.</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205319" level="2">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")login[_ ]?verification\b</field>
    <regex type="pcre2" negate="yes">"is_second_factor"(?:, ?"boolValue")?: ?false|false, ?"name": ?"is_second_factor"</regex>
    <alias name="dstuser">srcuser</alias>
    <description>Google Workspace: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>

  <rule id="205305" level="10">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:suspicious[_ ]?(?:login|programmatic)|account[_ ]?disabled[_ ]?|gov[_ ]?attack[_ ]?warning|user[_ ]?signed[_ ]?out[_ ]?due[_ ]?to[_ ]?suspicious|risky[_ ]?sensitive[_ ]?action[_ ]?blocked|DEVICE[_ ]?COMPROMISED|SUSPICIOUS[_ ]?ACTIVITY)</field>
    <description>Google Workspace: Google reports an attack on an account: $(action).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205306" level="8">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:2sv[_ ]?disable|titanium[_ ]?unenroll|TURN[_ ]?OFF[_ ]?2[_ ]?STEP|UNENROLL[_ ]?USER[_ ]?FROM[_ ]?|GENERATE[_ ]?2SV[_ ]?SCRATCH|REVOKE[_ ]?SECURITY[_ ]?KEY|USER[_ ]?PUT[_ ]?IN[_ ]?TWO[_ ]?STEP[_ ]?VERIFICATION[_ ]?GRACE)</field>
    <description>Google Workspace: $(srcuser) removed or bypassed a second factor: $(action).</description>
    <mitre><id>T1556.006</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205307" level="10">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:GRANT[_ ]?(?:DELEGATED[_ ]?)?ADMIN[_ ]?PRIVILEGE|ASSIGN[_ ]?ROLE|AUTHORIZE[_ ]?API[_ ]?CLIENT[_ ]?ACCESS)</field>
    <description>Google Workspace: $(srcuser) granted administrator rights or access to all accounts: $(action).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205308" level="9">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:(?:ENFORCE|ALLOW)[_ ]?STRONG[_ ]?AUTHENTICATION|CHANGE[_ ]?(?:ALLOWED[_ ]?)?TWO[_ ]?STEP[_ ]?VERIFICATION|TOGGLE[_ ]?(?:SSO[_ ]?ENABLED|CAA[_ ]?ENABLEMENT|ALLOW[_ ]?ADMIN[_ ]?PASSWORD)|CHANGE[_ ]?SSO[_ ]?SETTINGS|\w*SSO[_ ]?PROFILE[_ ]?|CHANGE[_ ]?CAA[_ ]?APP|WEAK[_ ]?PROGRAMMATIC[_ ]?LOGIN|CHANGE[_ ]?SESSION[_ ]?LENGTH|SESSION[_ ]?CONTROL[_ ]?SETTINGS|CHANGE[_ ]?PASSWORD[_ ]?M(?:IN|AX)[_ ]?LENGTH|(?:DELETE|UPDATE)[_ ]?RULE|DELETE[_ ]?ALERT|SYSTEM[_ ]?DEFINED[_ ]?RULE[_ ]?UPDATED|(?:ALERT|RULE)[_ ]?(?:STATUS|RECEIVERS|ACTIONS)[_ ]?CHANGED|CHANGE[_ ]?(?:ALERT|RULE)[_ ]?CRITERIA|UNBLOCK[_ ]?ALL[_ ]?THIRD[_ ]?PARTY|ALLOW[_ ]?SERVICE[_ ]?FOR[_ ]?OAUTH2|TOGGLE[_ ]?OAUTH[_ ]?ACCESS|ENABLE[_ ]?API[_ ]?ACCESS)</field>
    <description>Google Workspace: $(srcuser) changed a protection of logins or an alert: $(action).</description>
    <mitre><id>T1556</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205309" level="9">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:email[_ ]?forwarding[_ ]?out[_ ]?of[_ ]?domain|CREATE[_ ]?EMAIL[_ ]?MONITOR|REQUEST[_ ]?MAILBOX[_ ]?DUMP|CREATE[_ ]?DATA[_ ]?TRANSFER[_ ]?REQUEST|CUSTOMER[_ ]?TAKEOUT[_ ]?CREATED|(?:STARTED|SCHEDULED|DOWNLOADED)[_ ]?USER[_ ]?TAKEOUT|create[_ ]?export[_ ]?begin|export[_ ]?file[_ ]?download)</field>
    <description>Google Workspace: $(srcuser) forwards or exports the data of an account: $(action).</description>
    <mitre><id>T1114.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205310" level="7">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:CREATE[_ ]?ROLE|UPDATE[_ ]?ROLE|ADD[_ ]?PRIVILEGE|ADD[_ ]?TRUSTED[_ ]?DOMAINS|ADD[_ ]?SECONDARY[_ ]?DOMAIN|ADD[_ ]?DOMAIN[_ ]?ALIAS|(?:MULTIPLE[_ ]?)?ADD[_ ]?TO[_ ]?(?:TRUSTED|CAA[_ ]?EXEMPT)[_ ]?|TRUST[_ ]?DOMAIN[_ ]?OWNED|REMOVE[_ ]?FROM[_ ]?BLOCKED[_ ]?OAUTH2[_ ]?APPS|ADD[_ ]?APPLICATION|CHANGE[_ ]?PRIMARY[_ ]?DOMAIN|UPDATE[_ ]?DOMAIN[_ ]?\w+[_ ]?EMAIL|(?:CREATE|CHANGE|DELETE)[_ ]?GMAIL[_ ]?SETTING|CHANGE[_ ]?EMAIL[_ ]?SETTING|CHANGE[_ ]?DOCS[_ ]?SETTING|TRANSFER[_ ]?DOCUMENT[_ ]?OWNERSHIP)</field>
    <description>Google Workspace: $(srcuser) changed roles, trusted parties, mail routes or sharing: $(action).</description>
    <mitre><id>T1484</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205311" level="5">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:(?:CREATE|DELETE|UNDELETE|SUSPEND|UNSUSPEND)[_ ]?USER\b|CHANGE[_ ]?PASSWORD\b|(?:ADD|CHANGE)[_ ]?RECOVERY[_ ]?|recovery[_ ]?(?:email|phone|secret[_ ]?qa)[_ ]?edit|REVOKE[_ ]?ADMIN[_ ]?PRIVILEGE|UNASSIGN[_ ]?ROLE|DELETE[_ ]?ROLE|REMOVE[_ ]?PRIVILEGE|DELETE[_ ]?GROUP\b|DOWNLOAD[_ ]?USERLIST|REMOVE[_ ]?APPLICATION|risky[_ ]?sensitive[_ ]?action[_ ]?allowed)</field>
    <description>Google Workspace: $(srcuser) changed an account, its password or its recovery: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205312" level="7">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:(?:CHANGE|CREATE|DELETE)[_ ]?APPLICATION[_ ]?SETTING|CHANGE[_ ]?GROUP[_ ]?SETTING|change[_ ]?acl[_ ]?permission|change[_ ]?basic[_ ]?setting)</field>
    <regex type="pcre2">(?i)Password Management|less secure|spoof|phishing|malware|attachment safety|sandbox|forwarding|delegation|Marketplace|allowlist|allow_external_members|ANYONE_CAN_|Advanced Protection|SHARING_OUTSIDE|data sharing</regex>
    <description>Google Workspace: $(srcuser) changed a setting that protects mail, passwords or groups.</description>
    <mitre><id>T1562.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205313" level="6">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")authorize\b</field>
    <regex type="pcre2">https://mail\.google\.com/|googleapis\.com/auth/(?:gmail\.(?:readonly|modify|send|settings)|drive(?:\.readonly)?"|admin\.directory|ediscovery)</regex>
    <throttle timeframe="3600">srcuser, events</throttle>
    <description>Google Workspace: $(srcuser) granted an application access to mail, files or the directory.</description>
    <mitre><id>T1528</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205314" level="6">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:change[_ ]?document[_ ]?(?:visibility|access[_ ]?scope)|change[_ ]?user[_ ]?access|change[_ ]?acl[_ ]?editors)</field>
    <regex type="pcre2">"(?:new_value|visibility)"(?:, ?"(?:multiV|v)alue")?: ?\[?"(?:people_with_link|public_on_the_web)"|"visibility_change"(?:, ?"value")?: ?"external"</regex>
    <description>Google Workspace: $(srcuser) shared a file outside of the organization.</description>
    <mitre><id>T1567</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205315" level="6">
    <if_sid>205300</if_sid>
    <field name="id.applicationName" type="osmatch">^rules$</field>
    <description>Google Workspace: an action of $(srcuser) triggered a rule for data or activity.</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205316" level="2">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i)(?:^|ame":\t")(?:download|delete|trash)\b</field>
    <description>Google Workspace: $(srcuser) downloaded or deleted a file.</description>
  </rule>

  <rule id="205317" level="8" frequency="100" timeframe="300">
    <if_matched_sid>205316</if_matched_sid>
    <same_srcuser />
    <throttle timeframe="3600">srcuser, action?</throttle>
    <description>Google Workspace: $(srcuser) downloaded or deleted 100 files within five minutes.</description>
    <mitre><id>T1530</id></mitre>
  </rule>

  <rule id="205318" level="2">
    <if_sid>205300, 205301</if_sid>
    <field name="events" type="pcre2">(?i).</field>
    <description>Google Workspace: routine work of $(srcuser): $(action).</description>
  </rule>
</group>
