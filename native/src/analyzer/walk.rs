//! Searches the rule tree for one event, and builds the verdict of the rule that matches.
//!
//! The search goes depth first. The first matching branch wins, and its deepest matching rule is the result. The
//! compiler allows 200 rules on one way, which bounds the recursion. Source: docs/protocol/rules.md 4, 8.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::Evaluation;
use super::gate::{Evidence, Fact, Wait};
use super::trace::{Refusal, RuleTry};
use crate::decoders::tree::Decoder;
use crate::event::Event;
use crate::memory::IgnorePeriod;
use crate::memory::first_seen::{add_customer, build_rule_line};
use crate::memory::log_times::find_excess_span;
use crate::memory::sprays::count_attempt;
use crate::memory::windows::{Sighting, add_event, describe_journey, end_count, list_counted};
use crate::patterns::literal::{PreparedLog, Subject};
use crate::rules::conditions::{SeenField, passes_all};
use crate::rules::counts::{Plan, Plans, Search};
use crate::rules::fields::fill_description;
use crate::rules::{Child, Rule};
use crate::text::{constant, format_number};
use crate::verdict::Verdict;

/// The earlier logs in one alert, as in Wazuh 4.x.
const MAX_PREVIOUS_LOGS: usize = 11;

#[derive(Debug, Clone, Copy)]
pub enum Role<'w> {
    /// The event's own search, with its decoder. A shared rule does not match here: the fact names it instead.
    Local(Option<&'w Decoder>),
    /// The master's search below a shared rule, with the fact's `if_fts` line.
    Fact(Option<&'w Bytes>),
    /// The search that explains a verdict. It leaves the memory alone; see `Analyzer::retrace`.
    Retrace(&'w HashSet<usize>),
}

/// The state of one search.
#[derive(Debug)]
pub struct Walk<'r, 'w> {
    /// A change makes a copy if a verdict or another layer has the event too.
    pub event: &'w mut Arc<Event>,
    role: Role<'w>,
    /// The rule of the first layer, if this search is in a later one.
    first_rule: Option<&'r Rule>,
    log: Arc<PreparedLog>,
    decoder_number: Option<u32>,
    depth: usize,
    /// The `noalert` nodes with several parents below which nothing matched. Each is searched once.
    exhausted: Vec<usize>,
    evidence: Evidence,
    parent: Option<&'r Rule>,
    /// The parent of the rule that is being tested.
    pub above: Option<&'r Rule>,
    /// The rules above the result that still count the event.
    pub passed: Vec<&'r Rule>,
    pub fact: Option<Fact>,
    /// The senders of the events that the firing rules have counted.
    pub counted_senders: Vec<Bytes>,
}

impl<'r, 'w> Walk<'r, 'w> {
    pub(super) fn new(
        evaluation: &mut Evaluation,
        event: &'w mut Arc<Event>,
        role: Role<'w>,
        first_rule: Option<&'r Rule>,
    ) -> Self {
        let numbers = &evaluation.ruleset.decoder_numbers;
        Self {
            log: evaluation.caches.logs.prepare(&event.log),
            decoder_number: event.decoder.as_ref().and_then(|decoder| numbers.get(&decoder.name).copied()),
            event,
            role,
            first_rule,
            depth: 0,
            exhausted: Vec::new(),
            evidence: Evidence::default(),
            parent: None,
            above: None,
            passed: Vec::new(),
            fact: None,
            counted_senders: Vec::new(),
        }
    }

    fn has_decoder(&self, decoded_as: Option<u32>) -> bool {
        decoded_as.is_none() || decoded_as == self.decoder_number
    }

    fn may_match(&self, child: &Child, seen: &mut SeenField) -> bool {
        child.field_screen.as_ref().is_none_or(|screen| screen.passes(self.event, seen))
            && self.log.passes(&child.screen)
    }
}

impl<'r> Evaluation<'r, '_> {
    /// Return the rule that matches below the first fitting root of the event's category.
    pub(super) fn find_below_roots(
        &mut self,
        walk: &mut Walk<'r, '_>,
        roots: &[usize],
    ) -> Result<Option<&'r Rule>, Wait> {
        for &root in roots {
            if self.ruleset.rules[self.ruleset.nodes[root].rule].category == walk.event.category {
                if let Some(rule) = self.find_rule(walk, root)? {
                    return Ok(Some(rule));
                }
            }
        }
        Ok(None)
    }

    /// Return the deepest rule that matches at or below a node.
    pub(super) fn find_rule(&mut self, walk: &mut Walk<'r, '_>, number: usize) -> Result<Option<&'r Rule>, Wait> {
        let ruleset = self.ruleset;
        let (node, is_exhausted) = (&ruleset.nodes[number], walk.exhausted.contains(&number));
        let rule = &ruleset.rules[node.rule];
        let mut attempt = RuleTry {
            rule: node.rule,
            depth: walk.depth,
            has_children: !node.children.is_empty(),
            refusal: None,
            earlier_count: None,
        };
        attempt.refusal = self.test_stateless(walk, rule);
        if attempt.refusal.is_none() && !is_exhausted {
            for alias in &rule.aliases {
                if let Some(value) = alias.find_value(walk.event, &mut self.limit) {
                    let event = Arc::make_mut(walk.event);
                    if let Some(knowledge) = &self.knowledge {
                        ruleset.intel_fields.enrich_field(event, &alias.name, &value, knowledge);
                    }
                    alias.fill(event, value);
                }
            }
            if self.trace.is_some() {
                attempt.earlier_count = self.find_counted(rule, walk.event).map(|(_, _, counted)| counted.len());
            }
            attempt.refusal = self.test_stateful(walk, rule)?.map(Refusal::Stateful);
        }
        let is_refused = attempt.refusal.is_some() || is_exhausted;
        if let Some(trace) = &mut self.trace {
            trace.get_layer().rules.push(attempt);
        }
        if is_refused {
            return Ok(None);
        }
        let tries_all = self.options.tries_all || self.trace.is_some();
        walk.depth += 1;
        let mut seen = SeenField::default();
        for (child, &decoded_as) in node.children.iter().zip(&node.child_decoders) {
            if !(tries_all || (walk.has_decoder(decoded_as) && walk.may_match(child, &mut seen))) {
                continue;
            }
            walk.above = Some(rule);
            if let Some(found) = self.find_rule(walk, child.node)? {
                walk.parent.get_or_insert(rule);
                self.note_rule(rule);
                let search = ruleset.rules[ruleset.nodes[child.node].rule].search.as_ref();
                if search.is_some_and(|search| search.counts_alone) && rule.info.level > 0 && !rule.is_silent {
                    walk.passed.push(rule);
                }
                return Ok(Some(found));
            }
        }
        walk.depth -= 1;
        if rule.is_silent {
            walk.exhausted.extend(node.has_many_parents.then_some(number));
            return Ok(None);
        }
        self.count_match(rule);
        self.note_rule(rule);
        Ok(Some(rule))
    }

    fn test_stateless(&mut self, walk: &Walk, rule: &Rule) -> Option<Refusal> {
        let (event, is_traced) = (&**walk.event, self.trace.is_some());
        if !walk.has_decoder(rule.decoded_as) {
            return Some(Refusal::DecodedAs(event.decoder.as_ref().map(|decoder| decoder.name.clone())));
        }
        let index = rule.checks.iter().position(|check| !check.holds(event, &walk.log, &mut self.limit))?;
        Some(Refusal::Check(index, is_traced.then(|| rule.checks[index].read_value(event)).flatten()))
    }

    /// Return the option that fails among `check_diff`, `if_fts`, `list` and `frequency`; None if all hold.
    fn test_stateful(&mut self, walk: &mut Walk<'r, '_>, rule: &'r Rule) -> Result<Option<&'static str>, Wait> {
        let options = [
            (rule.keeps_difference, "check_diff"),
            (rule.asks_first_seen, "if_fts"),
            (rule.search.is_some(), "frequency"),
        ];
        let Some((_, first_option)) = options.into_iter().find(|&(is_set, _)| is_set) else {
            return Ok(self.test_lookups(walk, rule));
        };
        match walk.role {
            Role::Retrace(path) if path.contains(&rule.number) => return Ok(None),
            Role::Retrace(_) => return Ok(self.test_lookups(walk, rule).or(Some(first_option))),
            // A rule that stands in both layers must not meet the event that the first layer has just remembered.
            _ if walk.first_rule.is_some() && !rule.is_starter => return Ok(Some(first_option)),
            Role::Local(_) if self.options.shares && rule.shared_node.is_some() => {
                let reached = &mut self.get_fact(walk).reached;
                reached.extend((!reached.contains(&rule.info.id)).then_some(rule.info.id));
                return Ok(Some(first_option));
            }
            _ if self.gate.is_none() => return self.test_in_memory(walk, rule),
            _ => {}
        }
        if let Some((_, evidence, counted)) =
            self.progress.passed.iter().find(|(info, ..)| Arc::ptr_eq(info, &rule.info))
        {
            (walk.evidence, Arc::make_mut(walk.event).counted) = (evidence.clone(), counted.clone());
            return Ok(None);
        }
        let failed = if self.open_memory(walk.event)? { self.test_in_memory(walk, rule)? } else { Some(first_option) };
        if failed.is_none() {
            self.progress.passed.push((rule.info.clone(), walk.evidence.clone(), walk.event.counted.clone()));
        }
        Ok(failed)
    }

    fn test_in_memory(&mut self, walk: &mut Walk<'r, '_>, rule: &'r Rule) -> Result<Option<&'static str>, Wait> {
        // `check_diff` stores the log, so no wait may follow it. With a gate, `if_fts` is asked first.
        let asks_early = rule.asks_first_seen && rule.keeps_difference && self.gate.is_some();
        let is_first_seen = if asks_early { Some(self.is_first_seen(walk, rule)?) } else { None };
        if rule.keeps_difference {
            let Some(before) = self.memory.exchange_log(walk.event, rule.info.id) else {
                return Ok(Some("check_diff"));
            };
            walk.evidence =
                Evidence { previous: vec![constant("Previous output:"), before.clone()], previous_log: Some(before) };
        }
        if rule.asks_first_seen && !is_first_seen.map_or_else(|| self.is_first_seen(walk, rule), Ok)? {
            return Ok(Some("if_fts"));
        }
        Ok(self.test_lookups(walk, rule).or_else(|| self.test_count(walk, rule)))
    }

    fn test_lookups(&mut self, walk: &Walk, rule: &Rule) -> Option<&'static str> {
        rule.lookups
            .iter()
            .any(|lookup| !lookup.holds(&self.ruleset.lists, walk.event, &mut self.limit))
            .then_some("list")
    }

    fn find_counted(&self, rule: &'r Rule, event: &Event) -> Option<(&'r Plan, &'r Search, Vec<Arc<Sighting>>)> {
        let (search, plan) =
            (rule.search.as_ref().filter(|search| search.success_group.is_none())?, self.plans.find(rule)?);
        Some((plan, search, list_counted(&self.memory.table, plan, search, rule.info.level, event)))
    }

    fn test_count(&mut self, walk: &mut Walk, rule: &'r Rule) -> Option<&'static str> {
        if rule.search.as_ref()?.success_group.is_some() {
            return self.find_guessed_account(walk, rule).is_none().then_some("frequency");
        }
        let (plan, search, counted) = self.find_counted(rule, walk.event)?;
        if counted.len() <= search.needed {
            walk.evidence.previous.clear();
            return Some("frequency");
        }
        let shown = &counted[..search.needed + usize::from(search.window.is_some())];
        let logs = shown.iter().take(MAX_PREVIOUS_LOGS).skip(walk.evidence.previous.len());
        walk.evidence.previous.extend(logs.map(|sighting| sighting.log.clone()));
        walk.counted_senders.extend(shown.iter().map(|sighting| sighting.sender.clone()));
        if search.min_speed_kmh.is_some() {
            let event = Arc::make_mut(walk.event);
            walk.evidence.previous_log = describe_journey(&self.memory.table, plan, search, rule.info.level, event);
        }
        end_count(&mut self.memory.table, plan, search, rule.info.level, Arc::make_mut(walk.event), &counted);
        None
    }

    /// Enter the event into the window of a rule with `<success_group>`. Return None unless the rule fires.
    fn find_guessed_account(&mut self, walk: &mut Walk, rule: &'r Rule) -> Option<()> {
        let (search, plan) = (rule.search.as_ref()?, self.plans.find(rule)?);
        let is_success = search.success_group.as_ref()?.test(Subject::new(&walk.above?.info.groups), &mut self.limit);
        let earlier = count_attempt(&mut self.memory.table, plan, search, walk.event, is_success)?;
        walk.evidence.previous = earlier.iter().take(MAX_PREVIOUS_LOGS).map(|sighting| sighting.log.clone()).collect();
        if search.crosses_agents {
            walk.counted_senders.extend(earlier.iter().map(|sighting| sighting.sender.clone()));
        }
        let logs = earlier.iter().map(|sighting| (&sighting.sender[..], &sighting.log[..]));
        let own = (&walk.event.sender_id()[..], &walk.event.full_log[..]);
        let span_s = find_excess_span(logs.chain([own]), search.timeframe_s, walk.event.at);
        Arc::make_mut(walk.event).counted.log_span_s = span_s;
        Some(())
    }

    fn is_first_seen(&mut self, walk: &Walk, rule: &Rule) -> Result<bool, Wait> {
        let event = &**walk.event;
        let line = match walk.role {
            _ if !rule.first_seen_fields.is_empty() => build_rule_line(event, rule),
            _ if event.is_first_seen.is_some() => None,
            Role::Fact(line) => line.cloned(),
            Role::Local(Some(decoder)) if self.gate.is_some() => self.build_line_once(event, decoder, rule),
            Role::Local(Some(decoder)) => self.memory.build_line(event, decoder),
            Role::Local(None) | Role::Retrace(_) => None,
        };
        match (line.map(|line| add_customer(event, line)), &mut self.gate) {
            (None, _) => Ok(event.is_first_seen == Some(true)),
            (Some(line), Some(gate)) => gate.is_first_seen(self.memory, event, &line),
            (Some(line), None) => Ok(self.memory.add_line(&line, event.sender_id(), event.at, 0)),
        }
    }

    /// Building a line changes the memory, so an event that has waited keeps its line.
    fn build_line_once(&mut self, event: &Event, decoder: &Decoder, rule: &Rule) -> Option<Bytes> {
        if let Some((_, line)) = self.progress.lines.iter().find(|(info, _)| Arc::ptr_eq(info, &rule.info)) {
            return line.clone();
        }
        let line = self.memory.build_line(event, decoder);
        self.progress.lines.push((rule.info.clone(), line.clone()));
        line
    }

    /// Return True if the event may change its sender's memory.
    pub(super) fn open_memory(&mut self, event: &Event) -> Result<bool, Wait> {
        if let (None, Some(gate)) = (self.is_new, &mut self.gate) {
            self.is_new = Some(gate.open_memory(self.memory, event)?);
        }
        Ok(self.is_new != Some(false))
    }

    /// Return the walk's fact. It gets its event when the walk has ended.
    fn get_fact<'w>(&mut self, walk: &'w mut Walk) -> &'w mut Fact {
        walk.fact.get_or_insert_with(|| Fact {
            first_seen_line: match walk.role {
                Role::Local(Some(decoder)) if self.shares_lines => self.memory.build_line(walk.event, decoder),
                _ => None,
            },
            is_answered: walk.first_rule.is_some(),
            ..Fact::default()
        })
    }

    /// Return the verdict of the rule that has matched. During the rule's `ignore` period, its parent answers.
    pub(super) fn build_verdict(&mut self, walk: &mut Walk<'r, '_>, mut rule: &'r Rule) -> Result<Verdict, Wait> {
        let (fired_times, mut is_recorded) = (*self.memory.get_fired(self.customer, rule), rule.info.level > 0);
        let (mut evidence, mut log_span_s) = (std::mem::take(&mut walk.evidence), walk.event.counted.log_span_s);
        if is_recorded && rule.ignore_s != 0 {
            // The repeated evaluation counts the match again.
            let starts_period = self.starts_period(walk.event, rule).inspect_err(|_| self.uncount_match(rule))?;
            match walk.parent {
                _ if starts_period => {}
                _ if self.options.is_log_test => is_recorded = false,
                Some(parent) => (rule, evidence.previous, log_span_s) = (parent, Vec::new(), 0),
                None => return Ok(Verdict::without_rule(walk.event.clone())),
            }
        }
        let (info, description) =
            (&rule.info, fill_description(&rule.info.description, &rule.description_parts, walk.event));
        let is_logged =
            if self.options.is_log_test { info.level >= self.ruleset.log_alert_level } else { info.is_logged };
        if is_recorded {
            self.feed_windows(walk, rule)?;
        }
        let is_admitted = is_recorded && (!is_logged || self.passes_throttle(walk, rule)?);
        Ok(Verdict {
            rule: Some(info.clone()),
            description,
            fired_times,
            previous: evidence.previous,
            previous_log: evidence.previous_log,
            is_recorded,
            is_alert: is_admitted && is_logged,
            is_mailed: is_admitted && info.is_mailed,
            log_span_s,
            ..Verdict::without_rule(walk.event.clone())
        })
    }

    /// Return True if the rule's `ignore` period does not run. One begins then, but the log test only clears an old one.
    fn starts_period(&mut self, event: &Event, rule: &Rule) -> Result<bool, Wait> {
        let sender = if self.options.ignores_each_sender { event.sender_id().clone() } else { Bytes::new() };
        let checksum = rule.checksum ^ event.customer_number();
        let period = IgnorePeriod { rule_id: rule.info.id, checksum, length_s: rule.ignore_s, sender };
        if !self.open_memory(event)? {
            return Ok(false);
        }
        if let Some(gate) = self.gate.as_mut().filter(|_| !self.options.ignores_each_sender) {
            return gate.starts_period(self.memory, event, &period);
        }
        let has_ended =
            self.options.is_log_test && self.memory.find_period_start(&period, event.read_at(), 0).is_none();
        if has_ended && self.memory.table.get(&period.to_key()).is_some() {
            self.memory.table.remove(&period.to_key());
            return Ok(true);
        }
        Ok(self.memory.starts_period(&period, event))
    }

    fn passes_throttle(&mut self, walk: &mut Walk, rule: &Rule) -> Result<bool, Wait> {
        let Some(throttle) = &rule.throttle else { return Ok(true) };
        if !self.open_memory(walk.event)? {
            return Ok(false);
        }
        let (is_admitted, count) =
            throttle.admit(&mut self.memory.table, walk.event, rule.info.level, rule.crosses_agents());
        if let Some(count) = count {
            Arc::make_mut(walk.event).add_internal("throttle.count", format_number(count));
        }
        Ok(is_admitted)
    }

    /// Add the event to the windows that count `rule` or the rules that the walk has passed.
    pub(super) fn feed_windows(&mut self, walk: &mut Walk<'r, '_>, rule: &'r Rule) -> Result<(), Wait> {
        let with_parents;
        let rules = if walk.passed.is_empty() {
            std::slice::from_ref(&rule)
        } else {
            with_parents = [&[rule][..], &walk.passed].concat();
            &with_parents
        };
        let mut plans = self.list_counting_plans(walk, self.plans, rules);
        plans.retain(|(_, search)| search.success_group.is_none());
        if !plans.is_empty() && self.open_memory(walk.event)? {
            // The marks of private windows do not hold for the others, so they get a sighting of their own.
            let mut sightings = [None, None];
            for (plan, search) in plans {
                let sighting = sightings[usize::from(plan.is_private)]
                    .get_or_insert_with(|| Sighting::new(walk.event, self.memory.table.next_serial()));
                add_event(&mut self.memory.table, plan, search, walk.event, sighting);
            }
            self.caches.last_serials.clear();
            self.caches.last_serials.extend(sightings.iter().flatten().map(|sighting| sighting.serial));
        }
        if matches!(walk.role, Role::Local(_)) && !self.list_counting_plans(walk, self.shared_plans, rules).is_empty() {
            self.get_fact(walk).matched = rules.iter().map(|rule| rule.info.id).collect();
        }
        Ok(())
    }

    fn list_counting_plans(&mut self, walk: &Walk, plans: &'r Plans, rules: &[&Rule]) -> Vec<(&'r Plan, &'r Search)> {
        let (ruleset, limit) = (self.ruleset, &mut self.limit);
        let select = |plan: &'r Plan| {
            let owner = &ruleset.rules[plan.rule];
            let search = owner.search.as_ref()?;
            let pattern = search.pattern.as_ref().filter(|_| search.window.is_none());
            // A rule with `<distinct>` counts only the events that pass its own conditions.
            let counts = pattern.is_none_or(|pattern| pattern.test(walk.log.as_subject(), limit))
                && (!search.is_distinct() || passes_all(&owner.checks, walk.event, &walk.log, limit));
            counts.then_some((plan, search))
        };
        plans.list_fed(ruleset, rules, walk.first_rule).into_iter().filter_map(select).collect()
    }
}
