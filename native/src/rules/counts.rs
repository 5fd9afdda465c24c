//! The searches of composite rules, and the plans of the windows that they read.
//!
//! Rules with equal searches share one plan. `memory::windows` keeps the events. Source: docs/protocol/rules.md 5.

use std::borrow::Cow;
use std::collections::HashMap;

use bytes::Bytes;
use serde::Deserialize;

use super::fields::Field;
use super::{Rule, Ruleset};
use crate::event::{Event, LOCAL_AGENT};
use crate::memory::key::{Key, Kind, Topic};
use crate::patterns::Pattern;

/// The values that a rule's `different_*` options compare, or the one value of `<distinct>`.
///
/// None stands for a missing field, which differs from every value.
pub type Values = Vec<Option<Bytes>>;

/// See `garrison.analysis.program.Search`.
#[derive(Debug, Deserialize)]
pub struct Search {
    /// The list of matches that is searched; None means all events.
    pub window: Option<usize>,
    /// The rule matches if it finds more than this many earlier events.
    pub needed: usize,
    pub timeframe_s: i64,
    pub pattern: Option<Pattern>,
    /// True if the rule neither sets nor heeds marks, and its event still counts for its parent.
    pub counts_alone: bool,
    pub crosses_agents: bool,
    same: Vec<Field>,
    different: Vec<Field>,
    /// True if `different` has a dynamic field. Two events without any dynamic field then do not differ.
    has_different_field: bool,
    distinct: Option<Field>,
    /// True for `<distinct>host</distinct>`.
    counts_hosts: bool,
    /// The option `<min_speed>`. The one value of an event is then the place of its source.
    pub min_speed_kmh: Option<f64>,
    /// The option `<success_group>`, which tests the groups of the parent. `memory::sprays` then keeps the window.
    pub success_group: Option<Pattern>,
    /// True if the marks of this search do not hold for other windows.
    is_private: bool,
    /// The topic's subject, and its qualifier in the memory of one sender and in that of the cluster.
    subject: Bytes,
    local_qualifier: Bytes,
    shared_qualifier: Bytes,
}

impl Search {
    pub fn is_distinct(&self) -> bool {
        self.counts_hosts || self.distinct.is_some()
    }

    /// Return the key of the event's window; None if the event lacks a field that the search needs.
    pub fn make_key(&self, topic: &Topic, event: &Event) -> Option<Key> {
        let source: &[u8] = match event.agent_id == LOCAL_AGENT && event.is_from_network() {
            _ if self.crosses_agents => b"",
            true if self.same.is_empty() => &event.location,
            // Rules with a `same_*` option count all syslog and OTLP senders together, as in Wazuh.
            true => b"network",
            false => &event.agent_id,
        };
        if self.distinct.as_ref().is_some_and(|field| field.read(event).is_none_or(|value| value.is_empty())) {
            return None;
        }
        if self.min_speed_kmh.is_some() {
            find_stop(event)?;
        }
        let values: Vec<Cow<Bytes>> = self.same.iter().map(|field| field.read(event)).collect::<Option<_>>()?;
        let category = self.window.is_none().then_some(&event.category[..]);
        let texts = [source].into_iter().chain(category).chain(values.iter().map(|value| &value[..]));
        Some(Key::for_customer(event, topic, texts))
    }

    /// Return the event's values that the search compares with those of other events.
    pub fn list_values(&self, event: &Event) -> Values {
        let read = |field: &Field| field.read(event).map(Cow::into_owned);
        if self.min_speed_kmh.is_some() {
            return vec![find_stop(event)];
        }
        if self.counts_hosts {
            return vec![Some([&event.sender_id()[..], b" ", event.host()].concat().into())];
        }
        if let Some(field) = &self.distinct {
            return vec![read(field)];
        }
        let lacks_fields = self.has_different_field.then(|| event.dynamic.is_empty().then(Bytes::new));
        self.different.iter().map(read).chain(lacks_fields).collect()
    }
}

