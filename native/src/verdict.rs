//! The result of the rules for one event. `garrison.analysis.event` has the same values for Python.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::Deserialize;

use crate::event::{Arrival, Event, Foreign};
use crate::intel::Enrichment;

/// The ATT&CK part of a rule: technique `ids` alone, or pairs of tactic id and technique id.
#[derive(Debug, Clone, Deserialize)]
pub struct MitreMark {
    pub ids: Vec<Bytes>,
    pub pairs: Vec<(Bytes, Bytes)>,
}

/// One matching Sigma rule. `id` is its number in alerts, and `uuid` its id in Sigma. `author` may be empty.
#[derive(Debug, Clone, Deserialize)]
pub struct SigmaMatch {
    pub id: u64,
    pub level: i64,
    pub title: String,
    pub uuid: String,
    pub author: String,
}

/// The parts of a rule that alerts show. `groups` is the raw list with commas.
#[derive(Debug, Clone, Deserialize)]
pub struct RuleInfo {
    pub id: u64,
    pub level: i64,
    pub description: Bytes,
    pub groups: Bytes,
    pub frequency: Option<i64>,
    /// This and `is_mailed` combine the level thresholds with the rule's options.
    pub is_logged: bool,
    pub is_mailed: bool,
    pub shows_full_log: bool,
    pub shows_counter: bool,
    pub cve: Option<Bytes>,
    pub info: Option<Bytes>,
    pub mitre: Option<MitreMark>,
    /// All Sigma rules that matched the event, highest level first; empty for an XML rule.
    pub matches: Vec<SigmaMatch>,
    /// The same value in Python. For the merged Sigma rules of one event, it is that of the first.
    #[serde(skip)]
    pub twin: OnceLock<Foreign>,
}

/// The layer that an alert names. Source: docs/layers.md.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Layer {
    /// The rules that a site builds on, which alerts do not name.
    #[default]
    Base,
    Starter,
    Sigma,
    Intel,
}

impl Layer {
    pub fn name(self) -> &'static str {
        match self {
            Self::Base => "",
            Self::Starter => "starter",
            Self::Sigma => "sigma",
            Self::Intel => "intel",
        }
    }
}

#[derive(Debug, Clone)]
pub struct Verdict {
    pub event: Arc<Event>,
    /// The matching rule, even of level 0.
    pub rule: Option<Arc<RuleInfo>>,
    /// The rule's description with the event's values.
    pub description: Bytes,
    pub fired_times: u64,
    /// The full logs that a composite rule counted, newest first.
    pub previous: Vec<Bytes>,
    pub previous_log: Option<Bytes>,
    /// True if later composite rules may count the event.
    pub is_recorded: bool,
    pub is_alert: bool,
    pub is_mailed: bool,
    /// The verdicts of later layers on the same event. Each may be an alert of its own.
    pub further: Vec<Verdict>,
    pub layer: Layer,
    /// True for a verdict in `further`, and for that of a count across agents. Archives skip it.
    pub is_added: bool,
    /// True in the layer `intel`, and if the starter layer gave the verdict although the first layer has one.
    pub responds_by_id_only: bool,
    /// The senders of the logs in `previous`, if a count across agents raised this verdict.
    pub counted_senders: Vec<Bytes>,
    /// Hex digits that identify the alert of a count across agents. A repeat after a failover has the same ones.
    pub correlation_key: Bytes,
    /// The span of the counted logs' own times, if it exceeds the rule's time frame; else 0.
    pub log_span_s: i64,
    /// The JSON of the alert's member `look_back`; empty for a live event.
    pub look_back: Bytes,
    /// The owner of a past event whose host has another one now. It is empty for the site.
    pub former_customer: Option<Bytes>,
    /// The event's fields as the spool stores them, if a thread has encoded them ahead.
    pub fields_json: Option<Vec<u8>>,
    /// The hits and the places of the event in all layers.
    pub enrichment: Enrichment,
}

impl Verdict {
    /// Return the verdict of an event that no rule matches.
    pub fn without_rule(event: Arc<Event>) -> Self {
        Self {
            event,
            rule: None,
            description: Bytes::new(),
            fired_times: 0,
            previous: Vec::new(),
            previous_log: None,
            is_recorded: false,
            is_alert: false,
            is_mailed: false,
            further: Vec::new(),
            layer: Layer::Base,
            is_added: false,
            responds_by_id_only: false,
            counted_senders: Vec::new(),
            correlation_key: Bytes::new(),
            log_span_s: 0,
            look_back: Bytes::new(),
            former_customer: None,
            fields_json: None,
            enrichment: Enrichment::default(),
        }
    }

    /// Return the rule's level; 0 without a rule.
    pub fn level(&self) -> i64 {
        self.rule.as_ref().map_or(0, |rule| rule.level)
    }

    /// Return True if the verdict rests on several earlier events. Those of `check_diff` are no count.
    pub fn is_count(&self) -> bool {
        self.previous.len() > 1 && self.previous_log.is_none()
    }
}

/// A verdict that is ready for the files. That of a count across agents has no `arrival` of its own.
#[derive(Debug)]
pub struct Outcome {
    pub arrival: Option<Arrival>,
    pub verdict: Verdict,
}
