//! The products whose JSON logs have a Sigma log source. A product is recognized by members that all its logs have.
//!
//! Source: the products' log schemas.

/// Pairs of a name that Sigma rules use and a dotted member that holds its values.
type Names = &'static [(&'static str, &'static str)];

#[derive(Debug)]
pub struct Product {
    pub sources: &'static [&'static str],
    /// The members that a log must have. `name=a|b` also requires the value `a` or `b`.
    pub marks: &'static [&'static str],
    pub names: Names,
    pub completion: Completion,
}

/// The fields that need more than another name.
#[derive(Debug, Clone, Copy)]
pub enum Completion {
    None,
    CommandLine,
    DnsClient,
    WorkspaceReport,
    WorkspaceLog,
    SignIn,
}

impl Product {
    const fn new(sources: &'static [&'static str], marks: &'static [&'static str]) -> Self {
        Self { sources, marks, names: &[], completion: Completion::None }
    }

    const fn with_names(self, names: Names) -> Self {
        Self { names, ..self }
    }

    const fn with_completion(self, completion: Completion) -> Self {
        Self { completion, ..self }
    }
}

const AZURE_AUDIT: Names = &[
    ("properties.message", "activityDisplayName"),
    ("operationName", "activityDisplayName"),
    ("activityType", "activityDisplayName"),
    ("Status", "result"),
    ("failure_status_reason", "resultReason"),
    ("properties.result", "result"),
    ("properties.targetResources", "targetResources"),
];
const AZURE_ACTIVITY: Names =
    &[("operationName", "OperationNameValue"), ("OperationNameValue", "operationName"), ("CategoryValue", "category")];
/// The REST API and the portal wrap each name with its translation.
const AZURE_ACTIVITY_API: Names = &[
    ("operationName", "operationName.value"),
    ("OperationNameValue", "operationName.value"),
    ("CategoryValue", "category.value"),
    ("ResourceProviderValue", "resourceProviderName.value"),
];
const AZURE_SIGN_IN: Names = &[
    ("ResultType", "status.errorCode"),
    ("ResultDescription", "status.failureReason"),
    ("ClientApp", "clientAppUsed"),
    ("Username", "userPrincipalName"),
];
const KUBERNETES: Names = &[
    ("apiGroup", "objectRef.apiGroup"),
    ("hostPath", "requestObject.spec.volumes.hostPath.path"),
    ("capabilities", "requestObject.spec.containers.securityContext.capabilities.add"),
];
const GCP: Names = &[
    ("eventService", "protoPayload.serviceName"),
    ("eventName", "protoPayload.metadata.event.eventName"),
    ("gcp.audit.method_name", "protoPayload.methodName"),
    ("data.protoPayload.logName", "logName"),
    ("data.protoPayload.resource.type", "resource.type"),
    ("data.protoPayload.methodName", "protoPayload.methodName"),
    ("data.protoPayload.serviceName", "protoPayload.serviceName"),
    ("data.protoPayload.authorizationInfo.permission", "protoPayload.authorizationInfo.permission"),
    ("data.protoPayload.authorizationInfo.granted", "protoPayload.authorizationInfo.granted"),
];
const WORKSPACE_REPORT: Names =
    &[("eventName", "events.name"), ("protoPayload.metadata.event.eventName", "events.name")];
/// The versions 1 and 2 of the record have `rrname`, and version 3 has `queries`.
const SURICATA_DNS: Names = &[
    ("query", "dns.rrname"),
    ("query", "dns.queries.rrname"),
    ("record_type", "dns.rrtype"),
    ("record_type", "dns.queries.rrtype"),
    ("answer", "dns.rdata"),
    ("answer", "dns.answers.rdata"),
    ("answer", "dns.grouped.A"),
    ("answer", "dns.grouped.AAAA"),
    ("answer", "dns.grouped.CNAME"),
    ("answer", "dns.grouped.TXT"),
];
const ESLOGGER: Names = &[
    ("Image", "event.exec.target.executable.path"),
    ("CommandLine", "event.exec.args"),
    ("CurrentDirectory", "event.exec.cwd.path"),
    ("ParentImage", "process.executable.path"),
];

