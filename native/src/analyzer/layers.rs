//! Passes an event through the layers, and a fact through the shared rules.
//!
//! A later layer never changes the verdict of the first. If that has no rule, the starter's verdict takes its place.
//! Source: docs/layers.md; docs/decisions/067-layers.md.

use std::sync::Arc;

use super::Evaluation;
use super::gate::{Fact, Wait};
use super::intel_layer::mark_as_intel;
use super::walk::{Role, Walk};
use crate::decoders::Decoded;
use crate::event::{Counted, Event, FORWARDED, LOCAL_AGENT, SYSLOG, Static, queue};
use crate::intel::{self, Enrichment};
use crate::memory::throttles::{find_reported_count, note_reported_count};
use crate::rules::{Rule, StarterLayer};
use crate::sigma::SigmaRun;
use crate::text::{cut, digest, encode_hex};
use crate::verdict::{Layer, Verdict};

/// The protocol cuts the location and the host name of a forwarded alert at this length.
const MAX_LOCATION_BYTES: usize = 254;
const CORRELATION_KEY_BYTES: usize = 12;

/// The steps after the first layer. An evaluation that had to wait goes on with the step that has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    StarterAndSigma,
    IntelHits(intel::Role),
    IntelLogin,
}

impl Step {
    /// Return this step and all later ones.
    fn list_remaining(self) -> impl Iterator<Item = Self> {
        let hits = intel::Role::ALL.map(|(role, _)| Self::IntelHits(role));
        let all = [Self::StarterAndSigma].into_iter().chain(hits).chain([Self::IntelLogin]);
        all.skip_while(move |&step| step != self)
    }
}

