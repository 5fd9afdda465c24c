//! An event before and after decoding. Its texts are shared parts of the message as it was received.
//!
//! `garrison.analysis.event` has the same values for Python. Source: docs/protocol/decoding.md 1, 2, 4.

use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::Deserialize;

use crate::decoders::windows_values::{has_escapes, unescape_field, unescape_value};
use crate::intel::Enrichment;
use crate::memory::key::Topic;
use crate::roster::{CustomerNumber, Profile, SITE};
use crate::text::constant;

pub const LOCAL_AGENT: Bytes = constant("000");
pub const OTLP_LOCATION: &[u8] = b"otlp/";
const WINDOWS_DATA: &[u8] = b"win.eventdata.";

/// The queues with a meaning of their own. The queue is the kind of a message.
pub mod queue {
    pub const NETWORK: char = '2';
    /// The host information of very old agents, which is archived but not checked by rules.
    pub const ARCHIVED_ONLY: char = '3';
    pub const CISCAT: char = 'e';
    pub const WINDOWS: char = 'f';
    pub const AUDIT: char = 'G';
    pub const NOT_FOR_RULES: [char; 2] = ['5', 'u'];
    /// File integrity, rootcheck, inventory and assessment. Python decodes them.
    pub const PYTHON_MODULES: [char; 4] = ['8', '9', 'd', 'p'];

    /// Return True if a module's decoder reads the messages of this queue, and not those of the ruleset.
    pub fn is_module(queue: char) -> bool {
        PYTHON_MODULES.contains(&queue) || [CISCAT, WINDOWS, AUDIT].contains(&queue)
    }
}

pub const SYSLOG: Bytes = constant("syslog");
/// The category of alerts that another manager forwarded. No rule selects it.
pub const FORWARDED: Bytes = constant("forwarded-alert");

/// The default of Wazuh 4.x. An event with more gets the field `dropped_fields`.
pub const MAX_DYNAMIC_FIELDS: usize = 256;
/// An event takes no long field that would bring its names and values above this size, and gets `dropped_fields`.
/// Names repeat their parents and arrays are indented, so a forged log of 60 kB would have fields of 15 MB.
pub const MAX_FIELDS_BYTES: usize = 1 << 20;
/// Fields up to this size always fit, so an ordinary event is never measured.
const MAX_SHORT_FIELD_BYTES: usize = 1_024;

/// A value of the embedding language, which the core only passes on.
pub type Foreign = Arc<dyn Any + Send + Sync>;

/// A raw event. `at` is the time of receipt in seconds since 1970, and a late event was read `age_s` before that.
#[derive(Debug, Clone)]
pub struct Arrival {
    pub queue: char,
    pub location: Bytes,
    pub message: Bytes,
    pub at: f64,
    /// Empty, except for the numbered events of Garrison agents.
    pub id: Bytes,
    pub age_s: f64,
}

/// The predefined fields of Wazuh's decoders, in the order of alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Static {
    Protocol,
    Action,
    Srcip,
    Srcport,
    Srcuser,
    Dstip,
    Dstport,
    Dstuser,
    Id,
    Status,
    Url,
    Data,
    ExtraData,
    SystemName,
}

impl Static {
    pub const ALL: [(Self, &str); 14] = [
        (Self::Protocol, "protocol"),
        (Self::Action, "action"),
        (Self::Srcip, "srcip"),
        (Self::Srcport, "srcport"),
        (Self::Srcuser, "srcuser"),
        (Self::Dstip, "dstip"),
        (Self::Dstport, "dstport"),
        (Self::Dstuser, "dstuser"),
        (Self::Id, "id"),
        (Self::Status, "status"),
        (Self::Url, "url"),
        (Self::Data, "data"),
        (Self::ExtraData, "extra_data"),
        (Self::SystemName, "system_name"),
    ];

    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    pub fn from_name(name: &[u8]) -> Option<Self> {
        Self::ALL.iter().find(|(_, own)| own.as_bytes() == name).map(|&(field, _)| field)
    }
}

