//! Encodes the lines of alerts.json and archives.json.
//!
//! ```text
//! {"timestamp":…,"rule":{…},"agent":{…},"manager":{…},"id":"1795576743.0","cluster":{…},"previous_output":…,
//!  "full_log":…,"syscheck":{…},"predecoder":{…},"decoder":{…},"previous_log":…,"data":{…},"location":…}
//! ```
//!
//! The order of the members is part of the format. An invalid log keeps its bytes. Source: docs/protocol/alerts.md 2.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::arrays::write_field_value;
use super::intel_json::write_enrichment;
use super::nesting::Nesting;
use super::rule_json::write_strings;
use super::{
    Agent, Answers, Fallible, Host, Labels, Plan, append, append_all, keep_valid, place, write_member, write_name,
};
use crate::calendar::DateTime;
use crate::event::{DecoderInfo, Event, LOCAL_AGENT, Static, queue};
use crate::json::write_string;
use crate::system::find_utc_offset_s;
use crate::text::is_number;
use crate::verdict::Verdict;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Form<'a> {
    /// A line of alerts.json. `event_id` may be empty.
    Alert { event_id: &'a [u8] },
    /// The line of a verdict that is not written, for a response or the log test.
    Unwritten,
    /// Always has the full log. It has a rule of level 0 only if that stands in for an ignored rule.
    Archive,
}

/// The texts before and behind the milliseconds of a second.
#[derive(Debug)]
struct Timestamp {
    second: i64,
    head: String,
    tail: String,
}

impl Timestamp {
    fn new(unix_second: i64) -> Self {
        let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix_to_local(unix_second);
        let offset_s = find_utc_offset_s(unix_second);
        let (sign, minutes) = (if offset_s < 0 { '-' } else { '+' }, offset_s.abs() / 60);
        Self {
            second: unix_second,
            head: format!(r#"{{"timestamp":"{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}."#),
            tail: format!("{sign}{:02}{:02}\"", minutes / 60, minutes % 60),
        }
    }
}

#[derive(Debug)]
pub struct JsonEncoder {
    manager_name: Bytes,
    /// The members before and behind the alert's id.
    manager: Vec<u8>,
    cluster: Vec<u8>,
    timestamp: Timestamp,
}

impl JsonEncoder {
    pub fn new(plan: &Plan) -> Self {
        let (mut manager, mut cluster) = (Vec::new(), Vec::new());
        write_object(&mut manager, "manager", [("name", Some(&plan.manager_name))]);
        if let Some(name) = &plan.cluster_name {
            write_object(&mut cluster, "cluster", [("name", Some(name)), ("node", plan.node_name.as_deref())]);
        }
        Self { manager_name: plan.manager_name.clone(), manager, cluster, timestamp: Timestamp::new(0) }
    }

