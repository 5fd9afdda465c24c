//! The lines that container runtimes write for the output of a container, and the names of their files.
//!
//! ```text
//! CRI      2026-11-25T10:00:00.123456789Z stdout F text          P instead of F: the stream's next line continues it
//! Docker   {"log":"text\n","stream":"stdout","time":"..."}
//! ```
//!
//! Source: the Kubernetes design "kubelet-cri-logging"; Docker's logging driver json-file.

use bytes::Bytes;

use crate::event::Event;
use crate::patterns::fixed::Fixed;
use crate::text::constant;

pub const DOCKER_START: &[u8] = br#"{"log":""#;

const NAMESPACE: &str = "kubernetes.namespace_name";
const POD: &str = "kubernetes.pod_name";
const CONTAINER: &str = "kubernetes.container_name";
const CONTAINER_ID: &str = "kubernetes.container_id";
const DOCKER_ID: &str = "docker.container_id";
/// The fields that come from the path of the file. The log in it cannot forge them.
pub const PATH_FIELDS: [&str; 5] = [NAMESPACE, POD, CONTAINER, CONTAINER_ID, DOCKER_ID];

static CRI: Fixed = Fixed::anchored(
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d) std(?:out|err) ([FP])(?::\S*+)?(?: |\z)",
);
static POD_LINK: Fixed =
    Fixed::anchored(r"([a-z0-9.-]{1,253})_([a-z0-9.-]{1,253})_([a-z0-9.-]{1,253})-([0-9a-f]{64})\.log\z");
static POD_FOLDER: Fixed = Fixed::anchored(r"([a-z0-9.-]{1,253})_([a-z0-9.-]{1,253})_[0-9a-f-]{32,36}\z");
static DOCKER_FILE: Fixed = Fixed::anchored(r"([0-9a-f]{64})-json\.log\z");

/// Return the text of a line of containerd, CRI-O or Podman, and True if it is only a piece. None for another line.
pub fn parse_cri_line(line: &Bytes) -> Option<(Bytes, bool)> {
    let found = CRI.find(line)?;
    Some((line.slice(found.end()..), found.group(1) == b"P"))
}

/// Add the fields in the path of a container's log, and mark a piece of a line.
///
/// They replace decoded fields of the same names, so that a log cannot forge them.
pub fn add_container_fields(event: &mut Event, is_partial: bool) {
    let location = event.location.clone();
    if let Some(fields) = parse_path(&location) {
        event.dynamic.retain(|(own, _)| !PATH_FIELDS.iter().any(|name| own.text.eq_ignore_ascii_case(name.as_bytes())));
        event
            .dynamic
            .splice(..0, fields.into_iter().map(|(name, value)| (constant(name).into(), location.slice_ref(value))));
    }
    if is_partial {
        event.add_internal("partial_line", constant("true"));
    }
}

/// ```text
/// containers/POD_NAMESPACE_CONTAINER-ID.log
/// containers/ID/ID-json.log
/// pods/NAMESPACE_POD_UID/CONTAINER/0.log
/// ```
fn parse_path(path: &[u8]) -> Option<Vec<(&'static str, &[u8])>> {
    let parts: Vec<&[u8]> = path.rsplitn(4, |&byte| byte == b'/').collect();
    if let Some(found) = POD_LINK.find(parts[0]) {
        let places = [(NAMESPACE, 2), (POD, 1), (CONTAINER, 3), (CONTAINER_ID, 4)];
        return Some(places.map(|(name, number)| (name, found.group(number))).into());
    }
    if let Some(found) = DOCKER_FILE.find(parts[0]) {
        return Some(vec![(DOCKER_ID, found.group(1))]);
    }
    let [_, container, folder, _] = parts[..] else { return None };
    let found = POD_FOLDER.find(folder)?;
    Some(vec![(NAMESPACE, found.group(1)), (POD, found.group(2)), (CONTAINER, container)])
}
