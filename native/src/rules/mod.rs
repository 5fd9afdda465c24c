//! A compiled ruleset. It never changes, so threads share it.
//!
//! `garrison.analysis.tables` writes it as MessagePack, and `garrison.analysis.program` explains its members.

pub mod conditions;
pub mod counts;
pub mod fields;
mod lists;

use std::collections::HashMap;
use std::sync::Arc;

use bstr::ByteSlice;
use bytes::Bytes;
use serde::Deserialize;

use crate::decoders::tree::{Decoder, Forest};
use crate::intel::table::FieldTable;
use crate::memory::throttles::Throttle;
use crate::patterns::literal::Screen;
use crate::sigma::SigmaRules;
use crate::verdict::RuleInfo;
use conditions::{Check, FieldScreen};
use counts::Search;
use fields::{Alias, Field};
use lists::{List, Lookup};

pub const LOGIN_GROUP: &str = "authentication_success";
const FAILURE_GROUP: &str = "authentication_failed";

#[derive(Debug, Deserialize)]
pub struct Rule {
    /// The position in the ruleset.
    pub number: usize,
    pub info: Arc<RuleInfo>,
    /// That of the rule's XML.
    pub checksum: i64,
    pub category: Bytes,
    /// The number of the decoder's name in `Ruleset::decoder_numbers`.
    pub decoded_as: Option<u32>,
    pub checks: Vec<Check>,
    pub aliases: Vec<Alias>,
    pub keeps_difference: bool,
    pub asks_first_seen: bool,
    /// The fields of `<if_fts fields="…">`. Without any, those of the decoder count.
    pub first_seen_fields: Vec<Field>,
    pub lookups: Vec<Lookup>,
    pub search: Option<Search>,
    pub is_silent: bool,
    pub ignore_s: i64,
    pub throttle: Option<Throttle>,
    pub description_parts: Vec<(Bytes, Option<Field>)>,
    /// The windows that count this rule's matches. A window may occur several times.
    pub feeds: Vec<usize>,
    pub is_starter: bool,
    /// True if only the layer `intel` has the rule.
    pub is_intel: bool,
    pub silences_starter: bool,
    pub former_level: i64,
    pub min_gain: i64,
    pub keeps_responses: bool,
    /// The rule's node, if only the master evaluates the rule.
    pub shared_node: Option<usize>,
    /// True if only audit events reach the rule. No other sender may name it.
    pub is_for_audit: bool,
    /// These two follow from the rule's groups.
    #[serde(skip)]
    pub is_successful_login: bool,
    #[serde(skip)]
    pub is_failed_login: bool,
}

impl Rule {
    /// Return True if a condition depends on earlier events.
    pub fn remembers_events(&self) -> bool {
        self.search.is_some() || self.keeps_difference || self.asks_first_seen
    }

    pub fn crosses_agents(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.crosses_agents)
    }
}

/// The node of one rule, which all its parents share. Children are in the order of evaluation.
#[derive(Debug, Deserialize)]
pub struct Node {
    pub rule: usize,
    pub children: Vec<Child>,
    pub has_many_parents: bool,
    /// The `decoded_as` of each child. They stand together, because they rule out most of a root's children.
    #[serde(skip)]
    pub child_decoders: Vec<Option<u32>>,
}

/// A link to a node, with all that rules most events out. So the walk over hundreds of children reads little memory.
#[derive(Debug, Deserialize)]
#[serde(from = "usize")]
pub struct Child {
    pub node: usize,
    pub screen: Screen,
    pub field_screen: Option<FieldScreen>,
}

impl From<usize> for Child {
    fn from(node: usize) -> Self {
        Self { node, screen: Screen::Open, field_screen: None }
    }
}

/// Source: docs/layers.md.
#[derive(Debug, Deserialize)]
pub struct StarterLayer {
    pub forest: Forest,
    pub decoder_names: Vec<Bytes>,
    pub roots: Vec<usize>,
    /// The roots for an event without a rule in the first layer.
    pub open_roots: Vec<usize>,
    /// True without the stock set. The first layer then has the starter's decoders after the site's.
    pub is_base: bool,
}

#[derive(Debug, Deserialize)]
pub struct Ruleset {
    pub decoders: Vec<Arc<Decoder>>,
    /// Numbers the names that rules have in `<decoded_as>`.
    pub decoder_numbers: HashMap<Bytes, u32>,
    pub rules: Vec<Rule>,
    pub nodes: Vec<Node>,
    pub lists: Vec<List>,
    /// The decoders and the root nodes of the first layer.
    pub forest: Forest,
    pub roots: Vec<usize>,
    pub starter: Option<StarterLayer>,
    pub sigma: SigmaRules,
    /// The nodes at which the searches of the layer `intel` begin.
    pub intel_roots: Vec<usize>,
    pub intel_fields: FieldTable,
    pub reads_more_headers: bool,
    pub joins_windows_names: bool,
    pub log_alert_level: i64,
    #[serde(skip)]
    numbers_by_id: HashMap<u64, Vec<usize>>,
}

impl Ruleset {
    /// Return the ruleset in `tables`. An error is a fault of the compiler.
    pub fn load(tables: &[u8]) -> Result<Self, String> {
        let mut ruleset: Self = rmp_serde::from_slice(tables).map_err(|error| error.to_string())?;
        for rule in &mut ruleset.rules {
            rule.is_successful_login = rule.info.groups.contains_str(LOGIN_GROUP);
            rule.is_failed_login = rule.info.groups.contains_str(FAILURE_GROUP);
            ruleset.numbers_by_id.entry(rule.info.id).or_default().push(rule.number);
        }
        let build_link = |node: &Node| {
            let rule = &ruleset.rules[node.rule];
            let screen = rule.checks.iter().filter_map(Check::build_screen).find(|screen| !screen.is_empty());
            let field_screens = rule.checks.iter().filter_map(Check::build_field_screen);
            (rule.decoded_as, screen.unwrap_or_default(), field_screens.min_by_key(FieldScreen::rank))
        };
        let links: Vec<_> = ruleset.nodes.iter().map(build_link).collect();
        for node in &mut ruleset.nodes {
            node.child_decoders = node.children.iter().map(|child| links[child.node].0).collect();
            for child in &mut node.children {
                (_, child.screen, child.field_screen) = links[child.node].clone();
            }
        }
        for forest in [&mut ruleset.forest].into_iter().chain(ruleset.starter.as_mut().map(|layer| &mut layer.forest)) {
            forest.copy_screens(&ruleset.decoders);
        }
        Ok(ruleset)
    }

    /// Return the rules with this id, in loading order.
    pub fn list_by_id(&self, id: u64) -> impl Iterator<Item = &Rule> {
        self.numbers_by_id.get(&id).into_iter().flatten().map(|&number| &self.rules[number])
    }

    /// Return the rule of a verdict; None if another ruleset gave it.
    pub fn find_rule(&self, info: &Arc<RuleInfo>) -> Option<&Rule> {
        self.list_by_id(info.id).find(|rule| Arc::ptr_eq(&rule.info, info))
    }
}
