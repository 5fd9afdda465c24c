//! Reads the JSON line of an alert as a row.
//!
//! A member of another type than its column becomes its JSON text, or NULL. Only the column `record` keeps escaped
//! Windows values. `garrison.alerts.plain_alert` describes how an alert tells the form of those values.

use std::borrow::Cow;
use std::sync::LazyLock;

use bstr::ByteSlice;
use bytes::Bytes;
use regex::bytes::Regex;

use super::members::{Members, list_elements, to_text};
use super::{Column, ColumnType, MAX_MS, Value, find_column};
use crate::decoders::windows_values::{replace_quoted_values, unescape_value};
use crate::event::{LOCAL_AGENT, MAX_DYNAMIC_FIELDS};
use crate::iso_time::IsoTime;
use crate::json::{self, Json};
use crate::system::find_utc_offset_s;
use crate::text::{self, detach};

const WINDOWS: &str = "data.win";
/// A longer description keeps its escapes, because the search for quoted values is not linear.
const MAX_PLAIN_DESCRIPTION_BYTES: usize = 4_096;

static TYPICAL_ESCAPE: LazyLock<Regex> = LazyLock::new(|| compile(r#"[\pL\pN_:]\\\\|\\\\\\\\|\\"|\\r\\n"#));
static WELL_ESCAPED: LazyLock<Regex> =
    LazyLock::new(|| compile(r#"(?-u)^(?:[^\\"\x00-\x1f]|\\[\\"bfnrt]|\\u00[01][0-9a-f])*$"#));

fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// A member that can give a column its value.
#[derive(Debug)]
struct Source {
    member: usize,
    is_windows: bool,
}

#[derive(Debug)]
pub(super) struct AlertReader {
    members: Members,
    columns: Vec<(ColumnType, Vec<Source>)>,
    windows_member: usize,
    mark_member: usize,
    manager_member: usize,
    agent_column: usize,
    description_column: usize,
}

impl AlertReader {
    pub fn new(columns: &[Column]) -> Self {
        let mut members = Members::new();
        let mut to_source = |path: &String| Source { member: members.add(path), is_windows: path.starts_with(WINDOWS) };
        Self {
            columns: columns.iter().map(|own| (own.kind, own.members.iter().map(&mut to_source).collect())).collect(),
            windows_member: members.add(WINDOWS),
            mark_member: members.add("has_escapes"),
            manager_member: members.add("manager"),
            agent_column: find_column(columns, "agent.id"),
            description_column: find_column(columns, "rule.description"),
            members,
        }
    }

    /// Return the row of a line in valid UTF-8; None if the line is not JSON, or has no valid time.
    pub fn read<'a>(&self, record: &'a [u8]) -> Option<Vec<Value<'a>>> {
        let found = self.members.locate(record)?;
        let escaped = self.find_escaped_object(&found);
        let read_text = |source: &Source| {
            let json = found[source.member]?;
            let is_escaped = source.is_windows && escaped.is_some() && json.starts_with(b"\"");
            to_text(json).map(|text| if is_escaped { Vec::from(unescape_value(&text)).into() } else { text })
        };
        let mut row = Vec::with_capacity(self.columns.len());
        for (kind, sources) in &self.columns {
            let mut texts = sources.iter().filter_map(read_text);
            let value = match kind {
                ColumnType::Time => Some(Value::Number(to_time_us(&texts.next()?)?)),
                ColumnType::Int64 => Some(Value::Number(texts.next().and_then(|id| to_sequence(&id)).unwrap_or(0))),
                ColumnType::Int32 => texts.next().and_then(|number| to_integer(&number)).map(Value::Number),
                ColumnType::Text => texts.next().map(Value::Text),
                ColumnType::LongText => Some(Value::Text(record.into())),
                ColumnType::Texts => sources.iter().find_map(|source| to_texts(found[source.member]?)),
                ColumnType::Hashes => Some(Value::from_hashes(&bstr::join(" ", texts.filter(|text| !text.is_empty())))),
            };
            row.push(value.unwrap_or(Value::Null));
        }
        if let agent @ Value::Null = &mut row[self.agent_column] {
            *agent = Value::Text(LOCAL_AGENT.to_vec().into());
        }
        if let (Some(object), Value::Text(description)) = (escaped, &mut row[self.description_column]) {
            make_description_plain(description, object);
        }
        Some(row)
    }

    /// Return the JSON text of the alert's Windows values, if they have the escaped form.
    fn find_escaped_object<'a>(&self, found: &[Option<&'a [u8]>]) -> Option<&'a [u8]> {
        found[self.windows_member].filter(|object| match found[self.mark_member] {
            Some(mark) => mark == b"true",
            None => found[self.manager_member].is_some() && looks_escaped(object),
        })
    }
}

fn to_time_us(text: &[u8]) -> Option<i64> {
    parse_time_us(text).filter(|time_us| *time_us >= 0 && time_us / 1_000 <= MAX_MS)
}

/// Return the second half of an alert's id.
fn to_sequence(id: &[u8]) -> Option<i64> {
    text::parse(id.split_str(".").nth(1)?).filter(|sequence| *sequence >= 0)
}

/// Return a whole number that fits into 32 bits, also from `"5"` or `5.0`.
fn to_integer(number: &[u8]) -> Option<i64> {
    text::parse::<f64>(number).filter(|&value| f64::from(value as i32) == value).map(|value| value as i64)
}

/// A time without an offset is local.
fn parse_time_us(text: &[u8]) -> Option<i64> {
    let time = IsoTime::parse(std::str::from_utf8(text).ok()?)?;
    Some(time.to_unix_us(|shown_s| find_utc_offset_s(shown_s - find_utc_offset_s(shown_s))))
}

fn to_texts(json: &[u8]) -> Option<Value<'_>> {
    Some(Value::Texts(list_elements(json)?.into_iter().filter_map(to_text).collect()))
}

fn looks_escaped(object: &[u8]) -> bool {
    let values = if object.contains_str(r"\\") { list_windows_values(object) } else { Vec::new() };
    values.iter().any(|value| TYPICAL_ESCAPE.is_match(value)) && values.iter().all(|value| WELL_ESCAPED.is_match(value))
}

/// Give the Windows values that a description quotes their plain form. No real event has more than MAX_DYNAMIC_FIELDS.
fn make_description_plain(description: &mut Cow<[u8]>, object: &[u8]) {
    if description.len() <= MAX_PLAIN_DESCRIPTION_BYTES && memchr::memchr2(b'\\', b'&', description).is_some() {
        let values = list_windows_values(object);
        let escaped = values.iter().take(MAX_DYNAMIC_FIELDS).filter(|own| memchr::memchr2(b'\\', b'&', own).is_some());
        *description = replace_quoted_values(description, escaped).into();
    }
}

/// Return the texts in the object `win` that have two forms.
fn list_windows_values(object: &[u8]) -> Vec<Bytes> {
    fn collect(object: &Json, is_system: bool, values: &mut Vec<Bytes>) {
        for (name, value) in object.members() {
            match value {
                Json::Text(text) if !(is_system && name == "message") => values.push(text.clone()),
                _ => collect(value, name == "system", values),
            }
        }
    }
    let mut values = Vec::new();
    if let Ok(parsed) = json::parse(&detach(object)) {
        collect(&parsed.value, false, &mut values);
    }
    values
}
