//! Reads the origin of an event from its location and its header.
//!
//! ```text
//! (web01) 10.0.0.5->/var/log/auth.log      an agent
//! (script) user@host->source               an agentless host, which has the agent id 000
//! ```

use bstr::ByteSlice;

use crate::event::{Event, LOCAL_AGENT};
use crate::patterns::fixed::Fixed;
use crate::text::{has_at, split_once};

static SHOWN_HOST: Fixed = Fixed::anchored(r"[A-Z][a-z][a-z] [ 0123][0-9] [0-9][0-9]:[0-9][0-9]:[0-9][0-9] ([^ ]++)");
/// Wazuh shows no host for an ISO time with an IPv4 address behind it.
static HIDDEN_ADDRESS: Fixed =
    Fixed::anchored(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{15}[+-][0-9]{2}:[0-9]{2} [0-9]++(?:\.[0-9]++){3} ");

/// Return True for an agent's keepalive, which the archives and the history skip.
pub fn is_keepalive(event: &Event) -> bool {
    event.location.strip_suffix(b"ossec-keepalive").is_some_and(|rest| rest.is_empty() || rest.ends_with(b"->"))
}

/// Return the name in parentheses at the start, and the text behind its blank.
fn split_name(location: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = split_once(location.strip_prefix(b"(")?, ")")?;
    Some((name, rest.strip_prefix(b" ")?))
}

/// Return the address in an agent's location.
pub fn find_address(location: &[u8]) -> Option<&[u8]> {
    let rest = split_name(location)?.1;
    rest[..rest.find_byte(b'>')?].strip_suffix(b"-")
}

/// Return the script, the user and the host of an agentless event.
pub fn find_agentless(event: &Event) -> Option<[&[u8]; 3]> {
    if event.agent_id != LOCAL_AGENT {
        return None;
    }
    let (script, rest) = split_name(&event.location)?;
    let (user, rest) = rest.split_once_str("@")?;
    Some([script, user, rest.split_once_str("->")?.0])
}

/// Return the location without the agent or the agentless host.
pub fn find_source(event: &Event) -> &[u8] {
    if event.agent_id == LOCAL_AGENT && find_agentless(event).is_none() {
        return &event.location;
    }
    &event.location[event.location.find_byte(b'>').map_or(0, |end| end + 1)..]
}

/// Return `predecoder.hostname`: the header's host, or else the word after a classic syslog time, as in Wazuh.
pub fn find_shown_host(event: &Event) -> Option<&[u8]> {
    let log = &event.full_log;
    match event.header_host.as_deref() {
        Some(host) if !host.is_empty() => (!has_at(log, 4, "-") || HIDDEN_ADDRESS.find(log).is_none()).then_some(host),
        _ if has_at(log, 3, " ") => Some(SHOWN_HOST.find(log)?.group(1)).filter(|word| !word.ends_with(b":")),
        _ => None,
    }
}
