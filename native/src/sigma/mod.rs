//! Evaluates the Sigma rules beside the rule tree.
//!
//! ```text
//! event ─▶ records with their log sources ─▶ candidates of the index ─▶ conditions ─▶ correlations ─▶ one verdict
//! ```
//!
//! The evaluation changes neither the event nor the memory of the XML rules. `garrison.analysis.sigma.program` writes
//! the rules, and a rule's number is its position there. Source: docs/decisions/030-sigma-beside-the-tree.md.

mod audit_records;
mod conditions;
mod correlation;
mod index;
mod json_products;
mod json_records;
mod record;
mod sensor_records;
pub mod sources;
mod text_records;
mod windows_records;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use indexmap::{IndexMap, IndexSet};
use serde::Deserialize;

use crate::event::Event;
use crate::memory::Memory;
use crate::patterns::literal::PreparedLog;
use crate::patterns::work_limit::WorkLimit;
use crate::rules::conditions::{Check, passes_all};
use crate::verdict::{Layer, MitreMark, RuleInfo, Verdict};
use conditions::Condition;
use correlation::{Correlation, Evidence};
use index::Index;
use record::Record;
use sources::Readers;

/// The Sigma rules that an alert lists in `groups`. The format allows 1,023 bytes there, and each rule takes 43.
const MAX_GROUPS: usize = 23;
/// The sets of rules whose merged form is cached.
const MAX_COMBINATIONS: usize = 4_096;

#[derive(Debug, Deserialize)]
pub struct SigmaRules {
    rules: Vec<SigmaRule>,
    sources: HashMap<String, SourceRules>,
    /// Each follows the correlations that it counts.
    correlations: Vec<Correlation>,
    #[serde(skip)]
    readers: OnceLock<Readers>,
}

#[derive(Debug, Deserialize)]
struct SigmaRule {
    info: Arc<RuleInfo>,
    /// True if a correlation counts the rule's matches.
    is_counted: bool,
    /// True if the rule only feeds correlations.
    is_silent: bool,
    /// The rule does not match an event that passes all checks of one exception.
    exceptions: Vec<Vec<Check>>,
}

/// The number and the condition of each rule of one log source.
#[derive(Debug, Deserialize)]
struct SourceRules {
    conditions: Vec<(usize, Condition)>,
    /// The first event of the source builds it, because a site has few of all sources.
    #[serde(skip)]
    index: OnceLock<Index>,
}

/// The first matching record of each rule that matches an event, by the rule's number.
type Matches<'a> = IndexMap<usize, &'a Record<'a>>;

/// One thread's caches.
#[derive(Debug, Default)]
pub struct SigmaCache {
    /// The merged form of the rules that matched one event, by their numbers.
    combinations: HashMap<Vec<usize>, Arc<RuleInfo>>,
}

impl SigmaRules {
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub fn has_correlations(&self) -> bool {
        !self.correlations.is_empty()
    }

    /// Return the rules in the order of `SigmaProgram.rules`.
    pub fn list_infos(&self) -> impl Iterator<Item = &Arc<RuleInfo>> {
        self.rules.iter().map(|rule| &rule.info)
    }

    /// Return the event's log sources, as far as the readers for these rules know them. A source may repeat.
    pub fn list_sources(&self, event: &Event) -> Vec<&str> {
        self.read_records(event).into_iter().flat_map(|record| record.sources).collect()
    }

    fn read_records(&self, event: &Event) -> Vec<Record<'_>> {
        self.readers.get_or_init(|| Readers::select(self.sources.keys().map(String::as_str).collect())).read(event)
    }

    /// Return the first rule with the groups, techniques and matches of all.
    fn merge(&self, numbers: &[usize]) -> RuleInfo {
        let infos = numbers.iter().map(|&number| &self.rules[number].info);
        let first = &self.rules[numbers[0]].info;
        let matches: Vec<_> = infos.clone().flat_map(|info| info.matches.iter().cloned()).collect();
        let mut groups = first.groups.to_vec();
        for one in matches.iter().take(MAX_GROUPS) {
            groups.extend(format!("sigma_{},", one.uuid).bytes());
        }
        let ids: IndexSet<&Bytes> = infos.flat_map(|info| &info.mitre).flat_map(|mitre| &mitre.ids).collect();
        let mitre = (!ids.is_empty()).then(|| MitreMark { ids: ids.into_iter().cloned().collect(), pairs: Vec::new() });
        RuleInfo { groups: groups.into(), mitre, matches, ..RuleInfo::clone(first) }
    }
}