/// The name of a dynamic field as it was written. Names are equal without regard to ASCII case.
/// Those of Windows are also equal without regard to blanks, because Wazuh 4.14.11 writes `threat Name` as `threatName`.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Bytes")]
pub struct Name {
    pub text: Bytes,
    /// Makes most comparisons cheap. An event has too few fields for collisions to cost much.
    pub hash: u32,
}

impl From<Bytes> for Name {
    fn from(text: Bytes) -> Self {
        Self { hash: hash_name(&text), text }
    }
}

impl Name {
    pub fn is_equal_to(&self, other: &[u8]) -> bool {
        self.text == other
            || self.text.eq_ignore_ascii_case(other)
            || strip_windows_blanks(&self.text).eq_ignore_ascii_case(&strip_windows_blanks(other))
    }
}

fn strip_windows_blanks(name: &[u8]) -> Cow<'_, [u8]> {
    match name.split_at_checked(WINDOWS_DATA.len()) {
        Some((start, rest)) if start.eq_ignore_ascii_case(WINDOWS_DATA) && rest.contains(&b' ') => {
            name.iter().copied().filter(|&byte| byte != b' ').collect()
        }
        _ => name.into(),
    }
}

/// Names with a common prefix differ in their length or near their end.
fn hash_name(name: &[u8]) -> u32 {
    let name = strip_windows_blanks(name);
    let end = &name[name.len().saturating_sub(4)..];
    end.iter().fold(name.len() as u32, |hash, &byte| hash.rotate_left(6) ^ u32::from(byte | 0x20))
}

/// The decoder that matched an event, as rules and alerts see it.
#[derive(Debug, Default, Deserialize)]
pub struct DecoderInfo {
    pub name: Bytes,
    pub parent: Option<Bytes>,
    pub accumulates: bool,
    pub fts_comment: Option<Bytes>,
    /// The same value in Python, once it was needed there.
    #[serde(skip)]
    pub twin: OnceLock<Foreign>,
}

/// An alert that another manager forwarded. If the ruleset has the rule `rule_id`, that rule matches.
#[derive(Debug, Clone)]
pub struct ForwardedAlert {
    pub rule_id: u64,
    pub place: Bytes,
    pub log: Bytes,
    pub srcip: Option<Bytes>,
    pub dstuser: Option<Bytes>,
}

/// A decoded event.
#[derive(Debug, Clone, Default)]
pub struct Event {
    pub at: f64,
    pub age_s: f64,
    pub queue: char,
    pub agent_id: Bytes,
    /// The agent's entry in this node's roster. It never travels with the event.
    pub profile: Option<Arc<Profile>>,
    /// Lacks the `[001] ` of agents.
    pub location: Bytes,
    /// The agent's name, else the host in the log's header, else this machine's name.
    pub hostname: Bytes,
    pub full_log: Bytes,
    /// The log without its header.
    pub log: Bytes,
    /// The length that `maxsize` tests.
    pub size: usize,
    pub timestamp: Option<Bytes>,
    pub program_name: Option<Bytes>,
    pub header_host: Option<Bytes>,
    pub decoder: Option<Arc<DecoderInfo>>,
    pub category: Bytes,
    /// The predefined fields that exist, including empty ones, in the order of extraction.
    pub statics: Vec<(Static, Bytes)>,
    /// All other fields in the order of extraction. The first of equal names counts.
    pub dynamic: Vec<(Name, Bytes)>,
    /// The `syscheck` object of a file integrity event.
    pub extra: Option<Foreign>,
    pub forwarded: Option<Box<ForwardedAlert>>,
    /// The preset result of `if_fts`, as for rootcheck events.
    pub is_first_seen: Option<bool>,
    /// The number of unreadable characters that were replaced.
    pub replaced: u32,
    pub lacks_fields: bool,
    /// The reason why the matching decoder could not read the log.
    pub refusal: Option<String>,
    /// The names of a Windows event's values that are `-`. They become no fields, but Sigma rules see them.
    pub dashed_names: Vec<Bytes>,
    pub counted: Counted,
    /// The hits and the places that rules see so far.
    pub enrichment: Enrichment,
}

