//! Counts the events, distinct values or matching rules of each `group-by` group within a time span.
//!
//! The key of a group has its rule, a digest of the rule's logic and a digest of the `group-by` values. So a group
//! survives a reload unless its rule changed. Keys and sizes are the same in the checkpoints of all releases. A group
//! is reset after each alert. A late event counts by the time of its reading, and makes no other entry expire.
//! Source: the Sigma correlation specification 2.1.

use bytes::Bytes;
use indexmap::IndexMap;
use serde::Deserialize;

use super::Matches;
use super::record::{Record, SEPARATOR};
use crate::event::Event;
use crate::memory::key::{Key, Kind, Topic};
use crate::memory::log_times::find_excess_span;
use crate::memory::table::{Table, Terms, rate_count};
use crate::memory::{GroupEntry, MAX_LATE_EVENTS, SigmaGroup, Value};
use crate::text::{cut, detach, digest};

/// The estimated memory of an empty group with its key, and of each entry.
const GROUP_BYTES: usize = 450;
const ENTRY_BYTES: usize = 120;
/// The earlier logs that an alert shows, and the length to which each is cut.
const MAX_EVIDENCE: usize = 11;
const MAX_EVIDENCE_BYTES: usize = 2_048;
const DIGEST_BYTES: usize = 16;

/// The time of each entry. A sequence has the time of its start for each step that it has reached. The step of a late
/// event is stored as `!step`, so that it does not replace that of a newer sequence.
type Entries = IndexMap<GroupEntry, f64>;

#[derive(Debug, Deserialize)]
pub struct Correlation {
    /// The number of the correlation's own rule.
    pub rule: usize,
    topic: GroupTopic,
    kind: CorrelationKind,
    steps: Vec<Step>,
    count: usize,
    timespan_s: f64,
}

#[derive(Debug, Deserialize)]
#[serde(from = "(Bytes, Bytes)")]
struct GroupTopic(Topic);

