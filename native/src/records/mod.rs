//! Formats verdicts as the records of alerts.json, alerts.log, the archives, firewall.log and the history's spool.
//!
//! ```text
//! outcomes ─▶ Writer ─▶ Batch: one text for each file, and the spool's records
//!               └ asks the Host: agents until they change, rules once, times once in a second
//! ```
//!
//! Invariant: a batch holds only whole records. A fault takes back what its event has written.
//! Source: docs/protocol/alerts.md.

mod alert_json;
mod arrays;
mod escapes;
pub mod intel_json;
mod layout;
mod lines;
mod nesting;
mod place;
mod rule_json;
pub mod spool;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::event::{Event, Foreign};
use crate::failure::catch;
use crate::json::write_string;
use crate::text::{detach, round_capacity};
use crate::verdict::{Outcome, RuleInfo, Verdict};
use alert_json::{Form, JsonEncoder};
use layout::Layout;
use rule_json::RuleParts;
use spool::{ColumnField, Spool, SpoolBatch, SyscheckFields};

/// A full cache of rules is emptied, so that those of earlier rulesets do not stay.
const MAX_CACHED_RULES: usize = 20_000;

/// Local programs may name any agent, so this cache is bounded too.
const MAX_CACHED_AGENTS: usize = 200_000;

/// The error names a fault of the host or of the core.
pub type Fallible<T> = Result<T, String>;
/// Pairs of dotted name and value.
pub type Labels = Vec<(Bytes, Bytes)>;

/// The source of all that records show and verdicts lack.
pub trait Host {
    /// Return an agent's last known address, its visible labels and its customer.
    fn describe_agent(&self, id: &[u8]) -> Fallible<(Option<Bytes>, Option<Labels>, Option<Bytes>)>;
    /// Return the rule's ATT&CK data, if it has any.
    fn describe_mitre(&self, rule: &RuleInfo) -> Fallible<Option<Mitre>>;
    /// Return True if the rule can trigger an active response.
    fn can_respond(&self, rule: &RuleInfo) -> Fallible<bool>;
    /// Return a Unix time as the text files show it.
    fn format_time(&self, second: i64) -> Fallible<Bytes>;
    fn encode_syscheck(&self, syscheck: &Foreign) -> Fallible<Bytes>;
    /// Return the lines for alerts.log, each with its line end.
    fn format_syscheck_lines(&self, syscheck: &Foreign) -> Fallible<Bytes>;
    fn list_syscheck_fields(&self, syscheck: &Foreign, age_ms: Option<i64>) -> Fallible<SyscheckFields>;
}

/// The `mitre` object of a rule, and its member `id`.
#[derive(Debug)]
pub struct Mitre {
    pub json: Bytes,
    pub techniques: Option<Vec<Bytes>>,
}

/// The enabled outputs, and the names of the node. The JSON lines of alerts are always formatted.
#[derive(Debug)]
pub struct Plan {
    pub manager_name: Bytes,
    pub cluster_name: Option<Bytes>,
    pub node_name: Option<Bytes>,
    pub alerts_json: bool,
    pub alerts_text: bool,
    /// Replaces the layout of alerts.log.
    pub custom_layout: Option<Bytes>,
    pub archives_json: bool,
    pub archives_text: bool,
    pub firewall: bool,
    /// The decoded fields of each of the spool's columns, and last those with hashes; None without a spool.
    pub spool_columns: Option<Vec<Vec<ColumnField>>>,
}

/// A verdict whose rule can trigger an active response, with its alert line. `outcome` is its event's place.
#[derive(Debug)]
pub struct Responder<'a> {
    pub outcome: usize,
    pub verdict: &'a Verdict,
    pub line: Vec<u8>,
}

#[derive(Debug)]
pub struct WrittenAlert {
    pub level: i64,
    pub at: f64,
}

#[derive(Debug, Default)]
pub struct Files {
    pub alerts_json: Vec<u8>,
    pub alerts_text: Vec<u8>,
    pub archives_json: Vec<u8>,
    pub archives_text: Vec<u8>,
    pub firewall: Vec<u8>,
}

impl Files {
    pub fn list(&mut self) -> [&mut Vec<u8>; 5] {
        let Self { alerts_json, alerts_text, archives_json, archives_text, firewall } = self;
        [alerts_json, alerts_text, archives_json, archives_text, firewall]
    }
}