    /// Append one line.
    pub fn write(
        &mut self,
        out: &mut Vec<u8>,
        host: &dyn Host,
        answers: &mut Answers,
        verdict: &Verdict,
        id: &[u8],
        form: Form,
    ) -> Fallible<()> {
        let (event, is_archive, start) = (&*verdict.event, form == Form::Archive, out.len());
        self.write_timestamp(out, event.at);
        if let Some(rule) = verdict.rule.as_ref().filter(|rule| !is_archive || rule.level > 0 || verdict.is_recorded) {
            write_name(out, "rule");
            Answers::find_rule(&mut answers.rules, host, rule)?.write(out, verdict);
        }
        let agentless = place::find_agentless(event);
        if let Some(name) = &verdict.former_customer {
            // The present address and labels belong to the new owner.
            let customer = (!name.is_empty()).then(|| name.clone());
            self.write_agent(out, event, &Agent { address: None, customer, labels_json: None, label_lines: vec![] });
        } else if agentless.is_none() {
            self.write_agent(out, event, Answers::find_agent(&mut answers.agents, host, &event.agent_id)?);
        }
        append_all(out, [&self.manager, br#","id":""#, id, b"\"", &self.cluster]);
        if verdict.previous.get(1).is_some_and(|log| !log.is_empty()) {
            write_member(out, "previous_output", &bstr::join("\n", &verdict.previous));
        }
        if is_archive || verdict.rule.as_ref().is_none_or(|rule| rule.shows_full_log) {
            write_member(out, "full_log", &event.full_log);
        }
        if let Some(syscheck) = &event.extra {
            append_all(out, [br#","syscheck":"#, &host.encode_syscheck(syscheck)?]);
        }
        write_decoded(out, verdict);
        write_member(out, "location", place::find_source(event));
        if let Some([script, user, host]) = agentless {
            write_object(out, "agentless", [("script", Some(script)), ("user", Some(user)), ("host", Some(host))]);
        }
        if !is_archive {
            write_enrichment(out, &verdict.enrichment, event.read_at());
        }
        if let Form::Alert { event_id } = form {
            write_own_members(out, verdict, event_id);
        }
        out.extend(b"}\n");
        keep_valid(out, start, event, r"\\x");
        Ok(())
    }

    fn write_timestamp(&mut self, out: &mut Vec<u8>, at: f64) {
        if self.timestamp.second != at as i64 {
            self.timestamp = Timestamp::new(at as i64);
        }
        // The time is rounded to microseconds first, so that the error of a float cannot lower the result.
        let millisecond = ((at.fract() * 1e6).round_ties_even() as u32).min(999_999) / 1_000;
        let digits = [millisecond / 100, millisecond / 10 % 10, millisecond % 10].map(|digit| b'0' + digit as u8);
        append_all(out, [self.timestamp.head.as_bytes(), &digits, self.timestamp.tail.as_bytes()]);
    }

    fn write_agent(&self, out: &mut Vec<u8>, event: &Event, agent: &Agent) {
        out.extend(br#","agent":{"id":"#);
        write_string(out, &event.agent_id);
        if event.agent_id == LOCAL_AGENT {
            write_member(out, "name", &self.manager_name);
        } else if event.location.starts_with(b"(") {
            write_member(out, "name", &event.hostname);
        }
        let address = agent.address.as_deref().or_else(|| place::find_address(&event.location));
        if let Some(address) = address.filter(|&address| !address.is_empty() && address != b"any") {
            write_member(out, "ip", address);
        }
        if let Some(customer) = &agent.customer {
            write_member(out, "customer", customer);
        }
        if let Some(labels) = &agent.labels_json {
            append_all(out, [br#","labels":"#, labels]);
        }
        out.push(b'}');
    }
}

pub fn encode_labels(labels: &Labels) -> Vec<u8> {
    let (mut nesting, mut json) = (Nesting::with_capacity(labels.len()), Vec::new());
    labels.iter().for_each(|(name, value)| nesting.add(name, value));
    nesting.write(&mut json, |out, value| write_string(out, value));
    json
}

/// Append a member that is an object of the texts that exist, if there are any.
fn write_object<const N: usize>(out: &mut Vec<u8>, name: &str, members: [(&str, Option<&[u8]>); N]) {
    let mut is_open = false;
    for (key, text) in members.into_iter().filter_map(|(key, text)| Some((key, text?))) {
        if !is_open {
            write_name(out, name);
        }
        append_all(out, [if is_open { b",\"" } else { b"{\"" }, key.as_bytes(), b"\":"]);
        write_string(out, text);
        is_open = true;
    }
    out.extend(is_open.then_some(b'}'));
}

/// Append the results of decoding. A header with only a host comes last, as in Wazuh.
fn write_decoded(out: &mut Vec<u8>, verdict: &Verdict) {
    let event = &*verdict.event;
    let (program, time) = (event.program_name.as_deref(), event.timestamp.as_deref());
    let header = [("program_name", program), ("timestamp", time), ("hostname", place::find_shown_host(event))];
    let is_header_first = program.is_some() || time.is_some();
    if is_header_first {
        write_object(out, "predecoder", header);
    }
    out.extend(br#","decoder":{"#);
    if let Some(decoder) = &event.decoder {
        write_decoder_members(out, decoder);
    }
    out.push(b'}');
    if let Some(log) = &verdict.previous_log {
        write_member(out, "previous_log", log);
    }
    if event.extra.is_none() {
        write_data(out, event);
    }
    if !is_header_first {
        write_object(out, "predecoder", header);
    }
}

fn write_decoder_members(out: &mut Vec<u8>, decoder: &DecoderInfo) {
    if decoder.accumulates {
        out.extend(br#""accumulate":1,"#);
    }
    if let Some(parent) = &decoder.parent {
        out.extend(br#""parent":"#);
        write_string(out, parent);
        out.push(b',');
    }
    out.extend(br#""name":"#);
    write_string(out, &decoder.name);
    if let Some(comment) = &decoder.fts_comment {
        write_member(out, "ftscomment", comment);
    }
}

#[derive(Debug)]
enum FieldValue<'a> {
    Static(&'a Bytes),
    Dynamic(&'a Bytes),
}

fn write_data(out: &mut Vec<u8>, event: &Event) {
    let mut data = Nesting::with_capacity(event.statics.len() + event.dynamic.len());
    for (field, name) in Static::ALL {
        if let Some(value) = event.get_static(field) {
            data.add(name.as_bytes(), FieldValue::Static(value));
        }
    }
    for (name, value) in &event.dynamic {
        if !value.is_empty() || name.text.starts_with(b"syscheck_") {
            data.add(&name.text, FieldValue::Dynamic(value));
        }
    }
    if !data.is_empty() {
        write_name(out, "data");
        data.write(out, |out, value| match value {
            FieldValue::Static(text) => write_string(out, text),
            FieldValue::Dynamic(text) => write_field_value(out, text),
        });
    }
}

/// Append the members that Wazuh's alerts lack.
fn write_own_members(out: &mut Vec<u8>, verdict: &Verdict, event_id: &[u8]) {
    let event = &*verdict.event;
    let mut values = event.list_plain_fields().zip(&event.dynamic);
    if event.queue == queue::WINDOWS && values.any(|((_, plain), (_, own))| plain != own) {
        out.extend(br#","has_escapes":true"#);
    }
    if !event_id.is_empty() {
        write_member(out, "event_id", event_id);
    }
    if verdict.log_span_s != 0 {
        append!(out, r#","log_span_seconds":{}"#, verdict.log_span_s);
    }
    if !verdict.look_back.is_empty() {
        append_all(out, [br#","look_back":"#, &verdict.look_back]);
    }
    if !verdict.correlation_key.is_empty() {
        // Syslog and OTLP senders count as the agent 000.
        let senders = verdict.counted_senders.iter().chain([&event.agent_id]);
        let agents: BTreeSet<_> = senders.map(|id| if is_number(id) { id.clone() } else { LOCAL_AGENT }).collect();
        out.extend(br#","correlation":{"key":"#);
        write_string(out, &verdict.correlation_key);
        write_name(out, "agents");
        write_strings(out, agents);
        out.push(b'}');
    }
}
