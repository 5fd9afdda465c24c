//! Runs events through the decoders and the layers of a ruleset.
//!
//! ```text
//! arrival ─▶ decoders ─▶ accumulator ─▶ rule tree ─▶ verdict
//!         ─▶ the same with the starter's decoders and rules ─▶ verdict.further
//!                                           the Sigma rules ─▶ verdict.further
//!                        the rules that weigh hits and places ─▶ verdict.further
//! ```
//!
//! There is one walk. Two optional parts of an `Evaluation` serve the cluster and the log test: a `Gate` guards the
//! memory and may make the event wait, and a `Trace` records each step. Neither changes a verdict.
//!
//! An analyzer that `shares` is one of several. It evaluates what depends on one sender, and reports the rest as facts
//! for the master. A single node takes the same two steps, so that alerts do not depend on the cluster's size.
//! Source: docs/layers.md; docs/decisions/052-one-detection-for-the-cluster.md, 068-a-native-core.md.

pub mod batch;
pub mod draft;
pub mod gate;
mod intel_layer;
mod layers;
pub mod tally;
pub mod trace;
mod walk;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::decoders::tree::RootCache;
use crate::decoders::{Decoded, Decoding, LogCache, NoEvent};
use crate::event::{Arrival, Event};
use crate::intel::{Intel, Knowledge};
use crate::memory::Memory;
use crate::memory::windows::list_counted;
use crate::patterns::work_limit::WorkLimit;
use crate::roster::{CustomerNumber, Roster, SITE};
use crate::rules::counts::Plans;
use crate::rules::{Rule, Ruleset};
use crate::sigma::SigmaCache;
use crate::verdict::Verdict;
use gate::{Fact, Gate, Progress};
use trace::Trace;

#[derive(Debug, Clone)]
pub struct Options {
    /// This machine's name up to the first dot.
    pub short_name: Bytes,
    pub shares: bool,
    pub is_log_test: bool,
    /// Turns off all shortcuts. The verdicts are the same, which tests check.
    pub tries_all: bool,
    /// True if a rule's `ignore` period holds for each sender alone.
    pub ignores_each_sender: bool,
    /// The time for the pattern searches of decoding, and again for those of the rules.
    pub max_search_time: Duration,
    pub intel: Arc<Intel>,
    pub roster: Arc<Roster>,
}

/// One thread's means to run a ruleset.
#[derive(Debug)]
pub struct Analyzer {
    pub ruleset: Arc<Ruleset>,
    pub options: Options,
    local_plans: Plans,
    shared_plans: Plans,
    /// True if a shared rule has `if_fts`. Each fact then brings its line, because the master has no decoder for it.
    shares_lines: bool,
    caches: Caches,
}

#[derive(Debug, Default)]
struct Caches {
    /// For the decoders of the first layer, and for the starter's.
    roots: [RootCache; 2],
    logs: LogCache,
    sigma: SigmaCache,
    /// The serials under which the windows have got the last event.
    last_serials: Vec<i64>,
}

/// The verdict of the local rules, and the parts of the evaluation that the master must finish.
#[derive(Debug)]
pub struct Judged {
    pub verdict: Verdict,
    pub facts: Vec<Fact>,
}

/// The state of evaluating one event or one fact. `'r` is the life of the ruleset.
struct Evaluation<'r, 'a> {
    ruleset: &'r Ruleset,
    options: &'r Options,
    knowledge: Option<Arc<Knowledge>>,
    /// The customer for which matches are counted.
    customer: CustomerNumber,
    /// The plans of the windows that this evaluation reads and feeds.
    plans: &'r Plans,
    shared_plans: &'r Plans,
    shares_lines: bool,
    caches: &'a mut Caches,
    memory: &'a mut Memory,
    gate: Option<&'a mut dyn Gate>,
    /// The gate's answer to `open_memory`.
    is_new: Option<bool>,
    progress: Progress,
    facts: Vec<Fact>,
    /// The numbers of the rules that have matched, if this is a draft.
    matches: Option<Vec<usize>>,
    limit: WorkLimit,
    trace: Option<&'a mut Trace>,
}

impl Analyzer {
    pub fn new(ruleset: Arc<Ruleset>, options: Options) -> Self {
        let select = |is_shared| {
            ruleset.rules.iter().filter(move |rule| (options.shares && rule.shared_node.is_some()) == is_shared)
        };
        Self {
            local_plans: Plans::new(select(false), false),
            shared_plans: Plans::new(select(true), true),
            shares_lines: select(true).any(|rule| rule.asks_first_seen),
            caches: Caches::default(),
            ruleset,
            options,
        }
    }

