<!-- Audit logs of cloud services, in the form that the agents' modules send, and in the services' own JSON. -->

<group name="cloud,aws,">
  <rule id="204200" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"eventSource"|"cloudtrail"</match>
    <alias name="action">aws.eventName, eventName</alias>
    <alias name="srcip">aws.sourceIPAddress, aws.source_ip_address, sourceIPAddress</alias>
    <alias name="srcuser">aws.userIdentity.userName, aws.userIdentity.arn, aws.userIdentity.type, userIdentity.userName, userIdentity.arn, userIdentity.type</alias>
    <alias name="status">aws.errorCode, aws.serviceEventDetails.CredentialVerification, serviceEventDetails.CredentialVerification, aws.responseElements.ConsoleLogin, errorCode, responseElements.ConsoleLogin</alias>
    <alias name="account_type">aws.userIdentity.type, userIdentity.type</alias>
    <alias name="is_public">aws.requestParameters.publiclyAccessible, requestParameters.publiclyAccessible</alias>
    <alias name="service">aws.eventSource, eventSource</alias>
    <alias name="dstuser">aws.requestParameters.userName, requestParameters.userName</alias>
    <alias name="invoked_by">aws.userIdentity.invokedBy, userIdentity.invokedBy</alias>
    <alias name="account">aws.recipientAccountId, recipientAccountId</alias>
    <alias name="region">aws.awsRegion, awsRegion</alias>
    <alias name="resource">aws.requestParameters.name, aws.requestParameters.trailName, aws.requestParameters.bucketName, aws.requestParameters.detectorId, aws.requestParameters.groupId, aws.requestParameters.secretId, aws.requestParameters.roleArn, aws.requestParameters.roleName, aws.requestParameters.userName, aws.requestParameters.functionName, aws.requestParameters.instanceId, aws.requestParameters.keyId, aws.requestParameters.snapshotId, aws.requestParameters.dBInstanceIdentifier, aws.requestParameters.logGroupName, aws.requestParameters.configurationRecorderName, requestParameters.name, requestParameters.trailName, requestParameters.bucketName, requestParameters.detectorId, requestParameters.groupId, requestParameters.secretId, requestParameters.roleArn, requestParameters.roleName, requestParameters.userName, requestParameters.functionName, requestParameters.instanceId, requestParameters.keyId, requestParameters.snapshotId, requestParameters.dBInstanceIdentifier, requestParameters.logGroupName, requestParameters.configurationRecorderName, aws.resources, resources, aws.requestParameters.instancesSet.items, requestParameters.instancesSet.items</alias>
    <description>CloudTrail: all events.</description>
  </rule>

  <rule id="204201" level="5">
    <if_sid>204200</if_sid>
    <action type="osmatch">^ConsoleLogin$|^CredentialVerification$</action>
    <status negate="yes">^Success$</status>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, account_type?, dstuser?, account?</throttle>
    <description>CloudTrail: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204202" level="3">
    <if_sid>204200</if_sid>
    <action type="osmatch">^ConsoleLogin$</action>
    <alias name="dstuser">srcuser</alias>
    <description>CloudTrail: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204286" level="2">
    <if_sid>204200</if_sid>
    <action type="osmatch">^CredentialVerification$</action>
    <status>^Success$</status>
    <alias name="dstuser">srcuser</alias>
    <description>CloudTrail: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>

  <rule id="204203" level="10">
    <if_sid>204202</if_sid>
    <field name="account_type" type="osmatch">^Root$</field>
    <description>CloudTrail: the root user logged in from $(srcip).</description>
    <mitre><id>T1078.004</id></mitre>
  </rule>

  <rule id="204204" level="5">
    <if_sid>204202</if_sid>
    <field name="account_type" type="osmatch">^IAMUser$</field>
    <regex type="pcre2">"MFAUsed": ?"No"</regex>
    <description>CloudTrail: $(dstuser) logged in from $(srcip) without a second factor.</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204205" level="0" noalert="1">
    <if_sid>204200</if_sid>
    <status type="pcre2">AccessDenied|Unauthorized|AuthFailure</status>
    <description>CloudTrail: all denied calls.</description>
  </rule>

  <rule id="204206" level="5">
    <if_sid>204205</if_sid>
    <throttle timeframe="3600">srcuser, action, account?, region?, resource?</throttle>
    <description>CloudTrail: $(srcuser) was denied $(action).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204207" level="10" frequency="10" timeframe="300">
    <if_matched_sid>204206</if_matched_sid>
    <same_srcuser />
    <distinct>action</distinct>
    <throttle timeframe="3600">srcuser, account?</throttle>
    <description>CloudTrail: $(srcuser) was denied many different calls.</description>
    <mitre><id>T1580</id></mitre>
    <group>recon,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204208" level="12">
    <if_sid>204200, 204205</if_sid>
    <action type="osmatch">^StopLogging$|^DeleteResolverQueryLogConfig$|^DisableMacie$|^StopEventDataStoreIngestion$|^CloseAccount$|^DeleteTrail$|^DeleteFlowLogs$|^DeleteDetector$|^DisableSecurityHub$|^StopConfigurationRecorder$|^DeleteConfigurationRecorder$|^DeleteEventDataStore$|^LeaveOrganization$|^DeleteDeliveryChannel$|^StopActivityStream$|^ModifyActivityStream$|^DeleteModelInvocationLoggingConfiguration$</action>
    <description>CloudTrail: $(srcuser) disabled logging or threat detection, or tried to: $(action).</description>
    <mitre><id>T1562.008</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="204209" level="7">
    <if_sid>204200</if_sid>
    <action type="pcre2">^(?:(?:Create|Delete|Update)(?:User|AccessKey|LoginProfile|Role|SAMLProvider|AssumeRolePolicy|PolicyVersion|AccountPasswordPolicy)|(?:Attach|Detach|Put)(?:User|Group|Role)Policy|AddUserToGroup|DeactivateMFADevice|DeleteVirtualMFADevice)$</action>
    <description>CloudTrail: $(srcuser) changed users, credentials or rights: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204210" level="7">
    <if_sid>204200</if_sid>
    <action type="pcre2">^(?:(?:Put|Delete)(?:Bucket(?:Policy|Acl|Logging|Replication|Versioning|Cors|Website)|\w*PublicAccessBlock|(?:Resource|Key|FileSystem|BackupVaultAccess)Policy)$|Modify(?:\w*Snapshot|Image)Attribute|Add\w*Permission|CreateFunctionUrlConfig|CreateResourceShare|(?:CreateInstance|Start)ExportTask|UpdateTrail|PutEventSelectors|DisableEbsEncryptionByDefault|DeleteBucketEncryption|SetRepositoryPolicy|UpdateProjectVisibility)</action>
    <description>CloudTrail: $(srcuser) changed the access to data or its logging: $(action).</description>
    <mitre><id>T1537</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204211" level="7">
    <if_sid>204200</if_sid>
    <action type="osmatch">^DeleteBucket$|^DeleteRecoveryPoint$|^DeleteBackupPlan$|^DeleteFileSystem$|^DeleteTable$|^DeleteSecret$|^DeleteCluster$|^DeleteHostedZone$|^ScheduleKeyDeletion$|^DisableKey$|^DeleteDBInstance$|^DeleteDBCluster$|^DeleteBackupVault$|^DeleteLogGroup$|^DeleteDBSnapshot$|^DeleteDBClusterSnapshot$|^DeleteDBInstanceAutomatedBackup$</action>
    <description>CloudTrail: $(srcuser) deleted data or a key: $(action).</description>
    <mitre><id>T1485</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204212" level="5">
    <if_sid>204200</if_sid>
    <action type="pcre2">^(?:(?:Authorize|Revoke|Create|Delete|Modify|Update|Replace|Attach|Detach|Accept|Disassociate)(?:(?:DB)?SecurityGroup|NetworkAcl|Route(?:$|Table)|(?:Internet|Customer|Vpn)Gateway|VpcPeering|WebACL|TrafficMirror(?:Session|Target))|(?:Import|Create)KeyPair|EnableRegion|TransferDomain|DisableDomainTransferLock)</action>
    <description>CloudTrail: $(srcuser) changed network access: $(action).</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204213" level="10">
    <if_sid>204209</if_sid>
    <action type="pcre2">^Attach</action>
    <match>policy/AdministratorAccess</match>
    <description>CloudTrail: $(srcuser) granted administrator rights.</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204214" level="5">
    <if_sid>204200</if_sid>
    <field name="account_type" type="osmatch">^Root$</field>
    <action type="osmatch" negate="yes">^ConsoleLogin$</action>
    <throttle timeframe="3600">srcip, action?, account?, region?, resource?</throttle>
    <description>CloudTrail: the root user called $(action).</description>
    <mitre><id>T1078.004</id></mitre>
  </rule>

  <rule id="204215" level="8">
    <if_sid>204200</if_sid>
    <action type="pcre2">^(?:Create|Modify|Restore)DB</action>
    <field name="is_public" type="osmatch">^true$</field>
    <description>CloudTrail: $(srcuser) gave a database a public address: $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <!-- The next two rules test the service and the verb, so they also cover calls that AWS adds later. -->
  <rule id="204300" level="5">
    <if_sid>204200</if_sid>
    <field name="service" type="pcre2">^(?:iam|sso|sso-directory|identitystore|organizations|rolesanywhere|account)\.</field>
    <action type="pcre2">^(?!CreateToken|RegisterClient|CreateSession|CreateServiceLinked)(?:Create|Delete|Update|Upload|Put|Add|Remove|Attach|Detach|Set|Reset|Disable|Enable|Associate|Invite|Move|Register|ChangePassword)</action>
    <description>CloudTrail: $(srcuser) changed an identity service: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204301" level="6">
    <if_sid>204200, 204205</if_sid>
    <field name="service" type="pcre2">^(?:cloudtrail|guardduty|securityhub|securitylake|config|macie2|inspector2|access-analyzer|detective|wafv2|waf|shield|network-firewall|monitoring|events|bedrock)\.</field>
    <action type="pcre2">^(?:Delete|Disable|BatchDisable|Disassociate|Stop|Update|Archive|BatchUpdateFindings|Create(?:IPSet|Filter))</action>
    <throttle timeframe="3600">srcuser, action, status?, srcip?, account?, region?, resource?</throttle>
    <description>CloudTrail: $(srcuser) changed monitoring or a protection, or tried to: $(action).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204302" level="5">
    <if_sid>204200</if_sid>
    <action type="osmatch">^SendCommand$|^StartSession$|^SendSSHPublicKey$|^SendSerialConsoleSSHPublicKey$|^EnableSerialConsoleAccess$|^ExecuteCommand$</action>
    <description>CloudTrail: $(srcuser) opened a session or ran a command on a machine: $(action).</description>
    <mitre><id>T1651</id></mitre>
  </rule>

  <rule id="204303" level="5">
    <if_sid>204200</if_sid>
    <action type="osmatch">^GetPasswordData$|^GetFederationToken$|^BatchGetSecretValue$|^AssumeRoot$|^PasswordRecoveryRequested$|^GetAccountAuthorizationDetails$</action>
    <throttle timeframe="3600">srcuser, action, srcip?, account?, region?, resource?</throttle>
    <description>CloudTrail: $(srcuser) requested credentials or a list of all rights: $(action).</description>
    <mitre><id>T1552</id></mitre>
    <group>secrets,pci_dss_10.2.1,</group>
  </rule>

  <rule id="204304" level="3">
    <if_sid>204200</if_sid>
    <action type="pcre2">^(?:(?:Run|Terminate)Instances|ModifyInstanceAttribute|(?:Create|Update|Delete)Function|AddRoleToDB|(?:Associate|Replace)IamInstanceProfile|Delete(?:Snapshot|Volume|Stack|Vpc|LogStream)$)</action>
    <throttle timeframe="3600">srcuser, action, srcip?, account?, region?, resource?</throttle>
    <description>CloudTrail: $(srcuser) changed machines, storage or functions: $(action).</description>
    <mitre><id>T1578</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204305" level="8">
    <if_sid>204212</if_sid>
    <action type="pcre2">^Authorize.*Ingress$</action>
    <match>"0.0.0.0/0"|"::/0"</match>
    <description>CloudTrail: $(srcuser) opened a port to the whole internet.</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204306" level="10">
    <if_sid>204210</if_sid>
    <regex type="pcre2">groups/global/(?:All|Authenticated)Users|"public-read|"add": ?\{"items": ?\[\{"group": ?"all"|"valuesToAdd": ?\["all"</regex>
    <description>CloudTrail: $(srcuser) made data public: $(action).</description>
    <mitre><id>T1537</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204307" level="2">
    <if_sid>204301, 204304</if_sid>
    <field name="invoked_by" type="pcre2">^(?:(?:application-)?autoscaling|spot(?:fleet)?|ec2fleet|dlm|backup)\.amazonaws\.com$</field>
    <description>CloudTrail: $(invoked_by) called $(action) by itself.</description>
  </rule>
