//! The mappings of products, and the normalization of an event by them.
//!
//! `garrison.analysis.decoders.products` reads them from the ruleset. Source: docs/normalization.md.

use std::borrow::Cow;
use std::collections::HashMap;

use bstr::ByteSlice;
use bytes::Bytes;
use serde::Deserialize;

use super::time::{self, OwnTime};
use super::{Ecs, Key};
use crate::event::{Event, LOCAL_AGENT, Name, Static, queue};
use crate::rules::fields::Field;

/// The fields that a second decoding may add, each with the field that must not have that value already.
const ADDED_FIELDS: [(Key, Key); 6] = [
    (Key::SourceIp, Key::DestinationIp),
    (Key::DestinationIp, Key::SourceIp),
    (Key::SourceUser, Key::User),
    (Key::User, Key::SourceUser),
    (Key::FilePath, Key::FilePath),
    (Key::Hashes, Key::Hashes),
];

/// The category and the outcome that the groups of some rules name, as places in the lists of `Products`.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
pub struct Meaning {
    category: Option<u8>,
    outcome: Option<u8>,
    /// True if the counts of logins get the events of these rules.
    pub is_counted_login: bool,
}

impl Meaning {
    /// Return this meaning, unless it is empty.
    pub fn or(self, other: Self) -> Self {
        if self.category.is_none() && self.outcome.is_none() { other } else { self }
    }

    /// Return the meaning of a way through the rules that has one more `parent`.
    pub fn below(self, parent: Self) -> Self {
        Self {
            category: self.category.into_iter().chain(parent.category).min(),
            outcome: self.outcome.or(parent.outcome),
            is_counted_login: self.is_counted_login || parent.is_counted_login,
        }
    }
}

#[derive(Debug, Deserialize)]
struct FieldTest {
    fields: Vec<Field>,
    values: Vec<Bytes>,
}

fn passes_all(tests: &[FieldTest], event: &Event) -> bool {
    tests.iter().all(|FieldTest { fields, values }| {
        let mut own = fields.iter().filter_map(|field| field.read(event));
        own.any(|own| values.is_empty() || values.iter().any(|value| value.eq_ignore_ascii_case(&own)))
    })
}

#[derive(Debug, Deserialize)]
struct FieldMapping {
    target: Key,
    tests: Vec<FieldTest>,
    sources: Vec<Field>,
    constant: Option<Bytes>,
}

#[derive(Debug, Deserialize)]
pub struct Product {
    name: Bytes,
    mappings: Vec<FieldMapping>,
    utc_offset_s: Option<i64>,
    is_site_product: bool,
}

impl FieldMapping {
    fn list_values<'a>(&'a self, event: &'a Event) -> impl Iterator<Item = Cow<'a, Bytes>> {
        self.sources.iter().filter_map(|field| field.read(event)).chain(self.constant.iter().map(Cow::Borrowed))
    }
}

impl Product {
    fn find_time(&self, event: &Event) -> Option<OwnTime> {
        let mappings = self.mappings.iter().filter(|own| own.target == Key::Start && passes_all(&own.tests, event));
        mappings
            .flat_map(|own| own.list_values(event))
            .find_map(|text| time::parse_value(&text, event.read_at() as i64))
    }

    fn apply(&self, event: &Event, ecs: &mut Ecs) {
        for mapping @ FieldMapping { target, tests, .. } in self.mappings.iter().filter(|own| own.target != Key::Start)
        {
            if (ecs.get(*target).is_none() || *target == Key::Hashes) && passes_all(tests, event) {
                mapping.list_values(event).for_each(|value| ecs.offer(*target, &value));
            }
        }
        ecs.offer(Key::Dataset, &self.name);
        ecs.has_site_product = self.is_site_product;
    }
}

/// The decoded fields that need no mapping, in the order of their precedence.
#[derive(Debug, Deserialize)]
#[serde(from = "Vec<(Name, Key)>")]
struct UsualNames {
    statics: [Option<Key>; Static::ALL.len()],
    dynamic: Vec<(Name, Key)>,
}

impl From<Vec<(Name, Key)>> for UsualNames {
    fn from(mut names: Vec<(Name, Key)>) -> Self {
        let statics =
            Static::ALL.map(|(_, text)| names.iter().find(|(name, _)| name.text == text).map(|(_, key)| *key));
        names.retain(|(name, _)| Static::from_name(&name.text).is_none());
        Self { statics, dynamic: names }
    }
}

impl UsualNames {
    fn apply(&self, event: &Event, ecs: &mut Ecs) {
        for (field, value) in &event.statics {
            self.statics[*field as usize].into_iter().for_each(|key| ecs.offer(key, value));
        }
        if event.dynamic.is_empty() {
            return;
        }
        // One flag for each byte of a hash spares most names the search among the event's fields.
        let to_slot = |name: &Name| (name.hash.wrapping_mul(0x9E37_79B1) >> 24) as usize;
        let mut is_used = [false; 256];
        event.dynamic.iter().for_each(|(name, _)| is_used[to_slot(name)] = true);
        for (name, key) in self.dynamic.iter().filter(|(name, _)| is_used[to_slot(name)]) {
            if let Some(value) = event.get(name) {
                match event.make_plain(name, value) {
                    Cow::Borrowed(_) => ecs.offer(*key, value),
                    Cow::Owned(plain) => ecs.offer(*key, &plain.into()),
                }
            }
        }
    }
}