/// The traces that composite rules leave on the event that fires them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Counted {
    /// The level of the rule. Rules of this level or lower stop at the event when they count back.
    pub mark: i64,
    /// See `Verdict::log_span_s`.
    pub log_span_s: i64,
    /// The windows whose count the event has ended, so that it does not begin their next one.
    pub completed: Vec<Topic>,
}

impl Event {
    /// Return the time by which rules count the event.
    pub fn read_at(&self) -> f64 {
        self.at - self.age_s
    }

    /// Return True for an event of a syslog or OTLP sender, which has no agent.
    pub fn is_from_network(&self) -> bool {
        self.agent_id == LOCAL_AGENT && (self.queue == queue::NETWORK || self.location.starts_with(OTLP_LOCATION))
    }

    /// Return the agent's id, or the location of a sender without an agent.
    pub fn sender_id(&self) -> &Bytes {
        if self.is_from_network() { &self.location } else { &self.agent_id }
    }

    pub fn customer_number(&self) -> CustomerNumber {
        self.profile.as_ref().map_or(SITE, |profile| profile.customer_number)
    }

    /// Return the host that wrote the log. One agent may read the logs of many hosts.
    pub fn host(&self) -> &Bytes {
        self.header_host.as_ref().filter(|host| !host.is_empty()).unwrap_or(&self.hostname)
    }

    pub fn get_static(&self, field: Static) -> Option<&Bytes> {
        self.statics.iter().find(|(own, _)| *own == field).map(|(_, value)| value)
    }

    pub fn set_static(&mut self, field: Static, value: Bytes) {
        match self.statics.iter_mut().find(|(own, _)| *own == field) {
            Some((_, old)) => *old = value,
            None => self.statics.push((field, value)),
        }
    }

    /// Return the first dynamic field of this name.
    pub fn get(&self, name: &Name) -> Option<&Bytes> {
        self.find(name.hash, &name.text)
    }

    /// Return the first dynamic field of this name, in any case.
    pub fn get_by_text(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        self.find(hash_name(name.as_ref()), name.as_ref())
    }

    fn find(&self, hash: u32, name: &[u8]) -> Option<&Bytes> {
        let is_named = |own: &Name| own.hash == hash && own.is_equal_to(name);
        self.dynamic.iter().find(|(own, _)| is_named(own)).map(|(_, value)| value)
    }

    /// Return True if the event takes no further field.
    pub fn is_full(&self) -> bool {
        self.dynamic.len() >= MAX_DYNAMIC_FIELDS
    }

    /// Append a dynamic field, or note that the event lacks it.
    pub fn add(&mut self, name: impl Into<Name>, value: Bytes) {
        let field = (name.into(), value);
        let measure = |(name, value): &(Name, Bytes)| name.text.len() + value.len();
        let is_too_long = measure(&field) > MAX_SHORT_FIELD_BYTES
            && self.dynamic.iter().chain([&field]).map(measure).sum::<usize>() > MAX_FIELDS_BYTES;
        if self.is_full() || is_too_long {
            self.lacks_fields = true;
        } else {
            self.dynamic.push(field);
        }
    }

    /// Append a field of the analysis itself, which is exempt from MAX_DYNAMIC_FIELDS.
    pub fn add_internal(&mut self, name: &'static str, value: Bytes) {
        self.dynamic.push((constant(name).into(), value));
    }

    /// Return the value of a dynamic field, in the plain form if this is a Windows event.
    pub fn make_plain<'a>(&self, name: &Name, value: &'a [u8]) -> Cow<'a, [u8]> {
        let is_escaped = self.queue == queue::WINDOWS && has_escapes(&name.text, value);
        if is_escaped { Vec::from(unescape_value(value)).into() } else { value.into() }
    }

    /// Return the names and values of the dynamic fields, with the plain form of a Windows event's values.
    pub fn list_plain_fields(&self) -> impl Iterator<Item = (&Bytes, Bytes)> {
        self.dynamic.iter().map(|(name, value)| match self.queue {
            queue::WINDOWS => (&name.text, unescape_field(&name.text, value)),
            _ => (&name.text, value.clone()),
        })
    }
}
