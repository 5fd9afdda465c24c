<!--
  Entra ID and Azure: diagnostic exports, Microsoft Graph, Log Analytics and the API of the activity log.
  Reads, successful sign-ins and routine changes have level 2. Each event must be one record.
-->

<group name="cloud,azure,entra,">
  <rule id="205000" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"conditionalAccessStatus"|"clientAppUsed"|SignInLogs"|"signIns"|"Sign-in activity"</match>
    <alias name="status">properties.status.errorCode, ms-graph.status.errorCode, status.errorCode, resultType</alias>
    <alias name="login.code">status</alias>
    <alias name="srcip">properties.ipAddress, ms-graph.ipAddress, ipAddress, callerIpAddress</alias>
    <alias name="dstuser">properties.userPrincipalName, ms-graph.userPrincipalName, userPrincipalName, properties.servicePrincipalName, ms-graph.servicePrincipalName, servicePrincipalName, identity</alias>
    <alias name="client_app">properties.clientAppUsed, ms-graph.clientAppUsed, clientAppUsed</alias>
    <alias name="user_agent">properties.userAgent, ms-graph.userAgent, userAgent</alias>
    <alias name="protocol">properties.authenticationProtocol, ms-graph.authenticationProtocol, authenticationProtocol</alias>
    <alias name="risk">properties.riskLevelDuringSignIn, ms-graph.riskLevelDuringSignIn, riskLevelDuringSignIn, properties.riskLevelAggregated, ms-graph.riskLevelAggregated, riskLevelAggregated</alias>
    <description>Entra ID: all sign-ins.</description>
  </rule>

  <rule id="205001" level="5">
    <if_sid>205000</if_sid>
    <status>^50126$|^50034$|^50056$|^50064$|^50057$|^7000215$|^700027$</status>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Entra ID: login of $(dstuser) failed from $(srcip).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="205002" level="8">
    <if_sid>205000</if_sid>
    <status>^50053$</status>
    <throttle timeframe="3600">dstuser</throttle>
    <description>Entra ID: $(dstuser) is locked out, or the address $(srcip) is blocked.</description>
    <mitre><id>T1110</id></mitre>
    <group>service_login_failed,authentication_failed,account_locked,pci_dss_10.2.4,nist_800_53_AC.7,</group>
  </rule>

  <rule id="205003" level="5">
    <if_sid>205000, 204275</if_sid>
    <field name="login.code" type="osmatch">^53000$|^53001$|^53002$|^53003$|^53004$|^53011$|^530032$|^530034$|^530035$|^50105$|^50131$|^50005$|^50129$|^50155$|^53010$|^530003$|^530021$|^BlockedByConditionalAccess|^BlockedBySecurityDefaults$|^ConditionalAccessFailed$|^DeviceNotCompliant$|^DeviceNotDomainJoined$|^DevicePolicyError$|^DeviceIsNotWorkplaceJoined$|^DeviceAuthenticationFailed$|^ApplicationUsedIsNotAnApprovedApp$|^EntitlementGrantsNotFound$|^ProofUpBlockedDueToRisk$|^ProofUpBlockedDueToSecurityInfoAcr$</field>
    <throttle timeframe="3600">dstuser, status, srcip?</throttle>
    <description>Entra ID: a policy blocked the login of $(dstuser) from $(srcip).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>access_denied,pci_dss_10.2.4,password_accepted,</group>
  </rule>

  <rule id="205004" level="5">
    <if_sid>205000, 204275</if_sid>
    <field name="login.code" type="osmatch">^500121$|^50088$</field>
    <throttle timeframe="3600">dstuser, srcip?</throttle>
    <description>Entra ID: the second factor of $(dstuser) failed or was declined.</description>
    <mitre><id>T1621</id></mitre>
    <group>authentication_failed,pci_dss_10.2.4,password_accepted,</group>
  </rule>

  <rule id="205005" level="10" frequency="5" timeframe="600">
    <if_matched_sid>205004</if_matched_sid>
    <same_user />
    <throttle timeframe="3600">dstuser</throttle>
    <description>Entra ID: the second factor of $(dstuser) failed 5 times within ten minutes.</description>
    <mitre><id>T1621</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205006" level="2">
    <if_sid>205000</if_sid>
    <status>^0$</status>
    <description>Entra ID: $(dstuser) logged in from $(srcip).</description>
    <group>service_login_accepted,authentication_success,pci_dss_10.2.5,</group>
  </rule>

  <rule id="205007" level="2">
    <if_sid>205000, 204275</if_sid>
    <field name="login.code" type="osmatch">^50055$|^50072$|^50074$|^50076$|^50079$|^50125$|^50140$|^50144$|^50158$|^50203$|^65001$|^90094$|^90095$|^50127$|^50135$|^65004$|^BrokerAppNotInstalled$|^PasswordChangeCompromisedPassword$|^UserDeclinedConsent$|^DelegationDoesNotExist$|^InvalidPasswordExpiredOnPremPassword$|^PasswordResetRegistrationRequiredInterrupt$|^KmsiInterrupt$|^InvalidPasswordExpiredPassword$|^ExternalSecurityChallenge$|^UserStrongAuthClient|^UserStrongAuthEnroll</field>
    <description>Entra ID: the login of $(dstuser) was interrupted with the code $(login.code).</description>
    <group>password_accepted,</group>
  </rule>

  <!-- A session is missing or has expired, so nobody has tried a password. -->
  <rule id="205013" level="2">
    <if_sid>205000, 204275</if_sid>
    <field name="login.code" type="osmatch">^16000$|^16001$|^50058$|^50078$|^50085$|^50089$|^50097$|^50132$|^50133$|^50139$|^50143$|^50173$|^50199$|^51006$|^70008$|^70043$|^70044$|^70045$|^70046$|^81010$|^81012$|^700082$|^700084$|^16002$|^160021$|^50061$|^50068$|^50070$|^50071$|^50136$|^50168$|^51005$|^54005$|^70016$|^70019$|^500133$|^BadTokenDueToSignInFrequency$|^ChromeBrowserSsoInterruptRequired$|^SessionMissingMsaOAuth2RefreshToken$|^ForceReauthDueToInsufficientAuth$|^DesktopSsoAuthTokenInvalid$|^DesktopSsoMismatchBetweenTokenUpnAndChosenUpn$|^UserInformationNotProvided$|^UserStrongAuthExpired$|^FlowTokenExpired$|^DeviceAuthenticationRequired$|^FreshTokenNeeded$|^CmsiInterrupt$|^SsoArtifact|^ExpiredOrRevokedGrant</field>
    <description>Entra ID: $(dstuser) must log in again, with the code $(login.code).</description>
  </rule>

  <!-- An unknown code counts as a guess, so that a new one hides no attack. -->
  <rule id="205014" level="5" accuracy="0">
    <if_sid>205000</if_sid>
    <status type="pcre2">^[1-9]</status>
    <throttle timeframe="3600">srcip, dstuser?</throttle>
    <description>Entra ID: login of $(dstuser) failed from $(srcip) with the code $(status).</description>
    <mitre><id>T1110.001</id></mitre>
    <group>service_login_failed,authentication_failed,</group>
  </rule>

  <rule id="205008" level="10">
    <if_sid>205003, 205006, 205007, 205013, 205014</if_sid>
    <field name="risk" type="osmatch">^high$</field>
    <throttle timeframe="3600">dstuser, status, srcip?</throttle>
    <description>Entra ID: a login of $(dstuser) from $(srcip) has a high risk.</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205009" level="7">
    <if_sid>205003, 205006, 205007, 205013, 205014</if_sid>
    <regex type="pcre2">"(?:atRisk|confirmedCompromised)"|iskLevel(?:DuringSignIn|Aggregated)": ?"(?:medium|high)"</regex>
    <throttle timeframe="3600">dstuser, status, srcip?</throttle>
    <description>Entra ID: a login of $(dstuser) from $(srcip) is at risk.</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205010" level="10">
    <if_sid>205003, 205006, 205007, 205013, 205014</if_sid>
    <field name="user_agent" type="pcre2">(?i)azurehound|aadinternals|roadtools|roadrecon|graphrunner|teamfiltration|msolspray|o365spray|trufflehog|fasthttp|^axios/</field>
    <throttle timeframe="3600">dstuser, status, srcip?</throttle>
    <description>Entra ID: $(dstuser) logged in from $(srcip) with a tool that attackers use.</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205011" level="6">
    <if_sid>205006</if_sid>
    <field name="client_app" type="pcre2">(?i)^(?:IMAP|POP|(?:Authenticated )?SMTP|Other clients|MAPI|Exchange (?:ActiveSync|Web Services|Online PowerShell)|Outlook Anywhere|Offline Address Book|AutoDiscover)</field>
    <throttle timeframe="3600">dstuser, client_app, srcip?</throttle>
    <description>Entra ID: $(dstuser) logged in from $(srcip) by a protocol without a second factor: $(client_app).</description>
    <mitre><id>T1078.004</id></mitre>
  </rule>

  <rule id="205012" level="6">
    <if_sid>205006</if_sid>
    <regex type="pcre2">"deviceCode"|Protocol": ?"ropc"|"BAV2ROPC"</regex>
    <throttle timeframe="3600">dstuser, srcip?, protocol?</throttle>
    <description>Entra ID: $(dstuser) logged in from $(srcip) with a device code, or gave the password to an application.</description>
    <mitre><id>T1528</id></mitre>
  </rule>

  <rule id="205020" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"riskEventType"|"riskLastUpdatedDateTime"</match>
    <alias name="signature">properties.riskEventType, ms-graph.riskEventType, riskEventType, properties.riskState, ms-graph.riskState, riskState</alias>
    <alias name="severity">properties.riskLevel, ms-graph.riskLevel, riskLevel</alias>
    <alias name="status">properties.riskState, ms-graph.riskState, riskState</alias>
    <alias name="srcip">properties.ipAddress, ipAddress, callerIpAddress</alias>
    <alias name="dstuser">properties.userPrincipalName, userPrincipalName, properties.servicePrincipalId, servicePrincipalId</alias>
    <description>Entra ID: all detections of risks.</description>
  </rule>

  <rule id="205021" level="7">
    <if_sid>205020</if_sid>
    <field name="signature" type="pcre2">.</field>
    <description>Entra ID: $(dstuser) is at risk: $(signature).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205022" level="10">
    <if_sid>205021</if_sid>
    <field name="severity" type="osmatch">^high$</field>
    <description>Entra ID: $(dstuser) is at high risk: $(signature).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,queue_high,</group>
  </rule>

  <rule id="205023" level="0">
    <if_sid>205021</if_sid>
    <status>^dismissed$|^confirmedSafe$|^none$</status>
    <description>Entra ID: a risk of $(dstuser) was closed.</description>
  </rule>

  <rule id="205030" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <regex type="pcre2">ctivityDisplayName"|oggedByService"|ategory": ?"AuditLogs"</regex>
    <alias name="action">properties.activityDisplayName, ms-graph.activityDisplayName, activityDisplayName, operationName</alias>
    <alias name="srcip">properties.initiatedBy.user.ipAddress, ms-graph.initiatedBy.user.ipAddress, initiatedBy.user.ipAddress, InitiatedByAddress, callerIpAddress</alias>
    <alias name="srcuser">properties.initiatedBy.user.userPrincipalName, ms-graph.initiatedBy.user.userPrincipalName, initiatedBy.user.userPrincipalName, properties.initiatedBy.app.displayName, ms-graph.initiatedBy.app.displayName, initiatedBy.app.displayName, identity</alias>
    <alias name="status">properties.result, ms-graph.result, result</alias>
    <description>Entra ID: all changes of the directory.</description>
  </rule>

  <rule id="205031" level="8">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Add (?:eligible |scoped )?member to role|^Add (?:Eligible)?Role ?Assignment|^(?:Add|Update) role(?: definition)?\.?$|elevated their access</action>
    <description>Entra ID: $(srcuser) granted a role: $(action).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205032" level="10">
    <if_sid>205031</if_sid>
    <regex type="pcre2">(?i)(?:Global|Company|Privileged Role|Privileged Authentication|Application|Hybrid Identity|Security|Conditional Access|Exchange|User Access) Administrator|62e90394-69f5-4237-9190-012177145e10</regex>
    <description>Entra ID: $(srcuser) granted a role that controls the tenant: $(action).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205033" level="12">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Set (?:domain authentication|federation settings)|^Add Certificat\w+BasedAuth|^Add kerberos domain</action>
    <description>Entra ID: $(srcuser) changed which identity provider the tenant trusts: $(action).</description>
    <mitre><id>T1484.002</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205034" level="8">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Add service principal credentials|Certificates and secrets|^Add owner to (?:application|service principal)|^Update external secrets|^Create application password</action>
    <description>Entra ID: $(srcuser) changed the credentials or owners of an application: $(action).</description>
    <mitre><id>T1098.001</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205035" level="6">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)consent to application|^Add (?:delegated permission grant|OAuth2PermissionGrant|app role assignment to service principal)</action>
    <description>Entra ID: $(srcuser) granted access to an application: $(action).</description>
    <mitre><id>T1528</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205036" level="10">
    <if_sid>205035</if_sid>
    <regex type="pcre2">RoleManagement\.ReadWrite|AppRoleAssignment\.ReadWrite|Application\.ReadWrite|Directory\.ReadWrite|Mail\.Read|Mail\.Send|MailboxSettings\.ReadWrite|Files\.Read(?:Write)?\.All|Sites\.FullControl|full_access_as_app|EWS\.AccessAsUser|Risky application</regex>
    <description>Entra ID: $(srcuser) granted an application access to mail, files or the directory.</description>
    <mitre><id>T1528</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205037" level="9">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^(?:Delete|Update) (?:conditional access|security defaults|continuous access)|^Delete policy|^Disable Strong Auth|^Update role setting|^Disable PIM alert|^Deactivate PIM alert|^Update authorization policy|^Authentication Methods Policy|^Disable (?:password|Desktop Sso|passthrough)|^Update (?:Sign-In Risk|User Risk|IdentityProtectionPolicy|PIM alert setting)|^Add bypass user|^Authentication Strength Policy (?:Update|Delete)|^Tenant offboarded from PIM</action>
    <description>Entra ID: $(srcuser) changed or removed a protection of logins: $(action).</description>
    <mitre><id>T1556.009</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205038" level="7">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Admin (?:registered|updated|deleted) security info|^User deleted security info|temporary access pass|^Reset (?:user )?password(?: \(by admin\))?\.?$|^Delete FIDO2</action>
    <description>Entra ID: $(srcuser) reset a password or changed a second factor: $(action).</description>
    <mitre><id>T1556.006</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205039" level="7">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^(?:Add|Verify|Remove|Update) (?:\w*verified )?domain|\bpartner|cross-tenant|^Set (?:DirSync|password policy|directory feature|device registration)|^(?:Add|Create|Update|Delete) (?:\w+ )?identity provider|^Enable passthrough auth|^(?:Add|Update|Delete) named location|^(?:Add|Update) permission grant policy|^Directory (?:deleted|scheduled)</action>
    <description>Entra ID: $(srcuser) changed domains, partners or settings of the tenant: $(action).</description>
    <mitre><id>T1484</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205040" level="8">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^(?:Fraud|Suspicious activity) reported|^Confirm\w*Compromised</action>
    <description>Entra ID: $(srcuser) reported an attack on an account: $(action).</description>
    <mitre><id>T1078.004</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205041" level="6">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Read BitLocker key|^(?:Reveal|Recover) (?:device )?local administrator password|^(?:Download|Export) (?:users|user registration|groups|group members|devices|service principals|role assignments)|^Dismiss(?:User|Risk|ServicePrincipal)</action>
    <description>Entra ID: $(srcuser) read secrets, exported the directory or dismissed a risk: $(action).</description>
    <mitre><id>T1552</id></mitre>
    <group>secrets,</group>
  </rule>

  <rule id="205042" level="7">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Update user\.?$</action>
    <regex type="pcre2">"StrongAuthenticationRequirement\\?"|"(?:SourceAnchor|CertificateUserIds)\\?"|oldValue\\?": ?\\?"\[\\+"Guest</regex>
    <description>Entra ID: $(srcuser) changed how a user logs in, or made a guest a member.</description>
    <mitre><id>T1556</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205043" level="7">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Update (?:application|service principal)\.?$</action>
    <regex type="pcre2">"(?:FederatedIdentityCredentials|KeyDescription|AppAddress|AvailableToOtherTenants|RequiredResourceAccess)\\?"</regex>
    <description>Entra ID: $(srcuser) changed the credentials, addresses or rights of an application.</description>
    <mitre><id>T1098.001</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205044" level="7">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^Add (?:member|owner) to group</action>
    <regex type="pcre2">Group\.DisplayName[^{}]*ewValue[^{},]*(?i:admin|privileg|break.?glass|exclu)</regex>
    <description>Entra ID: $(srcuser) added somebody to a group whose name suggests wide rights.</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205045" level="5">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^(?:Add|Restore|(?:Hard )?Delete|Remove) (?:user|application|service principal)\.?$|^(?:Invite external|Bulk (?:invite|create|delete)) user|^Remove (?:eligible |scoped )?member from role(?:\.?$| in PIM| scoped)|^(?:Add|Update) (?:conditional access )?policy|^Add (?:member to )?(?:restricted management )?administrative unit|^(?:Hard )?Delete group\.?$|^Disable account</action>
    <description>Entra ID: $(srcuser) added or removed an account, an application or a policy: $(action).</description>
    <mitre><id>T1136.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205046" level="4">
    <if_sid>205030</if_sid>
    <action type="pcre2">(?i)^User (?:registered|changed default) security info</action>
    <description>Entra ID: $(srcuser) registered a second factor.</description>
    <mitre><id>T1098.005</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205047" level="2">
    <if_sid>205030</if_sid>
    <action type="pcre2">.</action>
    <description>Entra ID: $(srcuser) made a routine change: $(action).</description>
  </rule>

  <rule id="205048" level="2">
    <if_sid>205045</if_sid>
    <user type="pcre2">^(?:Microsoft Azure AD Internal - Jit Provisioning|Managed Service Identity|Windows Azure Service Management API)$</user>
    <match>service principal</match>
    <description>Entra ID: Azure maintained one of its own service principals.</description>
  </rule>

  <rule id="205049" level="3">
    <if_sid>205031</if_sid>
    <action type="pcre2">(?i)PIM activation</action>
    <description>Entra ID: $(srcuser) activated a role that was granted before.</description>
    <mitre><id>T1078.004</id></mitre>
  </rule>
</group>

<!-- One operation writes a record for its start and one for its result. They share a series, so they raise one alert. -->
<group name="cloud,azure,">
  <rule id="205100" level="1" accuracy="0" noalert="1">
    <decoded_as>json</decoded_as>
    <match>"operationName</match>
    <regex type="pcre2">(?i)"(?:_?resourceId|subscriptionId|OperationNameValue)"|"Microsoft\.\w+/</regex>
    <alias name="action">OperationNameValue, operationName.value, operationName</alias>
    <alias name="srcip">callerIpAddress, httpRequest.clientIpAddress, claims.ipaddr, identity.claims.ipaddr</alias>
    <alias name="srcuser">caller, identity.claims.http://schemas.xmlsoap.org/ws/2005/05/identity/claims/upn, identity.claims.http://schemas.xmlsoap.org/ws/2005/05/identity/claims/name, identity.claim.upn, identity.claim.http://schemas.xmlsoap.org/ws/2005/05/identity/claims/upn, identity.claims.appid, identity.claim.appid, identity.authorization.evidence.principalId</alias>
    <alias name="status">resultSignature, ActivitySubstatusValue, subStatus.value, ActivityStatusValue, status.value, resultType</alias>
    <alias name="resource">properties.id, resourceId, _ResourceId</alias>
    <description>Azure: all operations.</description>
  </rule>

  <rule id="205101" level="10">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:diagnosticSettings|logProfiles|activityLogAlerts|flowLogs|networkWatchers|dataCollectionRules?(?:Associations)?)/delete$|^Microsoft\.OperationalInsights/workspaces/(?:delete|purge/action)$|^Microsoft\.(?:Security|SecurityInsights)/.*/delete$|/alertsSuppressionRules/write$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) disabled logging or threat detection: $(action).</description>
    <mitre><id>T1562.008</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205102" level="12">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)^Microsoft\.Authorization/elevateAccess/</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) took control of all subscriptions of the tenant.</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205103" level="7">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)^Microsoft\.Authorization/(?:role\w+|classicAdministrators)/write$|/(?:federatedIdentityCredentials|accessPolicies|registrationAssignments|sqlRoleAssignments|administrators|(?:cluster)?rolebindings)/write$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) granted rights: $(action).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <!-- The roles are Owner, Contributor, User Access Administrator, and Role Based Access Control Administrator. -->
  <rule id="205104" level="10">
    <if_sid>205103</if_sid>
    <match>8e3af657-a8ff-443c-a75c-2fe8c4bcb635|b24988ac-6180-42a0-ab88-20f7382dd24c|18d7d88d-d35e-4fb5-a5c3-7773c20a72d9|f58310d9-a9f6-439a-9e8d-f62e7b41a168</match>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) granted a role that controls $(resource).</description>
    <mitre><id>T1098.003</id></mitre>
    <group>account_changed,pci_dss_8.1.2,nist_800_53_AC.2,</group>
  </rule>

  <rule id="205105" level="7">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/runCommands?/(?:action|write)$|/(?:virtualMachines|virtualMachineScaleSets|machines)/extensions/write$|^Microsoft\.SerialConsole/.*connect|/(?:exec|createShareableLinks)/action$|^Microsoft\.Automation/.*/(?:runbooks|webhooks|jobs|jobSchedules)/(?:.*/)?(?:write|action)$|/webhooks/action$|/sshPublicKeys/write$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) ran code on a machine or opened a way into it: $(action).</description>
    <mitre><id>T1651</id></mitre>
  </rule>

  <rule id="205106" level="8">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/beginGetAccess/action$|/(?:databases|servers)/export/action$|/objectReplicationPolicies/write$|/packetCaptures/write$|/startPacketCapture/action$|/virtualNetworkTaps/write$|^(?:Secret|Key|Certificate)Backup$|^Microsoft\.Subscription/.*(?:changeTenant|acceptOwnership)</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) exported a disk, data or traffic: $(action).</description>
    <mitre><id>T1537</id></mitre>
  </rule>

  <rule id="205107" level="5">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:list\w*(?:Keys?|Secrets?|Sas|ConnectionStrings|AdminCredential)|listCredentials?|regenerate\w*(?:Key|Credential)s?|publishxml|readonlykeys|sharedKeys|config/list)/action$|/automationAccounts/credentials/write$|/authorizationRules/write$|/localUsers/write$</action>
    <throttle timeframe="3600">srcuser, action, srcip?, resource?, status?</throttle>
    <description>Azure: $(srcuser) requested or changed keys: $(action).</description>
    <mitre><id>T1552</id></mitre>
    <group>secrets,</group>
  </rule>

  <rule id="205108" level="2">
    <if_sid>205107</if_sid>
    <field name="identity.authorization.evidence.role" type="pcre2">(?i) Service (?:BuiltIn )?Role$</field>
    <field name="identity.authorization.evidence.principalType" type="osmatch">^ServicePrincipal$</field>
    <description>Azure: a service of Azure requested keys.</description>
  </rule>

  <rule id="205109" level="8">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:locks|policyAssignments|immutabilityPolicies|azureFirewalls|firewallPolicies|\w*WebApplicationFirewallPolicies|ddosProtectionPlans|backupResourceGuardProxies|backupPolicies|actionGroups|scheduledQueryRules|metricAlerts)/delete$|/clearLegalHold/action$|/(?:policyExemptions|backupconfig|(?:extended)?auditingSettings|securityAlertPolicies)/write$|^Microsoft\.Security/(?:pricings|advancedThreatProtectionSettings|defenderForStorageSettings|autoProvisioningSettings|securityContacts)/write$|/alerts/dismiss/action$|/events\.k8s\.io/events/delete$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) changed or removed a protection: $(action).</description>
    <mitre><id>T1562.001</id></mitre>
    <group>protection_off,pci_dss_10.2.6,nist_800_53_AU.9,</group>
  </rule>

  <rule id="205110" level="7">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:resourceGroups|storageAccounts|containers|shares|vaults|backupVaults|backupInstances|protectedItems|restorePoint\w+|snapshots|servers|flexibleServers|databases|databaseAccounts|managedInstances|managedClusters|registries|namespaces|eventhubs|secrets|keys|dnsZones)/delete$|/purge/action$|^(?:Vault|Secret|Key|Certificate)(?:Delete|Purge)$|^Microsoft\.Subscription/cancel</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) deleted data, a backup or a key: $(action).</description>
    <mitre><id>T1485</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205111" level="5">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:networkSecurityGroups|securityRules|firewallRules|azureFirewalls|firewallPolicies|ruleCollectionGroups|virtualNetworkPeerings|virtualNetworkGateways|vpnGateways|routes)/(?:write|delete)$|/diagnosticSettings/write$|^Microsoft\.KeyVault/vaults/write$|/roleAssignments/delete$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) changed network access, rights or logging: $(action).</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205112" level="8">
    <if_sid>205111</if_sid>
    <regex type="pcre2">(?i)sourceAddressPrefix\\*": ?\\*"(?:\*|0\.0\.0\.0/0|Internet|Any)\\*"|endIpAddress\\*": ?\\*"255\.255\.255\.255</regex>
    <match type="pcre2" negate="yes">access\\*": ?\\*"Deny</match>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) opened a port to the whole internet.</description>
    <mitre><id>T1562.007</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205113" level="8">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)^Microsoft\.Storage/.*/write$</action>
    <regex type="pcre2">(?i)allowBlobPublicAccess\\*": ?true|publicAccess\\*": ?\\*"(?:Blob|Container)|deleteRetentionPolicy\\*": ?\{\\*"enabled\\*": ?false</regex>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) made storage public, or turned off its recovery.</description>
    <mitre><id>T1530</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205114" level="8">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)^Microsoft\.Security/.*alerts/activate/action$</action>
    <alias name="signature">eventName.value, properties.eventName, description, resultDescription, action</alias>
    <alias name="severity">properties.severity, properties.eventProperties.severity</alias>
    <description>Defender for Cloud: a security alert: $(signature).</description>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205123" level="10">
    <if_sid>205114</if_sid>
    <field name="severity" type="osmatch">^high$|^critical$</field>
    <description>Defender for Cloud: a severe security alert: $(signature).</description>
    <group>attack,queue_high,</group>
  </rule>

  <rule id="205124" level="5">
    <if_sid>205114</if_sid>
    <field name="severity" type="osmatch">^low$|^informational$</field>
    <description>Defender for Cloud: a minor security alert: $(signature).</description>
  </rule>

  <rule id="205115" level="5">
    <if_sid>205100</if_sid>
    <status type="pcre2">Forbidden|Unauthorized</status>
    <throttle timeframe="3600">srcuser, action, resource?</throttle>
    <description>Azure: $(srcuser) was denied $(action).</description>
    <group>access_denied,pci_dss_10.2.4,</group>
  </rule>

  <!-- Each client of Key Vault begins with a request without a token. -->
  <rule id="205116" level="2">
    <if_sid>205115</if_sid>
    <action>Authentication</action>
    <description>Azure: Key Vault asked a client for its token.</description>
  </rule>

  <rule id="205117" level="4">
    <if_sid>205100</if_sid>
    <action type="pcre2">(?i)/(?:virtualMachines|virtualMachineScaleSets|disks|sites|virtualNetworks|runbooks|extensions)/delete$|/snapshots/write$</action>
    <throttle timeframe="3600" series="azure">action, resource, correlationId</throttle>
    <description>Azure: $(srcuser) deleted a machine, a network or a site, or copied a disk: $(action).</description>
    <mitre><id>T1578</id></mitre>
    <group>config_changed,pci_dss_10.2.7,nist_800_53_CM.3,</group>
  </rule>

  <rule id="205118" level="10" frequency="10" timeframe="300">
    <if_matched_sid>205110</if_matched_sid>
    <same_srcuser />
    <distinct>resource</distinct>
    <throttle timeframe="3600">srcuser</throttle>
    <description>Azure: $(srcuser) deleted 10 stores of data within five minutes.</description>
    <mitre><id>T1485</id></mitre>
    <group>attack,pci_dss_11.4,nist_800_53_SI.4,</group>
  </rule>

  <rule id="205119" level="2">
    <if_sid>205100</if_sid>
    <action>SecretGet</action>
    <description>Azure: $(srcuser) read a secret.</description>
  </rule>

  <rule id="205120" level="8" frequency="20" timeframe="300">
    <if_matched_sid>205119</if_matched_sid>
    <same_srcuser />
    <distinct>resource</distinct>
    <throttle timeframe="3600">srcuser</throttle>
    <description>Azure: $(srcuser) read 20 different secrets within five minutes.</description>
    <mitre><id>T1555.006</id></mitre>
    <group>secrets,</group>
  </rule>

  <rule id="205121" level="2">
    <if_sid>205100</if_sid>
    <action type="pcre2">.</action>
    <description>Azure: $(srcuser) called $(action).</description>
  </rule>

  <rule id="205122" level="4">
    <if_sid>205100</if_sid>
    <field name="records" type="pcre2">"operationName"</field>
    <throttle timeframe="3600" />
    <description>Azure: an event holds a batch of records, which no rule reads. Let the sender split the array `records`.</description>
    <group>service_availability,</group>
  </rule>
</group>