impl SourceRules {
    fn add_matches<'a>(&self, record: &'a Record, tries_all: bool, matches: &mut Matches<'a>) {
        let build_index = || Index::new(self.conditions.iter().map(|(_, condition)| condition));
        let positions = match tries_all {
            true => (0..self.conditions.len()).collect(),
            false => self.index.get_or_init(build_index).find_candidates(record),
        };
        for (number, condition) in positions.into_iter().map(|position| &self.conditions[position]) {
            if !matches.contains_key(number) && condition.holds(record) {
                matches.insert(*number, record);
            }
        }
    }
}

/// The means to evaluate one event. `tries_all` bypasses the index; the verdicts are the same.
#[derive(Debug)]
pub struct SigmaRun<'a> {
    pub rules: &'a SigmaRules,
    pub cache: &'a mut SigmaCache,
    pub memory: &'a mut Memory,
    pub limit: &'a mut WorkLimit,
    pub tries_all: bool,
}

impl SigmaRun<'_> {
    /// Return one merged verdict for all matching rules. With `shares`, correlations are left to the master, and the
    /// second result is True if one of them counts the event.
    pub fn judge(&mut self, event: &Arc<Event>, shares: bool) -> (Option<Verdict>, bool) {
        let (records, log) = (self.rules.read_records(event), PreparedLog::new(event.log.clone()));
        let mut matches = self.find_matches(event, &log, &records);
        let is_counted = matches.keys().any(|&number| self.rules.rules[number].is_counted);
        if is_counted && !shares {
            self.count_correlations(event, &log, &mut matches);
        }
        (self.build_verdict(event, matches.into_keys()), is_counted && shares)
    }

    /// Count the event of a fact, and return the verdict of the correlations that fire, with their evidence.
    pub fn count_fact(&mut self, event: &Arc<Event>) -> Option<Verdict> {
        let (records, log) = (self.rules.read_records(event), PreparedLog::new(event.log.clone()));
        let mut matches = self.find_matches(event, &log, &records);
        let detections = matches.len();
        let Evidence { senders, logs, log_span_s } = self.count_correlations(event, &log, &mut matches)?;
        let verdict = self.build_verdict(event, matches.into_keys().skip(detections))?;
        Some(Verdict { previous: logs, counted_senders: senders, log_span_s, ..verdict })
    }

    fn find_matches<'r>(&mut self, event: &Event, log: &PreparedLog, records: &'r [Record]) -> Matches<'r> {
        let mut matches = Matches::new();
        for record in records {
            for rules in record.sources.iter().filter_map(|&source| self.rules.sources.get(source)) {
                rules.add_matches(record, self.tries_all, &mut matches);
            }
        }
        matches.retain(|&number, _| !self.is_excepted(number, event, log));
        matches
    }

    fn is_excepted(&mut self, number: usize, event: &Event, log: &PreparedLog) -> bool {
        self.rules.rules[number].exceptions.iter().any(|checks| passes_all(checks, event, log, self.limit))
    }

    /// Append the correlations that fire to `matches`, and return the evidence of the last one.
    fn count_correlations(&mut self, event: &Event, log: &PreparedLog, matches: &mut Matches) -> Option<Evidence> {
        let mut last_evidence = None;
        for correlation in &self.rules.correlations {
            if !correlation.counts_one_of(matches) || self.is_excepted(correlation.rule, event, log) {
                continue;
            }
            if let Some((record, evidence)) = correlation.count(&mut self.memory.table, matches, event) {
                matches.insert(correlation.rule, record);
                last_evidence = Some(evidence);
            }
        }
        last_evidence
    }

    /// Return one verdict for these rules; None if all are silent. The highest level leads, and then the lowest id.
    fn build_verdict(&mut self, event: &Arc<Event>, numbers: impl Iterator<Item = usize>) -> Option<Verdict> {
        let rules = &self.rules.rules;
        let mut alerting: Vec<usize> = numbers.filter(|&number| !rules[number].is_silent).collect();
        if alerting.is_empty() {
            return None;
        }
        alerting.sort_unstable_by_key(|&number| (Reverse(rules[number].info.level), rules[number].info.id, number));
        if self.cache.combinations.len() >= MAX_COMBINATIONS {
            self.cache.combinations.clear();
        }
        let info = self.cache.combinations.entry(alerting).or_insert_with_key(|key| self.rules.merge(key).into());
        Some(Verdict {
            rule: Some(info.clone()),
            description: info.description.clone(),
            fired_times: self.memory.count_sigma_matches(event.customer_number(), info),
            is_recorded: true,
            is_alert: info.is_logged,
            is_mailed: info.is_mailed,
            layer: Layer::Sigma,
            is_added: true,
            ..Verdict::without_rule(event.clone())
        })
    }
}
