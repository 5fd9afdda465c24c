//! The decoders and rules that were tried for one event. `garrison.analysis.explain` puts them into words.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::Analyzer;
use super::walk::{Role, Walk};
use crate::decoders::tree::DecoderTry;
use crate::event::{Arrival, queue};
use crate::memory::Memory;
use crate::verdict::{Layer, Verdict};

/// The condition that an event failed.
#[derive(Debug, Clone)]
pub enum Refusal {
    /// The event has this other decoder.
    DecodedAs(Option<Bytes>),
    /// The index of a stateless check, and the event's value.
    Check(usize, Option<Bytes>),
    /// `check_diff`, `if_fts`, `list` or `frequency`.
    Stateful(&'static str),
}

#[derive(Debug)]
pub struct RuleTry {
    pub rule: usize,
    pub depth: usize,
    pub has_children: bool,
    /// None if the rule matched.
    pub refusal: Option<Refusal>,
    /// The earlier events that a composite rule counts, if its stateless checks hold.
    pub earlier_count: Option<usize>,
}

#[derive(Debug, Default)]
pub struct LayerTrace {
    pub decoders: Vec<DecoderTry>,
    pub rules: Vec<RuleTry>,
}

#[derive(Debug, Default)]
pub struct Trace {
    pub first: LayerTrace,
    /// The steps of the starter layer, if the event has a rule in the first layer.
    pub starter: Option<LayerTrace>,
}

impl Trace {
    /// Return the part that takes the next step.
    pub(super) fn get_layer(&mut self) -> &mut LayerTrace {
        self.starter.as_mut().unwrap_or(&mut self.first)
    }
}

impl Analyzer {
    /// Return the trace of a verdict that another analyzer with the same ruleset gave.
    ///
    /// A stateful condition holds if its rule is on the `path`, which has the numbers of the verdict's rule and of all
    /// rules above it. The counts of earlier events are those of `memory`, which the caller may replace.
    pub fn retrace(
        &mut self,
        memory: &mut Memory,
        arrival: &Arrival,
        verdict: &Verdict,
        path: &HashSet<usize>,
    ) -> Trace {
        let mut trace = Trace::default();
        let mut evaluation = self.begin(memory, Some(&mut trace));
        let name_decoder =
            |event: &crate::event::Event| event.decoder.as_ref().map(|info| (info.name.clone(), info.parent.clone()));
        if !queue::is_module(arrival.queue) {
            let first = evaluation.begin_decoding(false).decode(arrival);
            if first.is_ok_and(|first| name_decoder(&first.event) != name_decoder(&verdict.event)) {
                _ = evaluation.begin_decoding(true).decode(arrival);
            }
        }
        let ruleset = evaluation.ruleset;
        let roots = match &ruleset.starter {
            Some(layer) if verdict.is_added && verdict.layer == Layer::Starter => layer.roots.clone(),
            Some(layer) => [&ruleset.roots[..], &layer.open_roots].concat(),
            None => ruleset.roots.clone(),
        };
        let mut event = verdict.event.clone();
        Arc::make_mut(&mut event).profile = evaluation.options.roster.find(&verdict.event.agent_id);
        evaluation.enrich(&mut event, None);
        let mut walk = Walk::new(&mut evaluation, &mut event, Role::Retrace(path), None);
        _ = evaluation.find_below_roots(&mut walk, &roots);
        trace
    }
}