#[derive(Debug, Deserialize)]
pub struct Products {
    /// Those of the site come first.
    products: Vec<Product>,
    /// For each decoder: the places of its products, in rising order, each with the tests that select it.
    selectors: HashMap<Bytes, Vec<(usize, Vec<FieldTest>)>>,
    usual_names: UsualNames,
    usual_time_members: Vec<Bytes>,
    categories: Vec<Bytes>,
    outcomes: Vec<Bytes>,
    is_strict: bool,
}

impl Products {
    fn find(&self, event: &Event) -> Option<&Product> {
        let decoder = event.decoder.as_ref()?;
        let names = [&decoder.name].into_iter().chain(decoder.parent.iter().filter(|parent| **parent != decoder.name));
        let mut selectors = names.filter_map(|name| self.selectors.get(name)).flatten();
        selectors.find(|(_, tests)| passes_all(tests, event)).map(|(place, _)| &self.products[*place])
    }

    /// Return the event's own time, unless `read_header` can tell it later from the log alone.
    pub fn find_time(&self, event: &Event) -> Option<OwnTime> {
        self.find_product_time(event, self.find(event))
    }

    /// The product's zone comes first for its fields, and the sender's zone for the header.
    fn find_product_time(&self, event: &Event, product: Option<&Product>) -> Option<OwnTime> {
        let offset_s = product.and_then(|own| own.utc_offset_s);
        let find_usual = || time::find_in_json(&event.full_log, &self.usual_time_members, event.read_at() as i64);
        let time = match product.and_then(|own| own.find_time(event)).or_else(find_usual) {
            Some(time) => time.with_offset(offset_s).with_sender_zone(event),
            None if offset_s.is_none() && event.zone.is_none() => return None,
            None => time::find_in_log(event)?.with_sender_zone(event).with_offset(offset_s),
        };
        Some(time).filter(OwnTime::is_in_range)
    }

    fn has_site_products(&self) -> bool {
        self.products.first().is_some_and(|product| product.is_site_product)
    }

    /// Return True if the site has a mapping for this decoding of an event.
    pub fn is_mapped_by_site(&self, event: &Event) -> bool {
        self.has_site_products() && self.find(event).is_some_and(|product| product.is_site_product)
    }

    /// Return the normalized fields of an event. Its `other` decoding only adds some that it lacks.
    pub fn normalize(&self, event: &Event, other: Option<&Event>, meaning: Meaning) -> Ecs {
        let (mut ecs, product) = (Ecs { is_hidden: self.is_strict, ..Ecs::default() }, self.find(event));
        product.into_iter().for_each(|product| product.apply(event, &mut ecs));
        event.replaced_user.iter().for_each(|user| ecs.offer(Key::User, user));
        // A site may map the client because `srcip` is a proxy, so nothing stands in for that address.
        let lacks_source = ecs.has_site_product
            && ecs.get(Key::SourceIp).is_none()
            && product
                .iter()
                .flat_map(|own| &own.mappings)
                .any(|own| own.target == Key::SourceIp && passes_all(&own.tests, event));
        self.usual_names.apply(event, &mut ecs);
        other.into_iter().for_each(|other| self.add_missing(other, &mut ecs));
        if lacks_source {
            ecs.remove(Key::SourceIp);
        }
        for (key, names, place) in
            [(Key::Category, &self.categories, meaning.category), (Key::Outcome, &self.outcomes, meaning.outcome)]
        {
            place.into_iter().for_each(|place| ecs.offer(key, &names[usize::from(place)]));
        }
        // Some decoders take the name in a login for the acting user.
        if let Some(user) = ecs.get(Key::SourceUser).filter(|_| ecs.is_login()).cloned() {
            ecs.offer(Key::User, &user);
        }
        add_header(event, &mut ecs);
        let own_time = self.find_product_time(event, product).or_else(|| time::find_in_log(event));
        ecs.start_ms = own_time.and_then(|time| time.to_unix_ms(event.read_at() as i64));
        ecs
    }

    fn add_missing(&self, other: &Event, ecs: &mut Ecs) {
        let mut added = Ecs::default();
        self.usual_names.apply(other, &mut added);
        for (key, opposite) in ADDED_FIELDS {
            if let Some(value) = added.get(key).filter(|&value| ecs.get(opposite) != Some(value)) {
                ecs.offer(key, value);
            }
        }
    }
}

/// Add the product, the host and the names of processes, as far as no mapping has named them.
fn add_header(event: &Event, ecs: &mut Ecs) {
    if let Some(decoder) = &event.decoder {
        ecs.offer(Key::Dataset, decoder.parent.as_ref().unwrap_or(&decoder.name));
    }
    event.header_host.iter().for_each(|host| ecs.offer(Key::HostName, host));
    // A record that a node has fetched, as from a cloud, has no host.
    if event.agent_id != LOCAL_AGENT {
        ecs.offer(Key::HostName, &event.hostname);
    } else if event.queue == queue::NETWORK {
        ecs.offer(Key::HostName, &event.location);
    }
    event.program_name.iter().for_each(|program| ecs.offer(Key::ProcessName, program));
    for (name, executable) in [(Key::ProcessName, Key::Executable), (Key::ParentName, Key::ParentExecutable)] {
        if let Some(path) = ecs.get(executable) {
            let last_part = path.slice(path.rfind_byteset(br"/\").map_or(0, |slash| slash + 1)..);
            ecs.offer(name, &last_part);
        }
    }
}