#[derive(Debug, Default)]
pub struct Batch<'a> {
    pub files: Files,
    pub spool: Vec<SpoolBatch>,
    pub alerts: Vec<WrittenAlert>,
    pub responders: Vec<Responder<'a>>,
    /// The events that lack records, each with its fault.
    pub failures: Vec<(&'a Event, String)>,
    /// The offset of the next alert.
    offset: u64,
}

impl Batch<'_> {
    /// Do `work`, and take back all that it has added if it fails.
    fn add_whole(&mut self, work: impl FnOnce(&mut Self) -> Fallible<()>) -> Fallible<()> {
        let sizes = self.files.list().map(|file| file.len());
        let (alerts, responders, offset) = (self.alerts.len(), self.responders.len(), self.offset);
        catch(|| work(self)).and_then(|result| result).inspect_err(|_| {
            self.files.list().into_iter().zip(sizes).for_each(|(file, size)| file.truncate(size));
            self.alerts.truncate(alerts);
            self.responders.truncate(responders);
            self.offset = offset;
        })
    }
}

/// An agent's address, and its labels in the forms of the two alert files.
#[derive(Debug)]
struct Agent {
    address: Option<Bytes>,
    customer: Option<Bytes>,
    labels_json: Option<Vec<u8>>,
    label_lines: Vec<u8>,
}

/// Remembers the host's answers.
#[derive(Debug, Default)]
struct Answers {
    agents: HashMap<Bytes, Agent>,
    /// The key is the rule's address, which the value keeps in use.
    rules: HashMap<usize, RuleParts>,
    time: Option<(i64, Bytes)>,
}

impl Answers {
    fn find_agent<'a>(agents: &'a mut HashMap<Bytes, Agent>, host: &dyn Host, id: &Bytes) -> Fallible<&'a Agent> {
        if agents.contains_key(id) {
            return Ok(&agents[id]);
        }
        if agents.len() >= MAX_CACHED_AGENTS {
            agents.clear();
        }
        find_or_make(agents, detach(id), || {
            let (address, labels, customer) = host.describe_agent(id)?;
            let labels_json = labels.as_ref().map(alert_json::encode_labels);
            let label_lines = lines::format_labels(&labels.unwrap_or_default());
            Ok(Agent { address, customer, labels_json, label_lines })
        })
        .map(|agent| &*agent)
    }

    fn find_rule<'a>(
        rules: &'a mut HashMap<usize, RuleParts>,
        host: &dyn Host,
        rule: &Arc<RuleInfo>,
    ) -> Fallible<&'a mut RuleParts> {
        if rules.len() >= MAX_CACHED_RULES {
            rules.clear();
        }
        find_or_make(rules, Arc::as_ptr(rule).addr(), || Ok(RuleParts::new(rule.clone(), host.describe_mitre(rule)?)))
    }

    fn find_time<'a>(time: &'a mut Option<(i64, Bytes)>, host: &dyn Host, event: &Event) -> Fallible<&'a [u8]> {
        let second = event.at as i64;
        let known = match time.take() {
            Some(known) if known.0 == second => known,
            _ => (second, host.format_time(second)?),
        };
        Ok(&time.insert(known).1)
    }
}

fn find_or_make<K: std::hash::Hash + Eq, V>(
    cache: &mut HashMap<K, V>,
    key: K,
    make: impl FnOnce() -> Fallible<V>,
) -> Fallible<&mut V> {
    use std::collections::hash_map::Entry;
    Ok(match cache.entry(key) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(make()?),
    })
}

/// Append formatted text to a vector of bytes.
macro_rules! append {
    ($out:expr, $($format:tt)*) => {
        std::io::Write::write_fmt($out, format_args!($($format)*)).expect("a vector takes any text")
    };
}
use append;

/// Append several texts.
fn append_all<const N: usize>(out: &mut Vec<u8>, texts: [&[u8]; N]) {
    for text in texts {
        out.extend_from_slice(text);
    }
}