fn find_stop(event: &Event) -> Option<Bytes> {
    event.enrichment.source.as_ref()?.find_place()?.format_stop().map(Into::into)
}

/// Each window of a plan keeps up to `depth` events for `timeframe_s`. `rule` is the number of its first rule.
#[derive(Debug)]
pub struct Plan {
    pub topic: Topic,
    pub rule: usize,
    pub depth: usize,
    pub timeframe_s: i64,
    pub is_private: bool,
}

/// The plans of some rules of a ruleset.
#[derive(Debug, Default)]
pub struct Plans {
    plans: Vec<Plan>,
    by_rule: HashMap<usize, usize>,
    by_window: HashMap<usize, Vec<usize>>,
    for_all_events: Vec<usize>,
}

impl Plans {
    /// The plans of shared rules have topics of their own.
    pub fn new<'a>(rules: impl Iterator<Item = &'a Rule>, is_shared: bool) -> Self {
        let (mut made, mut by_topic) = (Self::default(), HashMap::new());
        for (rule, search) in rules.filter_map(|rule| Some((rule.number, rule.search.as_ref()?))) {
            let qualifier = if is_shared { &search.shared_qualifier } else { &search.local_qualifier };
            let topic = Topic::new(Kind::Window, &search.subject, qualifier);
            let index = *by_topic.entry(topic.clone()).or_insert_with(|| {
                match search.window {
                    // Across agents, the plan only makes the fact name its rules, which tell the outcome.
                    _ if search.success_group.is_some() && !search.crosses_agents => {}
                    Some(window) => made.by_window.entry(window).or_default().push(made.plans.len()),
                    None => made.for_all_events.push(made.plans.len()),
                }
                made.plans.push(Plan { topic, rule, depth: 0, timeframe_s: 0, is_private: search.is_private });
                made.plans.len() - 1
            });
            let plan = &mut made.plans[index];
            (plan.depth, plan.timeframe_s) =
                (plan.depth.max(search.needed + 1), plan.timeframe_s.max(search.timeframe_s));
            made.by_rule.insert(rule, index);
        }
        made
    }

    pub fn find(&self, rule: &Rule) -> Option<&Plan> {
        Some(&self.plans[*self.by_rule.get(&rule.number)?])
    }

    /// Return the plans that may count a match of `rules[0]`, or of the parents behind it. A plan may occur twice.
    ///
    /// `first_rule` is the event's rule in an earlier layer. No window counts the event a second time.
    pub fn list_fed(&self, ruleset: &Ruleset, rules: &[&Rule], first_rule: Option<&Rule>) -> Vec<&Plan> {
        let [rule, parents @ ..] = rules else { return Vec::new() };
        // Such a rule stands in both layers, and only the first feeds its counts.
        if self.plans.is_empty() || (first_rule.is_some() && !rule.is_starter) {
            return Vec::new();
        }
        let mut feeds = Cow::from(&rule.feeds);
        for parent in parents {
            let further: Vec<usize> = parent.feeds.iter().copied().filter(|window| !feeds.contains(window)).collect();
            feeds.to_mut().extend(further);
        }
        let is_fed =
            |window: &usize| first_rule.is_some_and(|first| first.info.level > 0 && first.feeds.contains(window));
        let by_window =
            feeds.iter().filter(|window| !is_fed(window)).filter_map(|window| self.by_window.get(window)).flatten();
        let sees_event = |index: &&usize| match ruleset.rules[self.plans[**index].rule].is_starter {
            _ if rule.is_intel => false, // an earlier layer has counted the event
            true => rule.is_starter,
            false => {
                first_rule.is_none()
                    && (!rule.is_starter || ruleset.starter.as_ref().is_some_and(|layer| layer.is_base))
            }
        };
        by_window.chain(self.for_all_events.iter().filter(sees_event)).map(|&index| &self.plans[index]).collect()
    }
}
