//! The values of an event that rules name, and the two ways in which a rule writes with them: aliases and descriptions.

use std::borrow::Cow;

use bytes::Bytes;
use serde::Deserialize;

use crate::decoders::windows_values::{unescape_field, unescape_log};
use crate::event::{Event, Name, Static, queue};
use crate::intel::rule_fields::IntelField;
use crate::patterns::Pattern;
use crate::patterns::fixed::Fixed;
use crate::patterns::literal::Subject;
use crate::patterns::work_limit::WorkLimit;
use crate::roster::AgentField;
use crate::text::Address;

/// A description that reaches this length is shown with its placeholders unfilled, as in Wazuh 4.x.
const MAX_DESCRIPTION_BYTES: usize = 1_024;

static ADDRESS: Fixed = Fixed::anchored(r#"\[?"?(?|(?:::ffff:)?(\d+\.[\d.]++)|([0-9A-Fa-f:]++))(?:$|[\]":%])"#);

/// See `garrison.analysis.rules.conditions.Field`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "(String, Bytes)")]
pub enum Field {
    Log,
    ProgramName,
    Hostname,
    Location,
    /// The first of two static fields that the event has.
    Either(Static, Static),
    Static(Static),
    Dynamic(Name),
    /// A dynamic field or the log, with the plain form of a Windows event's values.
    Plain(Name),
    PlainLog,
    Intel(IntelField),
    Agent(AgentField),
}

impl TryFrom<(String, Bytes)> for Field {
    type Error = String;

    fn try_from((kind, name): (String, Bytes)) -> Result<Self, String> {
        Ok(match (kind.as_str(), &name[..]) {
            ("dynamic", _) => Self::Dynamic(name.into()),
            ("agent", _) => Self::Agent(AgentField::from_name(&name).ok_or("unknown field of agents")?),
            ("plain", _) => Self::Plain(name.into()),
            ("builtin", b"log") => Self::Log,
            ("builtin", b"plain_log") => Self::PlainLog,
            ("builtin", b"program_name") => Self::ProgramName,
            ("builtin", b"hostname") => Self::Hostname,
            ("builtin", b"location") => Self::Location,
            ("builtin", b"user") => Self::Either(Static::Dstuser, Static::Srcuser),
            ("builtin", b"list_user") => Self::Either(Static::Srcuser, Static::Dstuser),
            ("builtin", _) => Static::from_name(&name)
                .map(Self::Static)
                .or_else(|| IntelField::from_name(&name).map(Self::Intel))
                .ok_or_else(|| format!("unknown field {name:?}"))?,
            _ => return Err(format!("unknown kind of field {kind}")),
        })
    }
}

impl Field {
    /// Return the event's value; None if it lacks the field.
    pub fn read<'a>(&self, event: &'a Event) -> Option<Cow<'a, Bytes>> {
        let is_escaped = event.queue == queue::WINDOWS;
        let value = match self {
            Self::Plain(name) if is_escaped => return Some(Cow::Owned(unescape_field(&name.text, event.get(name)?))),
            Self::PlainLog if is_escaped => return Some(Cow::Owned(unescape_log(&event.log))),
            Self::Log | Self::PlainLog => &event.log,
            Self::ProgramName => event.program_name.as_ref()?,
            Self::Hostname => &event.hostname,
            Self::Location => &event.location,
            Self::Either(first, second) => event.get_static(*first).or_else(|| event.get_static(*second))?,
            Self::Static(field) => event.get_static(*field)?,
            Self::Dynamic(name) | Self::Plain(name) => event.get(name)?,
            Self::Intel(field) => return field.read(event).map(Cow::Owned),
            Self::Agent(field) => match field.list_values(event.profile.as_deref()) {
                [] => return None,
                [value] => value,
                values => return Some(Cow::Owned(bstr::join(",", values).into())),
            },
        };
        Some(Cow::Borrowed(value))
    }
}

