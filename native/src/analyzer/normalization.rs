//! Normalizes each event once, and lets the rules of the starter layer judge its normalized fields.
//!
//! The fields come from the starter's decoding with the aliases of its rules, so the stock set does not change them.
//! Usually the starter layer's own search gives that form. A search aside gives it if that layer does not run, or if
//! rules need the fields first. Invariant: no rule that remembers events has a part in the result.
//! Source: docs/normalization.md; docs/decisions/079-normalization.md.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;

use super::Evaluation;
use super::gate::Wait;
use super::layers::has_same_decoder;
use super::walk::{Role, Walk};
use crate::decoders::Decoded;
use crate::ecs::products::Meaning;
use crate::ecs::{Ecs, Key};
use crate::event::{Arrival, Counted, Event, LOCAL_AGENT, SYSLOG, Static};
use crate::intel::values::parse_address;
use crate::intel::{self, Enrichment};
use crate::rules::{Rule, StarterLayer};
use crate::text::constant;
use crate::verdict::Verdict;

/// The fields that may hold indicators, with their names in the table of such fields.
const INTEL_NAMES: [(Key, &str); 6] = [
    (Key::SourceIp, "source.ip"),
    (Key::DestinationIp, "destination.ip"),
    (Key::DestinationDomain, "destination.domain"),
    (Key::Url, "url.original"),
    (Key::DnsName, "dns.question.name"),
    (Key::Hashes, "related.hash"),
];

