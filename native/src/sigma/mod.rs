//! Evaluates the Sigma rules beside the rule tree.

use std::sync::Arc;

use serde::Deserialize;

use crate::event::Event;
use crate::memory::Memory;
use crate::patterns::work_limit::WorkLimit;
use crate::verdict::{RuleInfo, Verdict};

#[derive(Deserialize)]
pub struct SigmaRules {}

/// One thread's caches.
#[derive(Default)]
pub struct SigmaCache {}

impl SigmaRules {
    pub fn is_empty(&self) -> bool {
        true
    }

    /// Return the rules in the order of `SigmaProgram.rules`.
    pub fn list_infos(&self) -> impl Iterator<Item = &Arc<RuleInfo>> {
        std::iter::empty()
    }
}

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
    pub fn judge(&mut self, _event: &Arc<Event>, _shares: bool) -> (Option<Verdict>, bool) {
        (None, false)
    }

    /// Count the event of a fact, and return the verdict of the correlations that fire, with their evidence.
    pub fn count_fact(&mut self, _event: &Arc<Event>) -> Option<Verdict> {
        None
    }
}