</group>

<group name="cloud,aws,guardduty,">
  <rule id="204218" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="aws.source" type="osmatch">^guardduty$</field>
    <alias name="action">aws.type</alias>
    <alias name="srcip">aws.service.action.awsApiCallAction.remoteIpDetails.ipAddressV4</alias>
    <description>GuardDuty: all events.</description>
  </rule>

  <rule id="204216" level="5">
    <if_sid>204218</if_sid>
    <description>GuardDuty: a finding: $(action).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204217" level="10">
    <if_sid>204216</if_sid>
    <field name="aws.severity" type="pcre2">^(?:[7-9]|10)\b</field>
    <description>GuardDuty: a severe finding: $(action).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,queue_high,</group>
  </rule>

  <rule id="204285" level="8">
    <if_sid>204216</if_sid>
    <field name="aws.severity" type="pcre2">^[4-6]\b</field>
    <description>GuardDuty: a finding: $(action).</description>
    <group>attack,queue_medium,</group>
  </rule>
</group>

<group name="cloud,okta,">
  <rule id="204220" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"alternateId"|"legacyEventType"|"displayMessage"|"okta"</match>
    <regex type="pcre2">"eventType"</regex>
    <alias name="action">okta.eventType, eventType</alias>
    <alias name="srcip">okta.client.ipAddress, client.ipAddress</alias>
    <alias name="srcuser">okta.actor.alternateId, actor.alternateId</alias>
    <alias name="status">okta.outcome.result, outcome.result</alias>
    <description>Okta: all events.</description>
  </rule>

  <!-- The Identity Engine also logs a wrong password as a factor. The recovery of an account needs no password. -->
  <rule id="204234" level="5">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.authentication.auth_via_mfa$</action>
    <status>^FAILURE$</status>
    <regex type="pcre2">^(?!.*"factorIntent": ?"\w*RECOVERY").*"factor": ?"(?!(?i)password)\w</regex>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Okta: the second factor of $(dstuser) failed or was declined.</description>
    <mitre><id>T1621</id></mitre>
    <group>service_login_failed,authentication_failed,password_accepted,</group>
  </rule>

  <rule id="204221" level="5">
    <if_sid>204220</if_sid>
    <action type="pcre2">^policy\.evaluate_sign_on|^user\.(?:session\.start|authentication\.)</action>
    <status>^FAILURE$|^DENY$</status>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Okta: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204222" level="3">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.session.start$</action>
    <status>^SUCCESS$</status>
    <alias name="dstuser">srcuser</alias>
    <description>Okta: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204223" level="8">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.account.lock$|^user.account.lock.limit$</action>
    <alias name="dstuser">srcuser</alias>
    <description>Okta: $(srcuser) was locked out: $(action).</description>
    <mitre><id>T1110</id></mitre>
    <group>account_locked,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204224" level="10">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.account.privilege.grant$|^group.privilege.grant$|^iam.resourceset.bindings.add$|^app.oauth2.client.privilege.grant$|^app.oauth2.admin.consent.grant$|^system.api_token.create$|^system.idp.lifecycle.create$|^user.session.impersonation.initiate$|^user.session.impersonation.grant$</action>
    <description>Okta: $(srcuser) granted administrator rights or other wide access: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204225" level="8">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.mfa.factor.deactivate$|^user.mfa.factor.reset_all$|^user.mfa.factor.suspend$|^system.mfa.factor.deactivate$</action>
    <description>Okta: $(srcuser) removed a second factor: $(action).</description>
    <mitre><id>T1556.006</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204226" level="8">
    <if_sid>204220</if_sid>
    <action type="osmatch">^security.threat.detected$|^security.breached_credential.detected$|^user.risk.detect$|^security.attack.start$|^security.session.detect_client_roaming$|^user.account.report_suspicious_activity_by_enduser$|^user.mfa.okta_verify.deny_push$|^user.mfa.attempt_bypass$</action>
    <description>Okta: $(srcuser) is named in a report of suspicious activity: $(action).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204227" level="5">
    <if_sid>204220</if_sid>
    <action type="pcre2">^(?:(?:user|policy|application)\.lifecycle|policy\.rule|zone|group\.user_membership)\.|^user\.account\.reset_password|^(?:iam\.|system\.(?:idp\.lifecycle|api_token|agent\.ad\.create)|security\.(?:authenticator|threat\.configuration|behavior\.settings|trusted_origin)|network_zone\.|(?:event|inline)_hook\.(?:creat|updat|delet)|app\.oauth2\.(?:client|credentials)\.lifecycle|application\.(?:policy\.sign_on\.(?:rule|update)|user_membership\.(?:add|remove|change_username))|(?:user\.account|group)\.privilege\.revoke)</action>
    <description>Okta: $(srcuser) changed a user, an application or a policy: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204228" level="10">
    <if_sid>204220</if_sid>
    <action type="pcre2">^system\.log_stream\.lifecycle\.(?:deactivate|delete|update)</action>
    <description>Okta: $(srcuser) stopped or changed a log stream.</description>
    <mitre><id>T1562.008</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="204229" level="5">
    <if_sid>204220</if_sid>
    <action type="pcre2">unauth_app_access_attempt|deny_access$|request\.blocked$|rate_limit\.violation$</action>
    <throttle timeframe="3600">srcuser, action, srcip?</throttle>
    <description>Okta: a request of $(srcuser) was denied: $(action).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <rule id="204230" level="3">
    <if_sid>204220</if_sid>
    <action type="osmatch">^user.session.access_admin_app$|^user.mfa.factor.activate$|^user.account.update_password$|^user.account.unlock_by_admin$|^application.user_membership.show_password$</action>
    <description>Okta: $(srcuser) opened the admin console or handled credentials: $(action).</description>
    <mitre><id>T1098</id></mitre>
  </rule>

  <rule id="204231" level="2">
    <if_sid>204220</if_sid>
    <action type="osmatch">^system.push.send_factor_verify_push$</action>
    <description>Okta: $(srcuser) got a push request.</description>
    <group>password_accepted,</group>
  </rule>

  <rule id="204232" level="10" frequency="5" timeframe="300">
    <if_matched_sid>204231</if_matched_sid>
    <same_srcuser />
    <throttle timeframe="3600">srcuser</throttle>
    <description>Okta: $(srcuser) got 5 push requests within five minutes.</description>
    <mitre><id>T1621</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204233" level="2">
    <if_sid>204220</if_sid>
    <action type="pcre2">^user\.authentication\.(?:auth_via_\w+|verify)$</action>
    <status>^SUCCESS$</status>
    <alias name="dstuser">srcuser</alias>
    <description>Okta: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>
