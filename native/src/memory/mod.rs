//! All that an analyzer keeps between events. It outlives a reload of the ruleset.
//!
//! Each kind of memory keeps its entries in the one `Table`. A stored text is a copy, so that it holds no larger one.
//! Each key has the event's customer, so that no entry serves two customers.
//! Source: docs/protocol/decoding.md 4.12; docs/protocol/rules.md 5.

pub mod first_seen;
pub mod key;
pub mod log_times;
pub mod sprays;
pub mod table;
pub mod throttles;
pub mod windows;

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use indexmap::IndexMap;

use crate::event::{Event, LOCAL_AGENT, Static};
use crate::roster::{CustomerNumber, SITE};
use crate::rules::{Rule, Ruleset};
use crate::system::find_utc_offset_s;
use crate::text::detach;
use crate::verdict::RuleInfo;
use first_seen::FirstSeenLines;
use key::{Key, Kind, Part, Topic};
use table::{MAX_WORTH, NEVER, STORED, Table, Terms, VALUE_BYTES};
use throttles::Series;
use windows::Window;

/// Late events that one count across agents keeps beyond those that its rule needs. The oldest go first.
pub const MAX_LATE_EVENTS: usize = 64;
/// The size of the logs that `check_diff` compares. No message of an agent is this long.
pub const MAX_DIFFERENCE_BYTES: usize = 65_536;
/// The disk space of the folders for one `check_diff` log. An event without an agent can name any host, so it pays this.
const FOLDER_BYTES: usize = 12 << 10;
/// The age of accumulated fields, and the length of each, as in Wazuh 4.x.
pub const MAX_ACCUMULATED_AGE_S: f64 = 120.0;
const MAX_ACCUMULATED_BYTES: usize = 80;
const ACCUMULATED_FIELDS: [Static; 7] =
    [Static::Dstuser, Static::Srcuser, Static::Dstip, Static::Srcip, Static::Dstport, Static::Srcport, Static::Data];

static DIFFERENCES: LazyLock<Topic> = LazyLock::new(|| Topic::new(Kind::Difference, "", ""));
static ACCUMULATED: LazyLock<Topic> = LazyLock::new(|| Topic::new(Kind::Accumulated, "", ""));

#[derive(Debug)]
pub enum Value {
    Window(Window),
    SigmaGroup(SigmaGroup),
    Series(Series),
    /// The token of the event that brought a first-seen line.
    Line(i64),
    Log(Bytes),
    /// The time of the last event, and the fields so far.
    Fields(f64, Vec<(Static, Bytes)>),
    /// The second at which an `ignore` period began, and the token of its event.
    Period(i64, i64),
    /// See `Table::take`.
    Taken,
}

/// The progress of one group of a Sigma correlation.
#[derive(Debug, Default)]
pub struct SigmaGroup {
    /// The time of each counted event, value or rule, oldest first.
    pub entries: IndexMap<GroupEntry, f64>,
    /// The time, sender and log of the first event and the last ones, in the order of their arrival.
    pub evidence: Vec<(f64, Bytes, Bytes)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum GroupEntry {
    Number(i64),
    Digest(Bytes),
}

/// The `ignore` period of a rule, for all senders or for one. Its `checksum` has the rule's text and the customer.
#[derive(Debug, Clone, PartialEq)]
pub struct IgnorePeriod {
    pub rule_id: u64,
    pub checksum: i64,
    pub length_s: i64,
    pub sender: Bytes,
}

impl IgnorePeriod {
    pub fn to_key(&self) -> Key {
        let topic = Topic::new(Kind::IgnorePeriod, format!("rule {}", self.rule_id), "");
        Key::new(&topic, &[Part::Text(&self.sender), Part::Number(self.checksum)])
    }
}

/// The events that the analysis did not judge in full.
#[derive(Debug, Default)]
pub struct Losses {
    /// A pattern's search was stopped at a limit.
    pub unfinished: u64,
    pub lacking_fields: u64,
    /// A decoder could not read the message.
    pub undecoded: u64,
    /// The location of the last such message, and the reason.
    pub last_refusal: (Bytes, String),
    /// Facts that named a rule which the ruleset lacks.
    pub unknown_rules: u64,
}

impl Losses {
    pub fn note_refusal(&mut self, location: &[u8], reason: String) {
        self.undecoded += 1;
        self.last_refusal = (detach(location), reason);
    }