impl<'r> Evaluation<'r, '_> {
    /// Return the normalized fields, after the first layer and the starter layer have judged the event.
    pub(super) fn normalize(&mut self, first: &Decoded) -> Arc<Ecs> {
        match (&first.event.ecs, &self.progress.starter_form, self.progress.starter_meaning) {
            (Some(ecs), ..) => ecs.clone(),
            (_, Some(form), Some(meaning)) => self.combine_forms(first, form, meaning, self.progress.first_meaning),
            _ => self.normalize_aside(first),
        }
    }

    /// Return the normalized fields without a change of the memory, and without a trace.
    pub(super) fn normalize_aside(&mut self, decoded: &Decoded) -> Arc<Ecs> {
        let (ruleset, trace, mut first) = (self.ruleset, self.trace.take(), decoded.clone());
        let first_meaning = self.search_aside(&mut first.event, &ruleset.roots);
        let (mut form, mut meaning) = (first.event.clone(), Meaning::default());
        if let Some(layer) = &ruleset.starter {
            form = self.decode_for_starter(layer, &first).map_or(form, |own| own.event);
            meaning = self.search_aside(&mut form, &layer.roots);
        }
        self.trace = trace;
        self.combine_forms(&first, &form, meaning, first_meaning)
    }

    /// Return the normalized fields of an event that a node has reported to the master.
    pub(super) fn normalize_fact(&mut self, event: &Arc<Event>) -> Arc<Ecs> {
        let location = match event.agent_id == LOCAL_AGENT {
            true => event.location.clone(),
            false => [b"[", &event.agent_id[..], b"] ", &event.location].concat().into(),
        };
        let Event { queue, at, age_s, .. } = **event;
        let arrival = Arrival { queue, location, message: event.full_log.clone(), at, id: constant(""), age_s };
        let mut event = event.clone();
        self.options.roster.describe_sender(Arc::make_mut(&mut event));
        self.normalize_aside(&Decoded { arrival, event, decoder: None, is_cut_short: false })
    }

    fn search_aside(&mut self, event: &mut Arc<Event>, roots: &[usize]) -> Meaning {
        let mut walk = Walk::new(self, event, Role::Aside, None);
        _ = self.find_below_roots(&mut walk, roots); // Such a search never waits.
        walk.meaning
    }

    /// The site's own decoder or mapping comes before the starter's `form`, and that before any other decoder.
    fn combine_forms(&self, first: &Decoded, form: &Event, meaning: Meaning, first_meaning: Meaning) -> Arc<Ecs> {
        let products = &self.ruleset.products;
        let meaning = meaning.or(first_meaning);
        let has_site_decoder = first.decoder.as_ref().is_some_and(|decoder| decoder.is_site_decoder);
        Arc::new(if has_same_decoder(&first.event, form) {
            products.normalize(form, None, meaning)
        } else if !products.is_mapped_by_site(form) && (has_site_decoder || products.is_mapped_by_site(&first.event)) {
            products.normalize(&first.event, Some(form), meaning)
        } else {
            products.normalize(form, Some(&first.event), meaning)
        })
    }

    /// Return the verdict of the rules for logins, if a site's mapping calls the event a login and no starter rule does.
    pub(super) fn judge_mapped_login(
        &mut self,
        layer: &StarterLayer,
        first: &Decoded,
        own: Option<&Decoded>,
        first_rule: Option<&'r Rule>,
    ) -> Result<Option<Verdict>, Wait> {
        let products = &self.ruleset.products;
        let Some(form) = own.into_iter().chain([first]).find(|form| products.is_mapped_by_site(&form.event)) else {
            return Ok(None);
        };
        let ecs = Arc::new(products.normalize(&form.event, None, Meaning::default()));
        if !ecs.is_login() || self.has_login_rules(layer, own.unwrap_or(first)) {
            return Ok(None);
        }
        let mut login = Decoded { event: prepare_for_rules(&form.event, &ecs), ..form.clone() };
        self.enrich(&mut login.event, Some(&form.event));
        let verdict = self.judge_tree(&layer.login_roots, &mut login, first_rule)?;
        self.note_starter_form(&login.event);
        Ok(verdict)
    }

    /// The rules of a product know more than its mapping, such as a right password that has expired.
    fn has_login_rules(&mut self, layer: &StarterLayer, form: &Decoded) -> bool {
        if form.decoder.as_ref().is_some_and(|decoder| !decoder.is_starter) {
            return false;
        }
        let trace = self.trace.take();
        let meaning = self.search_aside(&mut form.event.clone(), &layer.roots);
        self.trace = trace;
        meaning.is_counted_login || form.decoder.is_none()
    }

    /// Add the verdict of the site's top rules that test normalized fields.
    pub(super) fn apply_ecs_rules(&mut self, first: &mut Verdict, decoded: &Decoded) -> Result<(), Wait> {
        let ruleset = self.ruleset;
        let layer = ruleset.starter.as_ref().filter(|layer| !layer.ecs_roots.is_empty());
        let (Some(layer), Some(ecs)) = (layer, &first.ecs) else { return Ok(()) };
        let event = prepare_for_rules(self.progress.starter_form.as_ref().unwrap_or(&first.event), ecs);
        let first_rule = first.rule.as_ref().and_then(|info| ruleset.find_rule(info));
        let trace = self.trace.take();
        let verdict = self.judge_tree(&layer.ecs_roots, &mut Decoded { event, ..decoded.clone() }, first_rule);
        self.trace = trace;
        verdict?.map_or(Ok(()), |verdict| self.add_starter_verdict(first, verdict))
    }

    /// Make the hits and the places agree with the normalized fields.
    ///
    /// A site's mapping names fields that nothing has looked up yet, and a decoder may have confused the two ends.
    pub(super) fn enrich_normalized(&mut self, first: &Verdict, ecs: &Ecs) {
        let Some(knowledge) = &self.knowledge else { return };
        let enriched = self.get_enriched(first);
        if enriched.enrichment.is_empty() && !ecs.has_site_product {
            return;
        }
        let [source, destination] = [Key::SourceIp, Key::DestinationIp].map(|key| parse_address(ecs.get(key)?));
        let is_destination = |address: Option<IpAddr>| address.is_some() && address == destination && address != source;
        let Enrichment { hits, source: peer, .. } = &enriched.enrichment;
        let is_confused = is_destination(peer.as_ref().map(|peer| peer.address))
            || hits.iter().any(|hit| hit.role == intel::Role::Source && is_destination(parse_address(&hit.observed)));
        if !(is_confused || ecs.has_site_product) {
            return;
        }
        let mut event = enriched.clone();
        let changed = Arc::make_mut(&mut event);
        (changed.enrichment.source, changed.enrichment.destination) = (None, None);
        for (key, name) in INTEL_NAMES {
            if let Some(value) = ecs.get(key) {
                self.ruleset.intel_fields.enrich_field(changed, &constant(name).into(), value, knowledge);
            }
        }
        self.progress.starter_form = Some(event);
    }
}

/// Return a copy for the rules of all products. Their counts and responses read the usual names.
fn prepare_for_rules(event: &Event, ecs: &Arc<Ecs>) -> Arc<Event> {
    let mut event = Event { category: SYSLOG, ecs: Some(ecs.clone()), counted: Counted::default(), ..event.clone() };
    for (field, value) in [(Static::Srcip, ecs.get(Key::SourceIp)), (Static::Dstuser, ecs.get(Key::User))] {
        match value {
            Some(value) => event.set_static(field, value.clone()),
            // It may be a proxy's address, or a word that all clients share. No count or block may use it.
            None => {
                if let Some(place) = event.statics.iter().position(|(own, _)| *own == field) {
                    let (_, raw) = event.statics.remove(place);
                    event.add(Bytes::from(format!("unused_{}", field.name())), raw);
                }
            }
        }
    }
    event.into()
}