</group>

<group name="cloud,github,">
  <rule id="204240" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <regex type="pcre2">"integration": ?"github"|"_document_id"|"actor_(?:location|id|ip)"|"actor": ?"[^"]*", ?"org"</regex>
    <alias name="action">github.action</alias>
    <alias name="srcip">github.actor_ip, actor_ip</alias>
    <alias name="srcuser">github.actor, actor</alias>
    <alias name="dstuser">github.user</alias>
    <description>GitHub: all events.</description>
  </rule>

  <rule id="204249" level="5">
    <if_sid>204240</if_sid>
    <action type="osmatch">^user.two_factor_challenge_failure$</action>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>GitHub: the second factor of $(dstuser) failed or was declined.</description>
    <group>service_login_failed,authentication_failed,password_accepted,</group>
  </rule>

  <rule id="204241" level="9">
    <if_sid>204240</if_sid>
    <action type="pcre2">^(?:protected_branch\.(?:destroy|policy_override)|repository_ruleset\.destroy|(?:org|business)\.disable_(?:two_factor|saml|oauth)|org\.saml_disabled|ip_allow_list\.disable|audit_log_streaming\.destroy|\w*(?:secret_scanning|dependabot|vulnerability_alerts)\w*\.(?:disable|bypass)|[\w.]*(?:advanced_security|codeql)\w*[._]disabled|environment\.remove_protection_rule|audit_log_streaming\.update)</action>
    <description>GitHub: $(srcuser) removed or bypassed a protection: $(action).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="204242" level="8">
    <if_sid>204240</if_sid>
    <action type="osmatch">^repo.destroy$|^repo.access$|^repo.transfer$|^repo.transfer_outgoing$|^org.delete$|^org.transfer$|^org.transfer_outgoing$|^repo.transfer_start$|^migration.create$</action>
    <description>GitHub: $(srcuser) deleted, moved or changed the visibility of a repository: $(action).</description>
    <mitre><id>T1567.001</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204243" level="5">
    <if_sid>204240</if_sid>
    <action type="pcre2">^(?:org\w*|repo|team|business)\.(?:add|remove|update|invite)_(?:member|admin|outside_collaborator|repository|user|billing_manager|security_manager|permission|default_repository)|^team\.(?:destroy|promote|demote)|^(?:organization_)?role\.</action>
    <description>GitHub: $(srcuser) changed members or their rights: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204244" level="5">
    <if_sid>204240</if_sid>
    <action type="pcre2">^(?:(?:public_key|ip_allow_list_entry|hook|integration_installation|oauth_application)\.(?:create|config_changed|destroy|delete|repositories_added|generate_client_secret)|org\.oauth_app_access_approved|\w+\.set_default_workflow_permissions|personal_access_token\.access_granted|(?:protected_branch|repository_ruleset)\.update(?!_name)|required_status_check\.destroy|private_repository_forking\.enable|ssh_certificate_\w+\.|\w+\.(?:update_saml|recovery_code)|\w+\.(?:\w+_actions_secret|register_self_hosted_runner))</action>
    <description>GitHub: $(srcuser) changed keys, secrets, hooks, applications or access rules: $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204245" level="8">
    <if_sid>204240</if_sid>
    <action type="osmatch">^secret_scanning_alert.create$|^secret_scanning_alert.public_leak$</action>
    <description>GitHub: $(srcuser) reported a leaked secret: $(action).</description>
    <mitre><id>T1552.001</id></mitre>
  </rule>

  <rule id="204246" level="3">
    <if_sid>204240</if_sid>
    <action type="pcre2">^repo\.(?:rename$|(?:un)?archived|update_default_branch|download_zip)|\.audit_log_\w*export$|\.delete_workflow_run$|_alert\.(?:dismiss|reopen)$</action>
    <description>GitHub: $(srcuser) changed a repository, or exported or dismissed records: $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204247" level="9">
    <if_sid>204243</if_sid>
    <action type="pcre2">^(?:org|business)\.(?:add|update|invite)_</action>
    <regex type="pcre2">"permission": ?"admin"|\.add_admin"</regex>
    <description>GitHub: $(srcuser) made somebody an owner.</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204248" level="5">
    <if_sid>204240</if_sid>
    <action type="pcre2">^user\.failed_login$</action>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>GitHub: login of $(dstuser) failed from $(srcip).</description>
    <group>service_login_failed,authentication_failed,</group>
  </rule>

  <rule id="204250" level="2">
    <if_sid>204240</if_sid>
    <action type="osmatch">^user.login$|^user.two_factor_requested$|^user.two_factor_challenge_success$</action>
    <alias name="dstuser">srcuser</alias>
    <description>GitHub: the password of $(dstuser) was accepted from $(srcip).</description>
    <group>password_accepted,</group>
  </rule>