/// The first product whose marks a log has counts.
pub static PRODUCTS: &[Product] = &[
    Product::new(&["aws/cloudtrail"], &["eventSource", "eventName", "awsRegion"])
        .with_names(&[("src_ip", "sourceIPAddress")]),
    Product::new(&["azure/activitylogs"], &["resourceId", "category=Administrative|Write|Delete|Action"])
        .with_names(AZURE_ACTIVITY),
    Product::new(&["azure/activitylogs"], &["OperationNameValue"]).with_names(AZURE_ACTIVITY),
    Product::new(&["azure/activitylogs"], &["eventDataId", "operationName", "resourceId"])
        .with_names(AZURE_ACTIVITY_API),
    Product::new(&["azure/auditlogs"], &["loggedByService", "activityDisplayName"]).with_names(AZURE_AUDIT),
    Product::new(&["azure/signinlogs"], &["conditionalAccessStatus", "userPrincipalName"])
        .with_names(AZURE_SIGN_IN)
        .with_completion(Completion::SignIn),
    Product::new(
        &["azure/signinlogs"],
        &[
            "resultType",
            "category=SignInLogs|NonInteractiveUserSignInLogs|ServicePrincipalSignInLogs|ManagedIdentitySignInLogs",
        ],
    )
    .with_names(AZURE_SIGN_IN)
    .with_completion(Completion::SignIn),
    Product::new(&["azure/riskdetection"], &["riskEventType"]),
    Product::new(&["bitbucket/audit"], &["auditType"]),
    Product::new(&["dns"], &["event_type=dns", "dns"]).with_names(SURICATA_DNS).with_completion(Completion::DnsClient),
    Product::new(
        &["gcp/gcp.audit", "gcp/google_workspace.admin", "gcp/google_workspace.login"],
        &["protoPayload", "logName"],
    )
    .with_names(GCP)
    .with_completion(Completion::WorkspaceLog),
    Product::new(
        &["gcp/google_workspace.admin", "gcp/google_workspace.login"],
        &["kind=admin#reports#activity|audit#activity", "events"],
    )
    .with_names(WORKSPACE_REPORT)
    .with_completion(Completion::WorkspaceReport),
    Product::new(&["github/audit"], &["integration=github", "action"]),
    Product::new(&["github/audit"], &["_document_id", "action"]),
    Product::new(&["kubernetes/audit", "kubernetes/application/audit"], &["auditID", "verb"]).with_names(KUBERNETES),
    Product::new(&["m365/audit"], &["Workload", "Operation"]),
    Product::new(&["macos/process_creation"], &["mach_time", "event_type=9"])
        .with_names(ESLOGGER)
        .with_completion(Completion::CommandLine),
    Product::new(&["okta/okta"], &["eventType", "published", "actor"]),
    Product::new(&["onelogin/onelogin.events"], &["event_type_id", "account_id"]),
    Product::new(&["opencanary/application"], &["logtype", "node_id"]),
    Product::new(&["zeek/dce_rpc"], &["id.orig_h", "endpoint", "operation"]),
    Product::new(&["zeek/dns", "dns"], &["id.orig_h", "trans_id"]).with_names(&[
        ("record_type", "qtype_name"),
        ("answer", "answers"),
        ("src_ip", "id.orig_h"),
    ]),
    Product::new(&["zeek/http"], &["id.orig_h", "request_body_len", "tags"])
        .with_names(&[("c-uri", "uri"), ("c-useragent", "user_agent")]),
    Product::new(&["zeek/kerberos"], &["id.orig_h", "request_type=AS|TGS"]),
    Product::new(&["zeek/rdp"], &["id.orig_h", "cert_count"]),
    Product::new(&["zeek/smb_files"], &["id.orig_h", "action", "name", "size"]),
    Product::new(&["zeek/x509"], &["certificate.serial"]),
];