    /// Add the losses of decoding in another thread.
    pub fn add_decoding(&mut self, other: Self) {
        self.lacking_fields += other.lacking_fields;
        self.undecoded += other.undecoded;
        if other.undecoded > 0 {
            self.last_refusal = other.last_refusal;
        }
    }
}

/// The changed `check_diff` logs by host and rule id. An evicted log is None.
pub type ChangedLogs = IndexMap<(Bytes, i64), Option<Bytes>>;

#[derive(Debug, Default)]
pub struct Memory {
    pub table: Table,
    pub first_seen: FirstSeenLines,
    pub losses: Losses,
    /// The site's matches in this hour of each rule of `ruleset`.
    fired: Vec<u64>,
    /// The same for customers, by the rule's id and checksum, and for Sigma rules by their id.
    customer_fired: HashMap<(CustomerNumber, u64, i64), u64>,
    sigma_fired: HashMap<(CustomerNumber, u64), u64>,
    ruleset: Option<Arc<Ruleset>>,
    hour_ends_at: f64,
    changed_logs: ChangedLogs,
}

impl Memory {
    /// Count the matches of this ruleset from now on. A rule whose id and text are unchanged keeps its count.
    pub fn adopt(&mut self, ruleset: &Arc<Ruleset>) {
        if self.ruleset.as_ref().is_some_and(|own| Arc::ptr_eq(own, ruleset)) {
            return;
        }
        let former = self.ruleset.replace(ruleset.clone());
        let rules = former.iter().flat_map(|former| &former.rules);
        let counts: HashMap<_, _> =
            rules.zip(&self.fired).map(|(rule, &count)| ((rule.info.id, rule.checksum), count)).collect();
        self.fired =
            ruleset.rules.iter().map(|rule| counts.get(&(rule.info.id, rule.checksum)).copied().unwrap_or(0)).collect();
    }

    /// Reset the matches of all rules (`firedtimes`) if a full hour of local time has begun.
    pub fn follow_hours(&mut self, at: f64) {
        if at >= self.hour_ends_at {
            let second = at as i64;
            self.hour_ends_at = (second - (second + find_utc_offset_s(second)).rem_euclid(3_600) + 3_600) as f64;
            self.fired.fill(0);
            self.customer_fired.clear();
            self.sigma_fired.clear();
        }
    }

    /// Return the counter of a rule's matches in this hour.
    pub fn get_fired(&mut self, customer: CustomerNumber, rule: &Rule) -> &mut u64 {
        match customer {
            SITE => &mut self.fired[rule.number],
            _ => self.customer_fired.entry((customer, rule.info.id, rule.checksum)).or_default(),
        }
    }

    /// Count a match of each Sigma rule in a merged one, and return the matches of the leading rule in this hour.
    pub fn count_sigma_matches(&mut self, customer: CustomerNumber, merged: &RuleInfo) -> u64 {
        for one in &merged.matches {
            *self.sigma_fired.entry((customer, one.id)).or_default() += 1;
        }
        self.sigma_fired[&(customer, merged.id)]
    }

    /// Store the event's log for a `check_diff` rule. Return the log before it, unless that is the same or missing.
    pub fn exchange_log(&mut self, event: &Event, rule_id: u64) -> Option<Bytes> {
        if event.size >= MAX_DIFFERENCE_BYTES {
            return None;
        }
        // The files know only hosts, so the customer is a part of that name. No log has a zero byte.
        let host = match event.customer_number() {
            SITE => event.hostname.clone(),
            customer => [format!("{customer:x}\0").as_bytes(), &event.hostname].concat().into(),
        };
        let (key, log) = (make_log_key(&host, rule_id as i64), detach(&event.log));
        let before = if let Some(Value::Log(before)) = self.table.get(&key) { Some(before.clone()) } else { None };
        if before.as_ref() != Some(&log) && self.note_evicted_logs() {
            self.changed_logs.insert((detach(&host), rule_id as i64), Some(log.clone()));
        }
        let size = measure_log(&host, &log) + if event.agent_id == LOCAL_AGENT { FOLDER_BYTES } else { 0 };
        let terms = Terms { sender: event.sender_id(), size, at: event.at, expires_at: NEVER, worth: 1.0 };
        self.table.put(&key, Value::Log(log), terms);
        before.filter(|before| before != &event.log)
    }