</group>

<group name="cloud,office365,">
  <rule id="204260" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"office365"|"Workload"</match>
    <alias name="action">office365.Operation, Operation</alias>
    <alias name="srcip">office365.ClientIP, office365.ActorIpAddress, office365.ClientIPAddress, office365.SenderIp, ClientIP, ActorIpAddress, ClientIPAddress, SenderIp</alias>
    <alias name="srcuser">office365.UserId, UserId</alias>
    <alias name="status">office365.ResultStatus, ResultStatus</alias>
    <description>Microsoft 365: all events.</description>
  </rule>

  <rule id="204261" level="5">
    <if_sid>204260</if_sid>
    <action type="osmatch">^UserLoginFailed$|^UserLoggedIn$</action>
    <regex type="pcre2">"UserLoginFailed"|"ErrorNumber": ?"?50(?:126|034|053|057)\b|"LogonError": ?"(?:InvalidUserNameOrPassword|UserAccountNotFound|IdsLocked|UserDisabled)"</regex>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Microsoft 365: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="204262" level="3">
    <if_sid>204260</if_sid>
    <action type="osmatch">^UserLoggedIn$</action>
    <alias name="dstuser">srcuser</alias>
    <throttle timeframe="3600">srcip, dstuser</throttle>
    <description>Microsoft 365: $(dstuser) logged in from $(srcip).</description>
    <mitre><id>T1078</id></mitre>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="204263" level="5">
    <if_sid>204260</if_sid>
    <action type="osmatch">^New-InboxRule$|^Set-InboxRule$|^UpdateInboxRules$|^Set-Mailbox$|^New-TransportRule$|^Set-TransportRule$|^Add-MailboxPermission$|^Add-RecipientPermission$|^Enable-InboxRule$|^Remove-TransportRule$|^Disable-TransportRule$|^Set-TransportConfig$|^Set-CASMailbox$|^New-InboundConnector$|^New-OutboundConnector$|^New-JournalRule$|^Add-MailboxFolderPermission$|^AddFolderPermissions$|^ModifyFolderPermissions$</action>
    <description>Microsoft 365: $(srcuser) changed a mailbox or a mail rule: $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204264" level="9">
    <if_sid>204260</if_sid>
    <action type="pcre2">^(?:Add (?:eligible )?member to role|Add-RoleGroupMember|New-ManagementRoleAssignment|Add OAuth2PermissionGrant|Update application.{1,8}Certificates and secrets|Add owner to (?:application|service)|Add partner|Consent to application|Add service principal credentials|Add app role assignment to service|Add delegated permission grant|Set (?:domain authentication|federation settings))</action>
    <description>Microsoft 365: $(srcuser) granted a role or access for an application: $(action).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204265" level="9">
    <if_sid>204260</if_sid>
    <action type="pcre2">^(?:Set-AdminAuditLogConfig|Set-MailboxAuditBypass|Disable Strong Authentication|Delete conditional access|(?:Remove|Disable)-(?:AntiPhish|MalwareFilter|Safe|Dlp|HostedContentFilter|Retention|UnifiedAuditLog|ProtectionAlert))</action>
    <description>Microsoft 365: $(srcuser) changed auditing or removed a protection: $(action).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="204266" level="5">
    <if_sid>204260</if_sid>
    <action type="pcre2">^(?:(?:Add|Delete) (?:user|application)|Reset user password|AnonymousLinkCreated|SiteCollectionAdminAdded|SearchExported|SearchExportDownloaded|SearchStarted|New-ComplianceSearch|New-MailboxExportRequest|SharingPolicyChanged)</action>
    <description>Microsoft 365: $(srcuser) changed a user or an application, or shared data: $(action).</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204267" level="8">
    <if_sid>204260</if_sid>
    <action type="osmatch">^FileMalwareDetected$|^AlertTriggered$|^TIMailData$|^DlpRuleMatch$|^MCAS_ALERT_|^AlertEntityGenerated$|^AtpDetection$|^TIUrlClickData$|^AirInvestigationData$</action>
    <alias name="signature">office365.Name, Name, action</alias>
    <alias name="severity">office365.Severity, Severity, office365.AlertSeverity, AlertSeverity</alias>
    <alias name="dstuser" pattern="\b(?:f3u|trc|suid|eid|[uU]serPrincipalName)\W+([\w.+#\x27-]+@[\w.-]+)">office365.Data, Data</alias>
    <alias name="dstuser">srcuser</alias>
    <description>Microsoft 365: $(dstuser) is named in a security alert: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204276" level="10">
    <if_sid>204267</if_sid>
    <field name="severity" type="osmatch">^high$|^critical$</field>
    <description>Microsoft 365: $(dstuser) is named in a severe security alert: $(signature).</description>
    <group>attack,queue_high,</group>
  </rule>

  <rule id="204277" level="5">
    <if_sid>204267</if_sid>
    <field name="severity" type="osmatch">^low$</field>
    <description>Microsoft 365: $(dstuser) is named in a minor security alert: $(signature).</description>
  </rule>

  <rule id="204278" level="3">
    <if_sid>204267</if_sid>
    <field name="severity" type="osmatch">^informational$</field>
    <description>Microsoft 365: $(dstuser) is named in a notice: $(signature).</description>
  </rule>

  <rule id="204279" level="8">
    <if_sid>204267</if_sid>
    <field name="severity" type="osmatch">^medium$</field>
    <description>Microsoft 365: $(dstuser) is named in a security alert: $(signature).</description>
    <group>attack,queue_medium,</group>
  </rule>

  <rule id="204268" level="10">
    <if_sid>204263</if_sid>
    <regex type="pcre2">^.*?(?:ForwardTo|ForwardingAddress|RedirectMessageTo|ForwardAsAttachmentTo|RedirectTo|ForwardingSmtpAddress|BlindCopyTo|DeleteMessage)(?!", ?"Value": ?"(?:False)?")</regex>
    <description>Microsoft 365: $(srcuser) set a rule that forwards or deletes mail.</description>
    <mitre><id>T1114.003</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <!-- Only Entra ID names its operations in separate words. -->
  <rule id="204269" level="4">
    <if_sid>204260</if_sid>
    <action type="pcre2">^(?:Add|Remove|Update|Delete|Hard Delete|Set|Disable|Enable|Verify|Restore) .*(?i:role|polic|domain|application|service principal|permission|account|named location|company|member (?:to|from) group)|security info|^Change user password</action>
    <description>Microsoft 365: $(srcuser) changed the directory: $(action)</description>
    <mitre><id>T1098</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="204270" level="5">
    <if_sid>204260</if_sid>
    <action type="pcre2">^(?:New|Set)-(?:AntiPhish|MalwareFilter|Safe(?:Links|Attachment)|Dlp|Hosted\w+Filter|TenantAllowBlock|Dkim|AcceptedDomain|RemoteDomain)</action>
    <description>Microsoft 365: $(srcuser) changed a mail filter or a mail domain: $(action).</description>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="204271" level="2">
    <if_sid>204260</if_sid>
    <action type="osmatch">^FileDownloaded$|^FileDeleted$|^FileRecycled$</action>
    <description>Microsoft 365: $(srcuser) downloaded or deleted a file.</description>
  </rule>

  <rule id="204272" level="8" frequency="100" timeframe="300">
    <if_matched_sid>204271</if_matched_sid>
    <same_srcuser />
    <throttle timeframe="3600">srcuser, action</throttle>
    <description>Microsoft 365: $(srcuser) downloaded or deleted 100 files within five minutes.</description>
    <mitre><id>T1530</id></mitre>
  </rule>

  <rule id="204273" level="2">
    <if_sid>204263</if_sid>
    <action type="pcre2">^Set-(?:Mailbox|TransportConfig)$|^Add-MailboxPermission$</action>
    <regex type="pcre2">"UserId": ?"NT AUTHORITY\\\\SYSTEM \(Microsoft\.Exchange\.</regex>
    <description>Microsoft 365: Exchange Online maintained its own settings.</description>
  </rule>

  <rule id="204274" level="0" noalert="1">
    <if_sid>204260</if_sid>
    <action type="pcre2">(?i)member (?:to|from) (?:role|group)| user(?: password)?\.?$|^Disable (?:account|Strong)</action>
    <alias name="dstuser">office365.ObjectId, ObjectId</alias>
    <description>Microsoft 365: all changes whose object is a user.</description>
  </rule>

  <!-- The rules of Entra ID take the codes that are no guess. All others go on to 204261. -->
  <rule id="204275" level="0" noalert="1">
    <if_sid>204260</if_sid>
    <action type="osmatch">^UserLoginFailed$</action>
    <alias name="dstuser">srcuser</alias>
    <alias name="login.code" pattern="^(?!0$)(.+)">office365.ErrorNumber, ErrorNumber, office365.LogonError, LogonError</alias>
    <description>Microsoft 365: all logins that did not complete.</description>
  </rule>
</group>

<group name="cloud,ms-graph,">
  <rule id="204280" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <field name="integration" type="osmatch">^ms-graph$</field>
    <alias name="signature">ms-graph.title, ms-graph.displayName, ms-graph.riskEventType</alias>
    <alias name="severity">ms-graph.severity, ms-graph.riskLevel</alias>
    <alias name="srcip">ms-graph.ipAddress</alias>
    <alias name="dstuser">ms-graph.userPrincipalName</alias>
    <description>Microsoft Graph: all events.</description>
  </rule>

  <rule id="204281" level="6">
    <if_sid>204280</if_sid>
    <field name="ms-graph.relationship" type="osmatch">^alerts$|^alerts_v2$|^incidents$|^riskDetections$</field>
    <description>Microsoft Graph: a security alert: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="204282" level="10">
    <if_sid>204281</if_sid>
    <field name="severity" type="osmatch">^high$</field>
    <description>Microsoft Graph: a severe security alert: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,queue_high,</group>
  </rule>

  <rule id="204283" level="8">
    <if_sid>204281</if_sid>
    <field name="severity" type="osmatch">^medium$</field>
    <description>Microsoft Graph: a security alert: $(signature).</description>
    <group>attack,queue_medium,</group>
  </rule>

  <rule id="204284" level="3">
    <if_sid>204281</if_sid>
    <field name="severity" type="osmatch">^informational$</field>
    <description>Microsoft Graph: a notice: $(signature).</description>
  </rule>
</group>