/// Make the record from `start` on valid UTF-8 if its log is. Each invalid byte becomes `prefix` and two digits.
///
/// Decoders resolve escapes such as `%E9`, and patterns and limits cut between bytes. Rules must see those bytes, so
/// only the record changes. A log in another encoding keeps all its bytes.
fn keep_valid(out: &mut Vec<u8>, start: usize, event: &Event, prefix: &str) {
    let is_valid = |text: &[u8]| text.is_ascii() || std::str::from_utf8(text).is_ok();
    if is_valid(&out[start..]) || !is_valid(&event.full_log) {
        return;
    }
    for chunk in out.split_off(start).utf8_chunks() {
        out.extend_from_slice(chunk.valid().as_bytes());
        chunk.invalid().iter().for_each(|byte| append!(out, "{prefix}{byte:02x}"));
    }
}

/// Begin a member that is not the first of its object.
fn write_name(out: &mut Vec<u8>, name: &str) {
    append_all(out, [b",\"", name.as_bytes(), b"\":"]);
}

fn write_member(out: &mut Vec<u8>, name: &str, text: &[u8]) {
    write_name(out, name);
    write_string(out, text);
}

#[derive(Debug)]
pub struct Writer {
    plan: Plan,
    layout: Option<Layout>,
    json: JsonEncoder,
    answers: Answers,
    last_sizes: [usize; 5],
}

impl Writer {
    pub fn new(plan: Plan) -> Self {
        let layout = plan.custom_layout.as_ref().map(Layout::new);
        Self { json: JsonEncoder::new(&plan), layout, plan, answers: Answers::default(), last_sizes: [0; 5] }
    }

    /// Ask the host again which rules can trigger a response.
    pub fn forget_responses(&mut self) {
        self.answers.rules.values_mut().for_each(|parts| parts.can_respond = None);
    }

    /// Ask the host again for the address and the labels of an agent.
    pub fn forget_agent(&mut self, id: &[u8]) {
        self.answers.agents.remove(id);
    }