    fn begin<'a>(&'a mut self, memory: &'a mut Memory, trace: Option<&'a mut Trace>) -> Evaluation<'a, 'a> {
        memory.adopt(&self.ruleset);
        Evaluation {
            ruleset: &self.ruleset,
            options: &self.options,
            knowledge: self.options.intel.get(),
            customer: SITE,
            plans: &self.local_plans,
            shared_plans: &self.shared_plans,
            shares_lines: self.shares_lines,
            caches: &mut self.caches,
            memory,
            gate: None,
            is_new: None,
            progress: Progress::default(),
            facts: Vec::new(),
            matches: None,
            limit: WorkLimit::new(self.options.max_search_time),
            trace,
        }
    }

    /// Return the event of a module that Python decodes, without fields; None if its location is unreadable.
    pub fn build_event(&mut self, memory: &mut Memory, arrival: &Arrival) -> Option<Event> {
        Some(self.begin(memory, None).begin_decoding(false).build_event(arrival, &arrival.message).ok()?.0)
    }

    /// Return the event as the first layer decodes it; None if the message is not meant for rules or is unreadable.
    pub fn decode(&mut self, memory: &mut Memory, arrival: &Arrival, trace: Option<&mut Trace>) -> Option<Decoded> {
        let mut evaluation = self.begin(memory, trace);
        let (decoded, losses) = (evaluation.begin_decoding(false).decode(arrival), &mut evaluation.memory.losses);
        match decoded {
            Ok(decoded) => {
                losses.lacking_fields += u64::from(decoded.event.lacks_fields);
                if let Some(reason) = &decoded.event.refusal {
                    losses.note_refusal(&decoded.event.location, reason.clone());
                }
                return Some(Decoded { is_cut_short: evaluation.limit.is_cut_short, ..decoded });
            }
            Err(NoEvent::Refused(location, reason)) => losses.note_refusal(&location, reason),
            Err(NoEvent::NotForRules) => {}
        }
        None
    }

    /// Return the verdict of an event, with the memory as it is. No event waits here.
    pub fn apply_rules(&mut self, memory: &mut Memory, decoded: &mut Decoded, trace: Option<&mut Trace>) -> Judged {
        self.begin(memory, trace).finish(decoded).unwrap_or_else(|_| unreachable!("only a gate makes an event wait"))
    }

    /// Return the verdict of an event whose `gate` guards the memory.
    ///
    /// If the event must wait, the error is the `progress` for the next call with the same event.
    pub fn evaluate(
        &mut self,
        memory: &mut Memory,
        decoded: &mut Decoded,
        gate: &mut dyn Gate,
        progress: Progress,
    ) -> Result<Judged, Progress> {
        memory.table.scope = None;
        let result = Evaluation { gate: Some(gate), progress, ..self.begin(memory, None) }.finish(decoded);
        memory.table.scope = None;
        result
    }

    /// Count a fact in the table's present scope. Return the verdict of a shared rule; None if none fires.
    pub fn count_fact(&mut self, memory: &mut Memory, fact: &Fact, token: i64) -> Option<Verdict> {
        let mut evaluation = self.begin(memory, None);
        evaluation.plans = evaluation.shared_plans;
        let verdict = evaluation.count_fact(fact, token);
        evaluation.memory.losses.unfinished += u64::from(evaluation.limit.is_cut_short);
        verdict
    }

    /// Return the number of earlier events that a composite rule counts for the event that was evaluated last.
    pub fn count_earlier_events(&self, memory: &Memory, rule_number: usize, event: &Event) -> Option<usize> {
        let rule = self.ruleset.rules.get(rule_number)?;
        let plan = self.local_plans.find(rule).or_else(|| self.shared_plans.find(rule))?;
        let counted = list_counted(&memory.table, plan, rule.search.as_ref()?, rule.info.level, event);
        let is_own = |serial, log| self.caches.last_serials.contains(serial) && log == &event.full_log;
        Some(counted.iter().filter(|sighting| !is_own(&sighting.serial, &sighting.log)).count())
    }
}

impl Evaluation<'_, '_> {
    fn begin_decoding(&mut self, is_starter: bool) -> Decoding<'_> {
        let starter = self.ruleset.starter.as_ref().filter(|_| is_starter);
        Decoding {
            decoders: &self.ruleset.decoders,
            forest: starter.map_or(&self.ruleset.forest, |layer| &layer.forest),
            short_name: &self.options.short_name,
            roster: &self.options.roster,
            reads_more_headers: self.ruleset.reads_more_headers,
            joins_windows_names: self.ruleset.joins_windows_names,
            uses_screens: !self.options.tries_all,
            roots: &mut self.caches.roots[usize::from(starter.is_some())],
            logs: &mut self.caches.logs,
            limit: &mut self.limit,
            trace: self.trace.as_deref_mut().map(|trace| &mut trace.get_layer().decoders),
        }
    }

    fn count_match(&mut self, rule: &Rule) {
        *self.memory.get_fired(self.customer, rule) += 1;
        if let Some(matches) = &mut self.matches {
            matches.push(rule.number);
        }
    }

    /// Take back the last call of `count_match`.
    fn uncount_match(&mut self, rule: &Rule) {
        *self.memory.get_fired(self.customer, rule) -= 1;
        self.matches.as_mut().map(Vec::pop);
    }

    fn finish(mut self, decoded: &mut Decoded) -> Result<Judged, Progress> {
        let Ok(verdict) = self.judge(decoded) else { return Err(self.progress) };
        self.memory.losses.unfinished += u64::from(self.limit.is_cut_short || decoded.is_cut_short);
        Ok(Judged { verdict, facts: self.facts })
    }
}