impl<'r> Evaluation<'r, '_> {
    /// Return the event's verdict, with those of the later layers in its `further`.
    pub(super) fn judge(&mut self, decoded: &mut Decoded) -> Result<Verdict, Wait> {
        self.customer = decoded.event.customer_number();
        if !self.options.is_log_test {
            self.memory.follow_hours(decoded.event.at);
        }
        if decoded.event.queue == queue::ARCHIVED_ONLY {
            return Ok(Verdict::without_rule(decoded.event.clone()));
        }
        if decoded.event.category == FORWARDED {
            return self.judge_forwarded_alert(decoded);
        }
        let (mut first, next_step);
        (first, self.facts, next_step) = match self.progress.first_layer.take() {
            Some(kept) => *kept,
            None => (self.judge_first_layer(decoded)?, std::mem::take(&mut self.facts), Step::StarterAndSigma),
        };
        for step in next_step.list_remaining() {
            let fact_count = self.facts.len();
            let result = match step {
                Step::StarterAndSigma => {
                    self.apply_starter_layer(&mut first, decoded).map(|()| self.apply_sigma(&mut first, decoded))
                }
                _ if self.get_enriched(&first).enrichment.is_empty() => return Ok(first),
                Step::IntelHits(role) => self.apply_intel_layer(&mut first, Some(role)),
                Step::IntelLogin => self.apply_intel_layer(&mut first, None),
            };
            if let Err(wait) = result {
                self.facts.truncate(fact_count);
                self.progress.first_layer = Some(Box::new((first, std::mem::take(&mut self.facts), step)));
                return Err(wait);
            }
        }
        first.enrichment = self.get_enriched(&first).enrichment.clone();
        for further in &mut first.further {
            let subject = further.event.enrichment.subject.clone();
            further.enrichment = Enrichment { subject, ..first.enrichment.clone() };
        }
        Ok(first)
    }

    fn apply_sigma(&mut self, first: &mut Verdict, decoded: &Decoded) {
        if self.ruleset.sigma.is_empty() {
            return;
        }
        // The starter's decoders may know a log that those of the first layer do not.
        let event = if decoded.event.decoder.is_some() {
            &decoded.event
        } else {
            &first.further.first().unwrap_or(first).event
        };
        let (event, shares) = (event.clone(), self.options.shares);
        let (verdict, is_fact) = self.begin_sigma().judge(&event, shares);
        if is_fact {
            self.facts.push(Fact { event, is_for_sigma: true, ..Fact::default() });
        }
        first.further.extend(verdict);
    }

    fn begin_sigma(&mut self) -> SigmaRun<'_> {
        SigmaRun {
            rules: &self.ruleset.sigma,
            cache: &mut self.caches.sigma,
            memory: self.memory,
            limit: &mut self.limit,
            tries_all: self.options.tries_all,
        }
    }

    fn judge_first_layer(&mut self, decoded: &mut Decoded) -> Result<Verdict, Wait> {
        self.accumulate(decoded)?;
        self.enrich(&mut decoded.event, None);
        let verdict = self.judge_tree(&self.ruleset.roots, decoded, None)?;
        Ok(verdict.unwrap_or_else(|| Verdict::without_rule(decoded.event.clone())))
    }

    fn accumulate(&mut self, decoded: &mut Decoded) -> Result<(), Wait> {
        if decoded.decoder.as_ref().is_some_and(|decoder| decoder.info.accumulates) {
            self.open_memory(&decoded.event)?;
            self.memory.accumulate(Arc::make_mut(&mut decoded.event));
        }
        Ok(())
    }

    /// Return the verdict of the rules below `roots`; None if no rule but that of the first layer matches.
    fn judge_tree(
        &mut self,
        roots: &[usize],
        decoded: &mut Decoded,
        first_rule: Option<&'r Rule>,
    ) -> Result<Option<Verdict>, Wait> {
        let mut walk = Walk::new(self, &mut decoded.event, Role::Local(decoded.decoder.as_deref()), first_rule);
        let verdict = match self.find_below_roots(&mut walk, roots)? {
            Some(rule) if first_rule.is_some_and(|first| first.number == rule.number) => {
                self.uncount_match(rule);
                None
            }
            Some(rule) => Some(self.build_verdict(&mut walk, rule)?),
            None => None,
        };
        self.keep_fact(walk);
        Ok(verdict)
    }

    pub(super) fn keep_fact(&mut self, walk: Walk) {
        self.facts.extend(walk.fact.map(|fact| Fact { event: walk.event.clone(), ..fact }));
    }

    /// Add the starter's verdict to `first`, or put it in its place. After a wait, `first` is unchanged.
    fn apply_starter_layer(&mut self, first: &mut Verdict, decoded: &mut Decoded) -> Result<(), Wait> {
        let ruleset = self.ruleset;
        let Some(layer) = &ruleset.starter else { return Ok(()) };
        let first_rule = first.rule.as_ref().and_then(|info| ruleset.find_rule(info));
        if let Some(silence) = first_rule.filter(|rule| rule.silences_starter) {
            if first.is_count() || self.knowledge.is_some() {
                let (_, own) = self.list_starter_forms(layer, decoded)?;
                let event = &own.as_ref().unwrap_or(decoded).event;
                self.note_starter_form(event); // No silence hides a hit.
                // Without the note, the starter's count would report the same series one event later.
                if first.is_count() {
                    self.note_count(event, silence.former_level)?;
                }
            }
            return Ok(());
        }
        if let Some(trace) = self.trace.as_mut().filter(|_| first_rule.is_some()) {
            trace.starter = Some(Default::default());
        }
        let mut second = self.judge_starter_layer(layer, decoded, first_rule)?;
        if first.rule.is_some() {
            return self.add_starter_verdict(first, second);
        }
        if second.rule.is_some() && !layer.is_base {
            second.layer = Layer::Starter;
        }
        *first = second;
        Ok(())
    }

    /// A site's decoding of an event without a rule stays, unless a starter rule above level 0 matches.
    fn judge_starter_layer(
        &mut self,
        layer: &'r StarterLayer,
        first: &mut Decoded,
        first_rule: Option<&'r Rule>,
    ) -> Result<Verdict, Wait> {
        let roots = if first_rule.is_none() { &layer.open_roots } else { &layer.roots };
        let (tries_first, own) = self.list_starter_forms(layer, first)?;
        if tries_first {
            // The marks of the first layer's counts do not hold here.
            let mut copy = (first_rule.is_some() || own.is_some()).then(|| first.clone());
            let form = copy.as_mut().unwrap_or(first);
            if form.event.counted != Counted::default() {
                Arc::make_mut(&mut form.event).counted = Counted::default();
            }
            let verdict = self.judge_tree(roots, form, first_rule)?;
            self.note_starter_form(&form.event);
            if verdict.is_some() || own.is_none() {
                return Ok(verdict.unwrap_or_else(|| Verdict::without_rule(form.event.clone())));
            }
        }
        let mut own = own.expect("the starter layer has a form of each event");
        let verdict =
            self.judge_tree(roots, &mut own, first_rule)?.unwrap_or_else(|| Verdict::without_rule(own.event.clone()));
        self.note_starter_form(&own.event);
        let keeps_decoding = first_rule.is_none() && first.decoder.is_some() && !has_same_decoder(first, &own);
        Ok(if keeps_decoding && verdict.level() == 0 { Verdict::without_rule(first.event.clone()) } else { verdict })
    }

    /// Return True if the starter rules try the first layer's decoding, and the own decoding that they try after it.
    fn list_starter_forms(&mut self, layer: &StarterLayer, first: &Decoded) -> Result<(bool, Option<Decoded>), Wait> {
        let is_own = layer.is_base && first.decoder.as_ref().is_none_or(|decoder| decoder.is_starter);
        if is_own || queue::is_module(first.event.queue) {
            return Ok((true, None));
        }
        let own = self.begin_decoding(true).decode(&first.arrival).ok();
        let Some(mut own) = own.filter(|own| own.decoder.is_some() && own.event.category != FORWARDED) else {
            return Ok((true, None));
        };
        Arc::make_mut(&mut own.event).profile = first.event.profile.clone(); // The roster may have changed since.
        self.accumulate(&mut own)?;
        self.enrich(&mut own.event, Some(&first.event));
        // The site wrote such a decoder for the starter rules; see `StarterLayer.accepts_site_decoder` in Python.
        let is_accepted =
            |name| layer.is_base && (layer.decoder_names.contains(name) || first.event.category != SYSLOG);
        let tries_first = first.decoder.as_ref().is_some_and(|decoder| is_accepted(&decoder.info.name));
        Ok((tries_first && !has_same_decoder(first, &own), Some(own)))
    }

    /// Add `second` to the further verdicts of `first`. It stays an alert only if it says more.
    fn add_starter_verdict(&mut self, first: &mut Verdict, mut second: Verdict) -> Result<(), Wait> {
        let is_reported =
            first.is_alert || (first.is_recorded && first.rule.as_ref().is_some_and(|rule| rule.is_logged));
        let mut level = if is_reported { first.level() } else { 0 };
        if is_reported && first.is_count() {
            self.note_count(&second.event, level)?;
        }
        let Some(rule) = second.rule.as_ref().and_then(|info| self.ruleset.find_rule(info)) else { return Ok(()) };
        if second.is_alert && second.is_count() && !rule.crosses_agents() {
            level = level.max(find_reported_count(&mut self.memory.table, &second.event));
        }
        if level != 0 && second.level() < level + rule.min_gain {
            (second.is_alert, second.is_mailed) = (false, false);
        }
        let responds_by_id_only = !(rule.keeps_responses && second.is_alert);
        first.further.push(Verdict { layer: Layer::Starter, is_added: true, responds_by_id_only, ..second });
        Ok(())
    }

    fn note_count(&mut self, event: &Event, level: i64) -> Result<(), Wait> {
        if self.open_memory(event)? {
            note_reported_count(&mut self.memory.table, event, level);
        }
        Ok(())
    }

    /// Return the verdict of the rule that a forwarded alert names, without testing that rule's conditions.
    ///
    /// It has no rule if the id is unknown or belongs to audit events, and during a log test.
    fn judge_forwarded_alert(&mut self, decoded: &Decoded) -> Result<Verdict, Wait> {
        let alert = decoded.event.forwarded.as_ref().filter(|_| !self.options.is_log_test);
        let find_rule = |id| self.ruleset.list_by_id(id).find(|rule| !rule.is_silent && !rule.is_for_audit);
        let Some((alert, rule)) = alert.and_then(|alert| Some((alert, find_rule(alert.rule_id)?))) else {
            return Ok(Verdict::without_rule(decoded.event.clone()));
        };
        let mut event = Event { full_log: alert.log.clone(), log: alert.log.clone(), ..Event::clone(&decoded.event) };
        for name in [&mut event.location, &mut event.hostname] {
            *name = cut(&[&name[..], b"|", &alert.place].concat().into(), 0, MAX_LOCATION_BYTES);
        }
        for (field, value) in [(Static::Srcip, &alert.srcip), (Static::Dstuser, &alert.dstuser)] {
            if let Some(value) = value {
                event.set_static(field, value.clone());
            }
        }
        self.count_match(rule);
        let mut event = Arc::new(event);
        let mut walk = Walk::new(self, &mut event, Role::Local(decoded.decoder.as_deref()), None);
        let verdict = self.build_verdict(&mut walk, rule)?;
        self.keep_fact(walk);
        Ok(verdict)
    }

    /// Return the verdict of a shared rule on a fact; None if none fires. A repeated fact has the same `token`.
    pub(super) fn count_fact(&mut self, fact: &Fact, token: i64) -> Option<Verdict> {
        let mut event = fact.event.clone();
        Arc::make_mut(&mut event).counted = Counted { log_span_s: fact.event.counted.log_span_s, ..Counted::default() };
        // The reporting node may be restricted, so only this node's roster names the customer.
        Arc::make_mut(&mut event).profile = self.options.roster.find(&fact.event.agent_id);
        self.customer = event.customer_number();
        self.enrich(&mut event, None);
        let verdict = if fact.is_for_sigma {
            self.memory.losses.unknown_rules += u64::from(self.ruleset.sigma.is_empty());
            self.begin_sigma().count_fact(&event)?
        } else {
            self.count_in_tree(fact, &mut event).ok()??
        };
        let name = format!("{} {token}", verdict.rule.as_ref()?.id);
        let correlation_key = encode_hex(&digest(name.as_bytes(), CORRELATION_KEY_BYTES)).into();
        Some(Verdict { correlation_key, is_added: true, enrichment: event.enrichment.clone(), ..verdict })
    }

    fn count_in_tree(&mut self, fact: &Fact, event: &mut Arc<Event>) -> Result<Option<Verdict>, Wait> {
        let ruleset = self.ruleset;
        let mut named = fact.matched.iter().chain(&fact.reached).flat_map(|&id| ruleset.list_by_id(id));
        if event.agent_id != LOCAL_AGENT && named.any(|rule| rule.is_for_audit) {
            return Ok(None); // A restricted node has forged it.
        }
        let matched: Vec<&Rule> = fact.matched.iter().filter_map(|&id| ruleset.list_by_id(id).next()).collect();
        let nodes: Vec<usize> =
            fact.reached.iter().filter_map(|&id| ruleset.list_by_id(id).next()?.shared_node).collect();
        self.memory.losses.unknown_rules +=
            u64::from(matched.len() + nodes.len() < fact.matched.len() + fact.reached.len());
        let role = Role::Fact(fact.first_seen_line.as_ref());
        for node in nodes {
            let mut walk = Walk::new(self, event, role, None);
            walk.above = matched.last().copied();
            let Some(rule) = self.find_rule(&mut walk, node)? else { continue };
            walk.passed.extend(&matched);
            let mut verdict = self.build_verdict(&mut walk, rule)?;
            if !verdict.is_recorded {
                break;
            }
            if rule.is_intel {
                verdict = mark_as_intel(verdict);
            } else if rule.is_starter
                && ruleset.starter.as_ref().is_some_and(|layer| fact.is_answered || !layer.is_base)
            {
                (verdict.layer, verdict.responds_by_id_only) = (Layer::Starter, fact.is_answered);
            }
            return Ok(Some(Verdict { counted_senders: walk.counted_senders, ..verdict }));
        }
        if let [rule, parents @ ..] = &matched[..] {
            let mut walk = Walk::new(self, event, role, None);
            walk.passed.extend(parents);
            self.feed_windows(&mut walk, rule)?;
        }
        Ok(None)
    }
}

fn has_same_decoder(one: &Decoded, other: &Decoded) -> bool {
    one.decoder.as_ref().map(Arc::as_ptr) == other.decoder.as_ref().map(Arc::as_ptr)
}