/// The rule option `<alias name="srcip">src_ip, id.orig_h</alias>`, which gives a product's field the common name too.
///
/// Source: docs/decisions/031-rules-for-current-software.md.
#[derive(Debug, Deserialize)]
pub struct Alias {
    pub name: Name,
    sources: Vec<Field>,
    /// Selects a part of a source: the first of its groups that is not empty.
    pattern: Option<Pattern>,
    decodes_url: bool,
    lowers_case: bool,
}

impl Alias {
    /// Return the first source with a value; None if there is none, or if the named field has a value already.
    pub fn find_value(&self, event: &Event, limit: &mut WorkLimit) -> Option<Bytes> {
        let field = Static::from_name(&self.name.text);
        if field
            .map_or_else(|| event.get(&self.name), |field| event.get_static(field))
            .is_some_and(|value| !value.is_empty())
        {
            return None;
        }
        let values = self.sources.iter().filter_map(|source| source.read(event).map(Cow::into_owned));
        let values = values.filter_map(|value| self.select_part(value, limit));
        let values = values.map(|value| if self.decodes_url { decode_url(decode_url(value)) } else { value });
        let values = values.map(|value| if self.lowers_case { value.to_ascii_lowercase().into() } else { value });
        let takes_address = matches!(field, Some(Static::Srcip | Static::Dstip));
        let mut values = values.filter_map(|value| if takes_address { extract_address(&value) } else { Some(value) });
        values.find(|value| !matches!(&value[..], b"" | b"-" | b"null" | b"N/A"))
    }

    fn select_part(&self, value: Bytes, limit: &mut WorkLimit) -> Option<Bytes> {
        let Some(pattern) = &self.pattern else { return Some(value) };
        let groups = pattern.search(Subject::new(&value), true, limit)?.captures;
        groups.into_iter().find(|group| !group.is_empty()).map(|group| value.slice(group))
    }

    pub fn fill(&self, event: &mut Event, value: Bytes) {
        match Static::from_name(&self.name.text) {
            Some(field) => event.set_static(field, value),
            None => event.add(self.name.clone(), value),
        }
    }
}

/// Return the text with one layer of a URL's escapes resolved: `+`, `%41`, `%u0041`, and the `\x41` of access logs.
fn decode_url(text: Bytes) -> Bytes {
    if memchr::memchr3(b'%', b'+', b'\\', &text).is_none() {
        return text;
    }
    let read_byte =
        |high: u8, low: u8| Some((char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?) as u8);
    let (mut plain, mut rest) = (Vec::with_capacity(text.len()), &text[..]);
    while let Some((&first, next)) = rest.split_first() {
        let escape = match *rest {
            [b'%', b'u' | b'U', b'0', b'0', high, low, ..] => read_byte(high, low).zip(rest.get(6..)),
            [b'%', high, low, ..] => read_byte(high, low).zip(rest.get(3..)),
            [b'\\', b'x', high, low, ..] => read_byte(high, low).zip(rest.get(4..)),
            [b'+', ..] => Some((b' ', next)),
            _ => None,
        };
        let (byte, after) = escape.unwrap_or((first, next));
        plain.push(byte);
        rest = after;
    }
    plain.into()
}

/// Return the address in forms such as `192.0.2.1:443`, `[::1]:443`, `::ffff:192.0.2.1` or `["192.0.2.1", ...]`.
fn extract_address(text: &Bytes) -> Option<Bytes> {
    ADDRESS.find(text)?.share(1, text).filter(|address| Address::parse(address).is_some())
}

/// Return a description with the event's values. Each of the `parts` is a text, and the field that follows it.
pub fn fill_description(template: &Bytes, parts: &[(Bytes, Option<Field>)], event: &Event) -> Bytes {
    if parts.len() <= 1 {
        return template.clone();
    }
    let mut filled = Vec::with_capacity(128);
    for (text, field) in parts {
        filled.extend_from_slice(text);
        if let Some(value) = field.as_ref().and_then(|field| field.read(event)) {
            filled.extend_from_slice(&value);
        }
        if filled.len() >= MAX_DESCRIPTION_BYTES {
            return template.clone();
        }
    }
    filled.into()
}
