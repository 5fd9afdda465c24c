//! Makes the Sigma records of the JSON logs of cloud services and other products.
//!
//! ```text
//! {"integration":"aws","aws":{"eventSource":"iam.amazonaws.com","eventName":"CreateUser","resources":[{"type":"a"}]}}
//!     ->  aws/cloudtrail with eventName=CreateUser, resources.type=a, resources={"type":"a"}
//! ```
//!
//! The log is parsed again, because decoders stop at 256 fields and do not look into arrays.
//! Source: the products' log schemas; the wrappers of the stock agent's modules.

use std::collections::HashMap;

use bytes::Bytes;
use indexmap::IndexSet;

use super::json_products::{Completion, PRODUCTS, Product};
use super::record::{Reader, Record, SEPARATOR, WHOLE_TEXT, to_key};
use crate::event::Event;
use crate::json::{self, Json};
use crate::text::{constant, format_number, parse};

/// The levels that become fields. Deeper values stay JSON text.
const MAX_LEVELS: usize = 12;
/// The length of a dotted key. Members with longer ones are skipped.
const MAX_KEY_BYTES: usize = 256;

pub const JSON: Reader = Reader::new(read, || PRODUCTS.iter().flat_map(|product| product.sources).copied().collect());

type Member = (Bytes, Json);

fn read(event: &Event) -> Vec<Record<'static>> {
    if !event.log.starts_with(b"{") {
        return Vec::new();
    }
    // The JSON decoder reports a log that is invalid.
    let Ok(parsed) = json::parse(&event.log) else { return Vec::new() };
    let members = list_unwrapped_members(&parsed.value);
    let Some(product) = PRODUCTS.iter().find(|product| product.marks.iter().all(|mark| has_mark(&members, mark)))
    else {
        return Vec::new();
    };
    let mut record = Record::new(product.sources.to_vec());
    for (key, values) in Lists::collect(product, &members).0 {
        record.set(key, join_distinct(values));
    }
    record.set(WHOLE_TEXT, event.log.clone());
    vec![record]
}

/// Return the members of a log, with those in Azure's `properties` and in the wrapper of an agent's module.
fn list_unwrapped_members(log: &Json) -> Vec<&Member> {
    let module = log.get("integration").and_then(Json::as_text);
    let list_inner = |name: &[u8]| log.get(name).map_or(&[][..], Json::members);
    let own = log.members().iter().filter(|(name, _)| Some(name) != module);
    list_inner(b"properties").iter().chain(own).chain(module.into_iter().flat_map(|name| list_inner(name))).collect()
}

/// The last of equal names counts.
fn has_mark(members: &[&Member], mark: &str) -> bool {
    let (name, values) = mark.split_once('=').unwrap_or((mark, ""));
    match members.iter().rfind(|(own, _)| own.eq_ignore_ascii_case(name.as_bytes())) {
        Some(_) if values.is_empty() => true,
        Some((_, Json::Text(text) | Json::Number(text))) => values.split('|').any(|value| text == value),
        _ => false,
    }
}

fn join_distinct(values: Vec<Bytes>) -> Bytes {
    if let [value] = &values[..] {
        return value.clone();
    }
    bstr::join([SEPARATOR], values.iter().filter(|value| !value.is_empty()).collect::<IndexSet<_>>()).into()
}

/// The values of each field, by its key.
#[derive(Debug, Default)]
struct Lists(HashMap<Vec<u8>, Vec<Bytes>>);

impl Lists {
    fn collect(product: &Product, members: &[&Member]) -> Self {
        let mut lists = Self::default();
        for (name, value) in members {
            lists.add(&to_key(name), value, 1);
        }
        for (sigma_name, own_name) in product.names {
            let values = lists.get(to_key(own_name)).to_vec();
            lists.0.entry(to_key(sigma_name)).or_default().extend(values);
        }
        lists.complete(product.completion, members);
        lists
    }

    fn get(&self, key: impl AsRef<[u8]>) -> &[Bytes] {
        self.0.get(key.as_ref()).map_or(&[], Vec::as_slice)
    }

    fn set(&mut self, key: &str, values: Vec<Bytes>) {
        self.0.insert(key.into(), values);
    }