impl From<(Bytes, Bytes)> for GroupTopic {
    fn from((uuid, logic_digest): (Bytes, Bytes)) -> Self {
        Self(Topic::new(Kind::SigmaGroup, uuid, logic_digest))
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum CorrelationKind {
    EventCount,
    ValueCount,
    Temporal,
    TemporalOrdered,
}

/// A counted rule, with its keys of the grouping fields and of the counted field.
#[derive(Debug, Deserialize)]
struct Step {
    rule: usize,
    group_by: Vec<Bytes>,
    field: Bytes,
}

/// The earlier events of a correlation that fires, newest first. See `Verdict::log_span_s`.
#[derive(Debug)]
pub struct Evidence {
    pub senders: Vec<Bytes>,
    pub logs: Vec<Bytes>,
    pub log_span_s: i64,
}

impl Correlation {
    pub fn counts_one_of(&self, matches: &Matches) -> bool {
        self.steps.iter().any(|step| matches.contains_key(&step.rule))
    }

    /// Count an event. If the correlation fires, return the record that makes it fire, and the evidence.
    pub fn count<'a>(
        &self,
        table: &mut Table,
        matches: &Matches<'a>,
        event: &Event,
    ) -> Option<(&'a Record<'a>, Evidence)> {
        let mut serial = None;
        // The last step comes first, so that one event cannot take two steps of a sequence.
        for (position, step) in self.steps.iter().enumerate().rev() {
            let Some(&record) = matches.get(&step.rule) else { continue };
            let Some(values) = digest_values(record, &step.group_by) else { continue };
            let key = Key::for_customer(event, &self.topic.0, [&values[..]]);
            let mut group = match table.take(&key) {
                Some(Value::SigmaGroup(group)) => group,
                _ => SigmaGroup::default(),
            };
            let is_first_step = serial.is_none();
            let serial = *serial.get_or_insert_with(|| table.next_serial());
            if self.add_match(&mut group.entries, position, record, event, serial) {
                table.remove(&key);
                return Some((record, self.collect_evidence(group, event)));
            }
            if group.entries.is_empty() {
                table.remove(&key);
            } else {
                self.update_evidence(&mut group, event, is_first_step);
                self.store(table, &key, group, event);
            }
        }
        None
    }

    fn is_near(&self, at: f64, other_at: f64) -> bool {
        (at - other_at).abs() <= self.timespan_s
    }

    fn collect_evidence(&self, group: SigmaGroup, event: &Event) -> Evidence {
        let near = group.evidence.iter().filter(|(at, ..)| self.is_near(*at, event.read_at()));
        let all = near.clone().map(|(_, sender, log)| (&sender[..], &log[..]));
        let all = all.chain([(&event.sender_id()[..], &event.full_log[..])]);
        let log_span_s = find_excess_span(all, self.timespan_s as i64, event.at);
        let (senders, logs) =
            near.rev().take(MAX_EVIDENCE).map(|(_, sender, log)| (sender.clone(), log.clone())).unzip();
        Evidence { senders, logs, log_span_s }
    }

    /// Keep the first log and the last ones.
    fn update_evidence(&self, group: &mut SigmaGroup, event: &Event, adds_event: bool) {
        let evidence = &mut group.evidence;
        if event.age_s <= 0.0 {
            evidence.retain(|(at, ..)| self.is_near(*at, event.read_at()));
        }
        if adds_event {
            if evidence.len() > MAX_EVIDENCE {
                evidence.drain(1..=evidence.len() - MAX_EVIDENCE);
            }
            let log = detach(&cut(&event.full_log, 0, MAX_EVIDENCE_BYTES));
            evidence.push((event.read_at(), detach(event.sender_id()), log));
        }
    }

    fn store(&self, table: &mut Table, key: &Key, group: SigmaGroup, event: &Event) {
        let logs_bytes: usize = group.evidence.iter().map(|(.., log)| log.len()).sum();
        let terms = Terms {
            sender: event.sender_id(),
            size: GROUP_BYTES + ENTRY_BYTES * (group.entries.len() + group.evidence.len()) + logs_bytes,
            at: event.at,
            expires_at: event.at + self.timespan_s,
            worth: rate_count(group.entries.len(), self.count - 1),
        };
        table.put(key, Value::SigmaGroup(group), terms);
    }

    /// Return True if the match of the step at `position` completes the group.
    fn add_match(&self, entries: &mut Entries, position: usize, record: &Record, event: &Event, serial: i64) -> bool {
        let (at, is_late) = (event.read_at(), event.age_s > 0.0);
        if !is_late && entries.first().is_some_and(|(_, &first_at)| first_at > at) {
            // The clock went back, and no entry would expire.
            entries.values_mut().for_each(|seen_at| *seen_at = seen_at.min(at));
        }
        let entry = match self.kind {
            CorrelationKind::TemporalOrdered => return self.take_step(entries, position, at, is_late),
            CorrelationKind::Temporal => GroupEntry::Number(position as i64),
            CorrelationKind::EventCount => GroupEntry::Number(serial),
            CorrelationKind::ValueCount => {
                let Some(value) = digest_values(record, std::slice::from_ref(&self.steps[position].field)) else {
                    return false;
                };
                GroupEntry::Digest(value.into())
            }
        };
        if is_late {
            return self.add_late_entry(entries, entry, at);
        }
        entries.shift_remove(&entry);
        entries.insert(entry, at);
        let expired = entries.values().take_while(|&&seen_at| seen_at < at - self.timespan_s).count();
        entries.drain(..expired);
        entries.len() >= self.count
    }

    /// Continue the newest sequence that has reached the step before. Return True if that was its last step.
    fn take_step(&self, entries: &mut Entries, position: usize, at: f64, is_late: bool) -> bool {
        let step = position as i64;
        let starts = [step - 1, !(step - 1)].map(|former| entries.get(&GroupEntry::Number(former)).copied());
        let newest = starts.into_iter().flatten().filter(|&start| start <= at || !is_late).reduce(f64::max);
        let start = if step == 0 { Some(at) } else { newest };
        let Some(start) = start.filter(|&start| start >= at - self.timespan_s) else { return false };
        entries.insert(GroupEntry::Number(if is_late { !step } else { step }), start);
        position + 1 == self.steps.len()
    }

    /// Sort a late event in. Return True if one time span holds it together with enough other entries.
    fn add_late_entry(&self, entries: &mut Entries, entry: GroupEntry, at: f64) -> bool {
        let near = entries.iter().filter(|&(other, &seen_at)| *other != entry && self.is_near(seen_at, at));
        let mut times: Vec<f64> = near.map(|(_, &seen_at)| seen_at).chain([at]).collect();
        times.sort_by(f64::total_cmp);
        if times.windows(self.count).any(|span| self.is_near(span[0], span[self.count - 1])) {
            return true;
        }
        entries.entry(entry).and_modify(|seen_at| *seen_at = seen_at.max(at)).or_insert(at);
        entries.sort_by(|_, one, _, other| one.total_cmp(other));
        entries.drain(..entries.len().saturating_sub(self.count + MAX_LATE_EVENTS));
        false
    }
}

/// Return the digest of the folded fields; None if one of them has no value.
fn digest_values(record: &Record, keys: &[Bytes]) -> Option<Vec<u8>> {
    let has_all = keys.iter().all(|key| record.has_value(key));
    has_all.then(|| digest(&bstr::join([SEPARATOR], keys.iter().map(|key| record.fold(key))), DIGEST_BYTES))
}