    /// Load a `check_diff` log of an earlier run.
    pub fn restore_log(&mut self, host: &[u8], rule_id: i64, log: Bytes, at: f64) {
        let terms = Terms { sender: &STORED, size: measure_log(host, &log), at, expires_at: NEVER, worth: 1.0 };
        self.table.put(&make_log_key(host, rule_id), Value::Log(log), terms);
    }

    /// Collect the changes of first-seen lines and `check_diff` logs from now on, for the files that keep them.
    pub fn track_changes(&mut self) {
        self.table.evicted_logs.get_or_insert_default();
        self.first_seen.added.get_or_insert_default();
    }

    pub fn take_changed_logs(&mut self) -> ChangedLogs {
        self.note_evicted_logs();
        std::mem::take(&mut self.changed_logs)
    }

    /// Return False if changes are not tracked.
    fn note_evicted_logs(&mut self) -> bool {
        let Some(evicted) = &mut self.table.evicted_logs else { return false };
        for key in evicted.drain(..) {
            if let [Part::Text(host), Part::Number(rule_id)] = key.list_parts()[..] {
                self.changed_logs.insert((detach(host), rule_id), None);
            }
        }
        true
    }

    /// Fill the event's empty fields from earlier events with the same host, decoder and id, and keep its new ones.
    pub fn accumulate(&mut self, event: &mut Event) {
        let (Some(decoder), Some(id)) = (&event.decoder, event.get_static(Static::Id)) else { return };
        let names_bytes = event.hostname.len() + decoder.name.len() + id.len();
        if names_bytes + 2 >= 256 {
            return;
        }
        let key = Key::for_customer(event, &ACCUMULATED, [&event.hostname[..], &decoder.name, id]);
        let mut fields = match self.table.take(&key) {
            Some(Value::Fields(at, fields)) if event.read_at() - at <= MAX_ACCUMULATED_AGE_S => fields,
            _ => Vec::new(),
        };
        for field in ACCUMULATED_FIELDS {
            let stored = fields.iter().find(|(own, _)| *own == field);
            match (event.get_static(field).filter(|value| !value.is_empty()), stored) {
                (None, Some((_, value))) => event.set_static(field, value.clone()),
                (Some(value), None) if value.len() <= MAX_ACCUMULATED_BYTES => fields.push((field, detach(value))),
                _ => {}
            }
        }
        let size =
            names_bytes + 8 * VALUE_BYTES + fields.iter().map(|(_, value)| VALUE_BYTES + value.len()).sum::<usize>();
        let terms = Terms {
            sender: event.sender_id(),
            size,
            at: event.at,
            expires_at: event.at + MAX_ACCUMULATED_AGE_S,
            worth: 1.0,
        };
        self.table.put(&key, Value::Fields(event.read_at(), fields), terms);
    }

    /// Return the second at which the running period began; None if none runs, or the event with `token` began it.
    pub fn find_period_start(&self, period: &IgnorePeriod, at: f64, token: i64) -> Option<i64> {
        let &Value::Period(start, first_token) = self.table.get(&period.to_key())? else { return None };
        // The clock may have gone back.
        let is_running = (at as i64).abs_diff(start) < period.length_s.unsigned_abs();
        (is_running && (token == 0 || token != first_token)).then_some(start)
    }

    /// Begin a period at `at`, which lies `age_s` in the past.
    pub fn start_period(&mut self, period: &IgnorePeriod, sender: &[u8], at: f64, token: i64, age_s: f64) {
        let expires_at = at + age_s + period.length_s as f64 + 1.0;
        let terms = Terms { sender, size: 4 * VALUE_BYTES, at: at + age_s, expires_at, worth: MAX_WORTH };
        self.table.put(&period.to_key(), Value::Period(at as i64, token), terms);
    }

    /// Return True if no such period runs for the event. One begins with it then.
    pub fn starts_period(&mut self, period: &IgnorePeriod, event: &Event) -> bool {
        let is_first = self.find_period_start(period, event.read_at(), 0).is_none();
        if is_first {
            self.start_period(period, event.sender_id(), event.read_at(), 0, event.age_s);
        }
        is_first
    }
}

fn make_log_key(host: &[u8], rule_id: i64) -> Key {
    Key::new(&DIFFERENCES, &[Part::Text(host), Part::Number(rule_id)])
}

fn measure_log(host: &[u8], log: &[u8]) -> usize {
    3 * VALUE_BYTES + host.len() + log.len()
}