    /// Add the elements of an array under its key. Add an object as JSON text, and its members under dotted keys.
    fn add(&mut self, key: &[u8], value: &Json, level: usize) {
        match value {
            _ if key.len() > MAX_KEY_BYTES => {}
            Json::Null => {}
            Json::Array(elements) if level < MAX_LEVELS => {
                elements.iter().for_each(|element| self.add(key, element, level + 1));
            }
            _ => {
                self.0.entry(key.to_vec()).or_default().push(format_value(value));
                for (name, inner) in value.members().iter().filter(|_| level < MAX_LEVELS) {
                    self.add(&[key, b".", &to_key(name)].concat(), inner, level + 1);
                }
            }
        }
    }

    fn complete(&mut self, completion: Completion, members: &[&Member]) {
        match completion {
            Completion::None => {}
            Completion::CommandLine => self.set("commandline", vec![self.get("commandline").join(&b' ').into()]),
            Completion::DnsClient => {
                // Rules mean the client, but a response names the server first.
                if self.get("dns.type") == ["response"]
                    || (self.get("srcport") == ["53"] && self.get("destport") != ["53"])
                {
                    self.set("srcip", self.get("destip").to_vec());
                }
            }
            Completion::WorkspaceReport => {
                let to_service = |name: &Bytes| Bytes::from([name, &b".googleapis.com"[..]].concat());
                let services: Vec<Bytes> = self.get("id.applicationname").iter().map(to_service).collect();
                self.set("eventservice", services.clone());
                self.set("protopayload.servicename", services);
                self.add_parameters("events.parameters");
            }
            Completion::WorkspaceLog => self.add_parameters("protopayload.metadata.event.parameter"),
            Completion::SignIn => {
                // Rules use the word of Azure's portal, and the text of Log Analytics for an empty array.
                let status = if self.get("resulttype").contains(&constant("0")) { "Success" } else { "Failure" };
                self.0.entry("status".into()).or_default().push(constant(status));
                if members.contains(&&(constant("networkLocationDetails"), Json::Array(Vec::new()))) {
                    self.set("networklocationdetails", vec![constant("[]")]);
                }
            }
        }
    }

    /// Add a field for each parameter below `key`: `{"name":"NEW_VALUE","value":"false"}` gives `new_value`.
    fn add_parameters(&mut self, key: &str) {
        let mut parameters = Self::default();
        for parameter in self.get(key).iter().filter_map(|text| Some(json::parse(text).ok()?.value)) {
            let Some(key) = parameter.get("name").and_then(Json::as_text).map(to_key) else { continue };
            let values =
                ["value", "multiValue", "multiStrValue", "boolValue", "intValue"].map(|name| parameter.get(name));
            values.into_iter().flatten().for_each(|value| parameters.add(&key, value, 1));
        }
        for (key, values) in parameters.0 {
            self.0.entry(key).or_insert(values);
        }
    }
}

fn format_value(value: &Json) -> Bytes {
    match value {
        Json::Text(text) => text.clone(),
        Json::Number(digits) => {
            parse_whole_number(digits).map_or_else(|| json::format_field_number(digits), format_number)
        }
        _ => {
            let mut out = Vec::new();
            write_json(&mut out, value);
            out.into()
        }
    }
}

/// Return a whole number of up to 64 bits. Ids are that long, so they must not be rounded.
fn parse_whole_number(digits: &[u8]) -> Option<i128> {
    parse(digits).filter(|number| (i64::MIN.into()..=u64::MAX.into()).contains(number))
}

/// Append a value without white space. Unlike `Json::format_compact`, this keeps all digits of numbers.
fn write_json(out: &mut Vec<u8>, value: &Json) {
    match value {
        Json::Number(digits) => match parse_whole_number(digits) {
            Some(number) => out.extend(number.to_string().bytes()),
            None => out.extend(format!("{:?}", json::to_float(digits)).bytes()),
        },
        Json::Text(text) => json::write_string(out, text),
        Json::Array(elements) => {
            out.push(b'[');
            for (index, element) in elements.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                write_json(out, element);
            }
            out.push(b']');
        }
        Json::Object(members) => {
            out.push(b'{');
            for (index, (name, inner)) in members.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                json::write_string(out, name);
                out.push(b':');
                write_json(out, inner);
            }
            out.push(b'}');
        }
        Json::Null | Json::Bool(_) => out.extend(value.format_compact()),
    }
}