    /// Return the records of the outcomes. The first alert will stand at `offset` in alerts.log, or else in alerts.json.
    pub fn write<'a>(&mut self, host: &dyn Host, outcomes: &'a [Outcome], offset: u64) -> Batch<'a> {
        let (mut batch, mut spool) = (Batch { offset, ..Batch::default() }, Spool::default());
        // A text that grows is copied each time, so each begins with room for a batch like the last one.
        batch
            .files
            .list()
            .into_iter()
            .zip(self.last_sizes)
            .for_each(|(file, size)| file.reserve(round_capacity(2 * size)));
        spool.reserve(outcomes);
        for (place, outcome) in outcomes.iter().enumerate() {
            let event_id = outcome.arrival.as_ref().map_or(&[][..], |arrival| &arrival.id);
            if outcome.arrival.is_some() {
                outcome.verdict.enrichment.count_hits();
            }
            let mut layers = [&outcome.verdict].into_iter().chain(&outcome.verdict.further);
            let written = batch.add_whole(|batch| {
                layers.try_for_each(|verdict| self.add_verdict(host, batch, place, verdict, event_id))
            });
            let spooled = catch(|| self.add_to_spool(host, &mut spool, outcome)).and_then(|result| result);
            if let Err(fault) = written.and(spooled) {
                batch.failures.push((&outcome.verdict.event, fault));
            }
        }
        self.last_sizes = batch.files.list().map(|file| file.len());
        Batch { spool: spool.finish(), ..batch }
    }

    /// Return the JSON line of any verdict, without the members that only a written alert has.
    pub fn format_alert(&mut self, host: &dyn Host, verdict: &Verdict, id: &[u8]) -> Fallible<Vec<u8>> {
        let mut line = Vec::new();
        let result = self.json.write(&mut line, host, &mut self.answers, verdict, id, Form::Unwritten);
        result.map(|()| line)
    }

    fn add_verdict<'a>(
        &mut self,
        host: &dyn Host,
        batch: &mut Batch<'a>,
        outcome: usize,
        verdict: &'a Verdict,
        event_id: &[u8],
    ) -> Fallible<()> {
        let (id, start) =
            (AlertId { second: verdict.event.at as i64, offset: batch.offset }, batch.files.alerts_json.len());
        if !verdict.is_added {
            self.add_event(host, &mut batch.files, verdict, id)?;
        }
        if let Some(rule) = verdict.rule.as_ref().filter(|rule| verdict.is_alert && rule.level > 0) {
            let size_bytes = self.add_alert(host, &mut batch.files, verdict, rule, id, event_id)?;
            batch.alerts.push(WrittenAlert { level: rule.level, at: verdict.event.at });
            batch.offset += size_bytes as u64;
        }
        if self.can_respond(host, verdict)? {
            let mut line = batch.files.alerts_json[start..].to_vec();
            if line.is_empty() {
                self.json.write(&mut line, host, &mut self.answers, verdict, &id.format(), Form::Unwritten)?;
            }
            batch.responders.push(Responder { outcome, verdict, line });
        }
        Ok(())
    }

    /// Add the records of firewall.log and of the archives.
    fn add_event(&mut self, host: &dyn Host, files: &mut Files, verdict: &Verdict, id: AlertId) -> Fallible<()> {
        let (event, answers) = (&*verdict.event, &mut self.answers);
        let (firewall_start, archive_start) = (files.firewall.len(), files.archives_text.len());
        if self.plan.firewall && event.category == "firewall" {
            lines::write_firewall(&mut files.firewall, event, Answers::find_time(&mut answers.time, host, event)?);
        }
        if self.plan.archives_json && !place::is_keepalive(event) {
            self.json.write(&mut files.archives_json, host, answers, verdict, &id.format(), Form::Archive)?;
        }
        if self.plan.archives_text && !place::is_keepalive(event) {
            lines::write_archive(&mut files.archives_text, event, Answers::find_time(&mut answers.time, host, event)?);
        }
        keep_valid(&mut files.firewall, firewall_start, event, r"\x");
        keep_valid(&mut files.archives_text, archive_start, event, r"\x");
        Ok(())
    }

    /// Add an alert to both files, and return its size in the one that gives the offsets.
    fn add_alert(
        &mut self,
        host: &dyn Host,
        files: &mut Files,
        verdict: &Verdict,
        rule: &RuleInfo,
        id: AlertId,
        event_id: &[u8],
    ) -> Fallible<usize> {
        let (json_start, text_start) = (files.alerts_json.len(), files.alerts_text.len());
        let (event, answers, id_text) = (&*verdict.event, &mut self.answers, id.format());
        self.json.write(&mut files.alerts_json, host, answers, verdict, &id_text, Form::Alert { event_id })?;
        if let Some(layout) = &self.layout {
            layout.write(&mut files.alerts_text, verdict, rule, id);
        } else if self.plan.alerts_text {
            let syscheck = event.extra.as_ref().map(|extra| host.format_syscheck_lines(extra)).transpose()?;
            let parts = lines::AlertParts {
                id: &id_text,
                time: Answers::find_time(&mut answers.time, host, event)?,
                labels: &Answers::find_agent(&mut answers.agents, host, &event.agent_id)?.label_lines,
                syscheck: syscheck.as_deref(),
            };
            lines::write_alert(&mut files.alerts_text, verdict, rule, &parts);
        } else if self.plan.alerts_json {
            return Ok(files.alerts_json.len() - json_start);
        }
        keep_valid(&mut files.alerts_text, text_start, event, r"\x");
        Ok(files.alerts_text.len() - text_start)
    }

    fn can_respond(&mut self, host: &dyn Host, verdict: &Verdict) -> Fallible<bool> {
        let Some(rule) = verdict.rule.as_ref().filter(|_| verdict.is_recorded) else { return Ok(false) };
        let parts = Answers::find_rule(&mut self.answers.rules, host, rule)?;
        let answer = parts.can_respond.map_or_else(|| host.can_respond(rule), Ok)?;
        Ok(*parts.can_respond.insert(answer))
    }

    fn add_to_spool(&mut self, host: &dyn Host, spool: &mut Spool, outcome: &Outcome) -> Fallible<()> {
        let (Some(columns), Some(arrival)) = (&self.plan.spool_columns, &outcome.arrival) else { return Ok(()) };
        let verdict = &outcome.verdict;
        if place::is_keepalive(&verdict.event) {
            return Ok(());
        }
        let rule = verdict.rule.as_ref().map(|rule| Answers::find_rule(&mut self.answers.rules, host, rule));
        let packed_rule = rule.transpose()?.map(|parts| &parts.packed[..]);
        spool.add(host, &self.plan.manager_name, columns, arrival, verdict, packed_rule)
    }
}

#[derive(Debug, Clone, Copy)]
struct AlertId {
    second: i64,
    offset: u64,
}

impl AlertId {
    fn format(self) -> Vec<u8> {
        let mut text = Vec::with_capacity(48);
        append!(&mut text, "{}.{}", self.second, self.offset);
        text
    }
}
