//! The guard of the memory during one evaluation, and the values that an evaluation leaves for later or for the master.
//!
//! A rule is shared if it has `<global_frequency/>`, stands below a shared rule, or counts the matches of one. Sigma
//! correlations are shared too. Their verdicts come later, from facts. But `ignore` and `if_fts` decide which rule
//! answers, so the event itself waits for the master's decision.

use std::sync::Arc;

use bytes::Bytes;

use super::layers::Step;
use crate::event::{Counted, Event};
use crate::memory::{IgnorePeriod, Memory};
use crate::verdict::{RuleInfo, Verdict};

/// The evaluation stops here. It is repeated when the missing memory or decision has arrived.
#[derive(Debug)]
pub struct Wait;

pub trait Gate {
    /// Select the scope of the event's sender. Return False if its memory has counted this event before.
    fn open_memory(&mut self, memory: &mut Memory, event: &Event) -> Result<bool, Wait>;

    /// Return True if no node has seen this `if_fts` line before.
    fn is_first_seen(&mut self, memory: &mut Memory, event: &Event, line: &Bytes) -> Result<bool, Wait>;

    /// Return True if no such `ignore` period runs in the cluster. One begins now then.
    fn starts_period(&mut self, memory: &mut Memory, event: &Event, period: &IgnorePeriod) -> Result<bool, Wait>;
}

/// The part of one event's evaluation that the master must finish.
#[derive(Debug, Clone, Default)]
pub struct Fact {
    pub event: Arc<Event>,
    /// The ids of the shared rules whose stateless conditions hold.
    pub reached: Vec<u64>,
    /// The ids of the local rules for which shared windows count the event.
    pub matched: Vec<u64>,
    pub is_for_sigma: bool,
    pub first_seen_line: Option<Bytes>,
    /// True for a fact of the starter layer about an event that has a rule in the first layer.
    pub is_answered: bool,
}

/// The logs that the rules on an event's way have compared it with.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    pub previous: Vec<Bytes>,
    pub previous_log: Option<Bytes>,
}

/// The results of a stopped evaluation that changed the memory, so that its repetition does not change it again.
#[derive(Debug, Default)]
pub struct Progress {
    /// The rules whose stateful conditions held.
    pub(super) passed: Vec<(Arc<RuleInfo>, Evidence, Counted)>,
    /// The `if_fts` line for each rule that asked for it.
    pub(super) lines: Vec<(Arc<RuleInfo>, Option<Bytes>)>,
    /// The verdict and the facts so far, and the later step that has stopped.
    pub(super) first_layer: Option<Box<(Verdict, Vec<Fact>, Step)>>,
    /// For the layer `intel`: the numbers of the rules that have matched, and the starter's form of an enriched event.
    pub(super) matched: Vec<usize>,
    pub(super) starter_form: Option<Arc<Event>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Open,
    /// The evaluation must stop where it needs the memory.
    Refused,
    /// The memory has counted the event before.
    Counted,
}

/// The gate of past events, for which no answer is on its way.
#[derive(Debug)]
pub struct ReplayGate<'a> {
    pub access: Access,
    /// The memory that decides `ignore` and `if_fts`, unless that is the analyzer's own.
    pub decisions: Option<&'a mut Memory>,
}

impl Gate for ReplayGate<'_> {
    fn open_memory(&mut self, _: &mut Memory, _: &Event) -> Result<bool, Wait> {
        if self.access == Access::Refused { Err(Wait) } else { Ok(self.access == Access::Open) }
    }

    fn is_first_seen(&mut self, memory: &mut Memory, event: &Event, line: &Bytes) -> Result<bool, Wait> {
        Ok(self.decisions.as_deref_mut().unwrap_or(memory).add_line(line, event.sender_id(), event.at, 0))
    }

    fn starts_period(&mut self, memory: &mut Memory, event: &Event, period: &IgnorePeriod) -> Result<bool, Wait> {
        Ok(self.decisions.as_deref_mut().unwrap_or(memory).starts_period(period, event))
    }
}
