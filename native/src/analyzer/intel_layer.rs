//! Enriches events, and lets the rules of the layer `intel` weigh their hits and the places of logins.
//!
//! The layer comes last, because a hit's weight depends on what the other rules have found: a listed address that
//! fails a login is no news. It searches its rules once for each role that has hits, and once for a login.
//! Source: docs/indicators.md.

use std::sync::Arc;

use bstr::ByteSlice;
use indexmap::IndexSet;

use super::Evaluation;
use super::gate::Wait;
use super::walk::{self, Walk};
use crate::event::{Counted, Event};
use crate::intel::{Enrichment, Role, Subject};
use crate::rules::{LOGIN_GROUP, Rule};
use crate::verdict::{Layer, Verdict};

impl Evaluation<'_, '_> {
    /// Give the event the enrichment of its fields, and that of an `earlier` form of it.
    pub(super) fn enrich(&self, event: &mut Arc<Event>, earlier: Option<&Event>) {
        if let Some(knowledge) = &self.knowledge {
            self.ruleset.intel_fields.enrich(event, earlier, knowledge);
        }
    }

    /// Remember the event as the starter layer has seen it. It has the most fields, and the hits of all forms.
    pub(super) fn note_starter_form(&mut self, event: &Arc<Event>) {
        self.progress.starter_form = (!event.enrichment.is_empty()).then(|| event.clone());
    }

    /// Remember a rule on the way to a verdict. A silence has its own groups, so those of its parents count too.
    pub(super) fn note_rule(&mut self, rule: &Rule) {
        if self.knowledge.is_some() && !rule.is_intel {
            self.progress.matched.push(rule.number);
        }
    }

    /// Return the form of the event that has all its hits and peers.
    pub(super) fn get_enriched<'v>(&'v self, first: &'v Verdict) -> &'v Arc<Event> {
        self.progress.starter_form.as_ref().unwrap_or(&first.event)
    }

    /// Return True if the starter rules, or the other rules, see a successful login and no failed one.
    ///
    /// The stock set has rules for failures below rules for successes, and rules with both groups.
    fn is_login(&self) -> bool {
        let rules = self.progress.matched.iter().map(|&number| &self.ruleset.rules[number]);
        [true, false].into_iter().any(|is_starter| {
            let mut own = rules.clone().filter(|rule| rule.is_starter == is_starter);
            own.clone().any(|rule| rule.is_successful_login) && !own.any(|rule| rule.is_failed_login)
        })
    }

    /// Add the verdict on the hits of a role to `first`, if there is one. Without a role, it is that on a login.
    pub(super) fn apply_intel_layer(&mut self, first: &mut Verdict, role: Option<Role>) -> Result<(), Wait> {
        let (ruleset, event) = (self.ruleset, self.get_enriched(first));
        let rules = self.progress.matched.iter().map(|&number| &ruleset.rules[number].info);
        let is_asked = match role {
            Some(role) => event.enrichment.hits.iter().any(|hit| hit.role == role),
            None => event.enrichment.source.is_some() && self.is_login(),
        };
        if !is_asked {
            return Ok(());
        }
        let mut groups: IndexSet<&[u8]> = rules.clone().flat_map(|rule| rule.groups.split_str(",")).collect();
        if !self.is_login() {
            groups.shift_remove(LOGIN_GROUP.as_bytes());
        }
        let subject = Subject {
            role,
            rule_ids: rules.flat_map(|rule| format!("{},", rule.id).into_bytes()).collect(),
            groups: groups
                .iter()
                .filter(|group| !group.is_empty())
                .flat_map(|group| [group, &b","[..]].concat())
                .collect(),
        };
        let enrichment = Enrichment { subject: Some(subject.into()), ..event.enrichment.clone() };
        let mut event = Arc::new(Event { enrichment, counted: Counted::default(), ..Event::clone(event) });
        // A trace explains the search below the roots, which this is not.
        let trace = self.trace.take();
        let verdict = self.find_intel_verdict(&mut event);
        self.trace = trace;
        first.further.extend(verdict?.map(mark_as_intel));
        Ok(())
    }

    fn find_intel_verdict(&mut self, event: &mut Arc<Event>) -> Result<Option<Verdict>, Wait> {
        let mut walk = Walk::new(self, event, walk::Role::Local(None), None);
        let rule = self.ruleset.intel_roots.iter().find_map(|&root| self.find_rule(&mut walk, root).transpose());
        let verdict = rule.map(|rule| self.build_verdict(&mut walk, rule?)).transpose()?;
        self.keep_fact(walk);
        Ok(verdict)
    }
}

/// The source of a connection to a listed address is the site's own host, so no response by level may block it.
pub(super) fn mark_as_intel(verdict: Verdict) -> Verdict {
    Verdict { layer: Layer::Intel, is_added: true, responds_by_id_only: true, ..verdict }
}
