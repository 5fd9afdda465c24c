//! Encodes analyzed events for the history's spool. `garrison.alerts.spool_record` describes the bytes.

use std::borrow::Cow;

use bstr::ByteSlice;
use bytes::Bytes;

use super::{Fallible, Host, append_all, place};
use crate::decoders::windows_values::{has_escapes, replace_quoted_values};
use crate::event::{Arrival, Event, LOCAL_AGENT, Name, Static, queue};
use crate::json::write_string;
use crate::packer::Packer;
use crate::text::{format_number, round_capacity};
use crate::verdict::{Outcome, RuleInfo, Verdict};

/// A larger batch is divided into several records.
pub const MAX_RECORD_EVENTS: usize = 2_000;
/// A record ends when its long texts have this size. So its line stays below the limit of the history's readers.
const FULL_RECORD_BYTES: usize = 512 << 10;
/// The size of an event's fields as JSON. A log of 50 KB can give 12 MB, because nested fields repeat a long name.
const MAX_FIELDS_BYTES: usize = 512 << 10;
/// Counts the largest fields of an event, which were left out because of MAX_FIELDS_BYTES.
const OMITTED_FIELD: &[u8] = b"garrison.omitted_fields";
const AGE_FIELD: &[u8] = b"garrison.age_ms";
/// An invalid byte is stored as the private character at this base. See `garrison.alerts.stored_text`.
const REPLACEMENT_BASE: u32 = 0x10_FF00;
pub const BASE64_DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// An encoded record that has no sequence numbers yet.
#[derive(Debug)]
pub struct SpoolBatch {
    pub first_ms: i64,
    pub events: usize,
    pub stand_in: u8,
    pub body_checksum: u32,
    pub body: Vec<u8>,
}

/// The values of the columns of a file integrity event, and all its fields as JSON.
#[derive(Debug)]
pub struct SyscheckFields {
    pub values: Vec<Option<Bytes>>,
    pub json: Bytes,
}

/// A name in UTF-8, and its value.
type Field<'a> = (Cow<'a, [u8]>, Cow<'a, [u8]>);
/// A field that can fill a column: the static one of its name, or else the dynamic one.
pub type ColumnField = (Option<Static>, Name);

/// A column in Parquet's plain encoding: a digit for each row that says if it has a text, and the texts.
#[derive(Debug, Default)]
struct PlainTexts {
    levels: Vec<u8>,
    data: Vec<u8>,
}

impl PlainTexts {
    fn push(&mut self, text: Option<&[u8]>) {
        self.levels.push(if text.is_some() { b'1' } else { b'0' });
        if let Some(text) = text {
            append_all(&mut self.data, [&(text.len() as u32).to_le_bytes(), text]);
        }
    }
}

#[derive(Debug, Default)]
struct Columns {
    times_ms: Vec<i64>,
    texts: Packer,
    text_count: usize,
    messages: PlainTexts,
    fields: PlainTexts,
    size_bytes: usize,
}

/// The parts of one event. They join the columns only when all are complete, so a fault leaves no half row.
#[derive(Debug, Default)]
struct Row {
    source: Packer,
    verdict: Packer,
    values: Packer,
}

#[derive(Debug, Default)]
pub(super) struct Spool {
    batches: Vec<SpoolBatch>,
    columns: Columns,
    /// Kept for its memory.
    row: Row,
}

impl Spool {
    /// Make room for the usual columns of these events.
    pub fn reserve(&mut self, outcomes: &[Outcome]) {
        let size = outcomes.iter().map(|outcome| outcome.verdict.event.full_log.len() + 4).sum::<usize>();
        for data in [&mut self.columns.messages.data, &mut self.columns.fields.data, &mut self.columns.texts.0] {
            data.reserve(round_capacity(2 * size).min(FULL_RECORD_BYTES));
        }
    }

    pub fn add(
        &mut self,
        host: &dyn Host,
        manager_name: &[u8],
        column_fields: &[Vec<ColumnField>],
        arrival: &Arrival,
        verdict: &Verdict,
        packed_rule: Option<&[u8]>,
    ) -> Fallible<()> {
        self.row.set_source(manager_name, arrival, &verdict.event);
        self.row.set_verdict(arrival, verdict, packed_rule);
        let json = self.row.set_fields(host, column_fields, arrival, verdict)?;
        self.columns.push(&self.row, &json, arrival, &verdict.event);
        self.columns.text_count += 3 + column_fields.len();
        if self.columns.size_bytes >= FULL_RECORD_BYTES || self.columns.times_ms.len() == MAX_RECORD_EVENTS {
            self.batches.extend(std::mem::take(&mut self.columns).encode());
        }
        Ok(())
    }

    pub fn finish(mut self) -> Vec<SpoolBatch> {
        self.batches.extend(self.columns.encode());
        self.batches
    }
}

impl Row {
    fn set_source(&mut self, manager_name: &[u8], arrival: &Arrival, event: &Event) {
        let name = if event.agent_id == LOCAL_AGENT { manager_name } else { &event.hostname };
        self.source.0.clear();
        self.source
            .array(4)
            .bytes(&arrival.location)
            .bytes(&event.agent_id)
            .bytes(name)
            .bytes(place::find_source(event));
    }

    fn set_verdict(&mut self, arrival: &Arrival, verdict: &Verdict, packed_rule: Option<&[u8]>) {
        let (packer, decoder) = (&mut self.verdict, verdict.event.decoder.as_deref());
        packer.0.clear();
        match packed_rule {
            Some(rule) => packer.array(6).raw(rule).bytes(&make_description_plain(verdict)),
            None => packer.array(6).optional_bytes(None).optional_bytes(None),
        };
        packer.bytes(arrival.queue.encode_utf8(&mut [0; 4]).as_bytes());
        packer.optional_bytes(verdict.event.program_name.as_deref());
        packer.optional_bytes(decoder.map(|decoder| &decoder.name[..]));
        packer.optional_bytes(decoder.and_then(|decoder| decoder.parent.as_deref()));
    }

    /// Return the JSON of the fields, which is empty for an event without any.
    fn set_fields<'a>(
        &mut self,
        host: &dyn Host,
        columns: &[Vec<ColumnField>],
        arrival: &Arrival,
        verdict: &'a Verdict,
    ) -> Fallible<Cow<'a, [u8]>> {
        let event = &*verdict.event;
        self.values.0.clear();
        if let Some(syscheck) = &event.extra {
            let fields = host.list_syscheck_fields(syscheck, find_age_ms(arrival))?;
            assert_eq!(fields.values.len(), columns.len());
            fields.values.iter().fold(&mut self.values, |values, value| values.optional_bytes(value.as_deref()));
            return Ok(to_stored_text(&fields.json).into_owned().into());
        }
        pick_values(&mut self.values, columns, event);
        Ok(verdict.fields_json.as_deref().map_or_else(|| encode_event_fields(arrival, event).into(), Cow::from))
    }
}

impl Columns {
    fn push(&mut self, row: &Row, json: &[u8], arrival: &Arrival, event: &Event) {
        let message = to_stored_text(&arrival.message);
        self.times_ms.push((arrival.at * 1e3 + 0.0005) as i64);
        self.texts.bytes(&row.source.0).bytes(&row.verdict.0).optional_bytes(event.header_host.as_deref());
        self.texts.raw(&row.values.0);
        self.messages.push(Some(&message));
        self.fields.push(Some(json).filter(|json| !json.is_empty()));
        self.size_bytes += message.len() + json.len() + row.source.0.len() + row.verdict.0.len();
    }

    /// Return the record; None without events.
    fn encode(self) -> Option<SpoolBatch> {
        let (first_ms, events) = (*self.times_ms.first()?, self.times_ms.len());
        let mut packer = Packer(Vec::with_capacity(round_capacity(self.size_bytes + self.texts.0.len() + 20 * events)));
        packer.array(4).array(events);
        for time_ms in self.times_ms {
            packer.integer(time_ms.saturating_mul(1_000));
        }
        packer.array(self.text_count).raw(&self.texts.0);
        for column in [self.messages, self.fields] {
            packer.array(2).bytes(&column.levels).bytes(&column.data);
        }
        let (stand_in, body) = remove_line_ends(packer.0);
        Some(SpoolBatch { first_ms, events, stand_in, body_checksum: crc32fast::hash(&body), body })
    }
}

/// Return a byte that the body lacks, and the body with it for each line end. Without such a byte, return 0 and Base64.
fn remove_line_ends(mut body: Vec<u8>) -> (u8, Vec<u8>) {
    let Some(stand_in) = (b'\n' + 1..=u8::MAX).rfind(|&byte| body.find_byte(byte).is_none()) else {
        return (0, encode_base64(&body));
    };
    body.iter_mut().for_each(|byte| *byte = if *byte == b'\n' { stand_in } else { *byte });
    (stand_in, body)
}

fn encode_base64(bytes: &[u8]) -> Vec<u8> {
    let encode = |chunk: &[u8]| {
        let bits = chunk.iter().fold(0, |bits, &byte| (bits << 8) | usize::from(byte)) << (8 * (3 - chunk.len()));
        [0, 1, 2, 3]
            .map(|place| if place > chunk.len() { b'=' } else { BASE64_DIGITS[(bits >> (18 - 6 * place)) & 63] })
    };
    bytes.chunks(3).flat_map(encode).collect()
}

pub(super) fn pack_rule(rule: &RuleInfo, groups: &[&[u8]], techniques: Option<&[Bytes]>) -> Vec<u8> {
    let mut packer = Packer::default();
    packer.array(4).bytes(&format_number(rule.id)).integer(rule.level);
    groups.iter().fold(packer.array(groups.len()), |packer, group| packer.bytes(group));
    match techniques {
        Some(ids) => ids.iter().fold(packer.array(ids.len()), |packer, id| packer.bytes(id)),
        None => packer.optional_bytes(None),
    };
    packer.0
}

/// Return valid UTF-8, from which the history can restore the bytes.
pub fn to_stored_text(text: &[u8]) -> Cow<'_, [u8]> {
    if text.is_ascii() || (text.find_byte(0xF4).is_none() && text.is_utf8()) {
        return text.into();
    }
    let replace = |&byte: &u8| char::from_u32(REPLACEMENT_BASE + u32::from(byte));
    let mut stored = String::with_capacity(text.len() + 16);
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars() {
            if u32::from(character) < REPLACEMENT_BASE + 0x80 {
                stored.push(character);
            } else {
                stored.extend(character.encode_utf8(&mut [0; 4]).as_bytes().iter().filter_map(replace));
            }
        }
        stored.extend(chunk.invalid().iter().filter_map(replace));
    }
    stored.into_bytes().into()
}

/// Return the description with the plain form of each Windows value that it quotes.
fn make_description_plain(verdict: &Verdict) -> Cow<'_, [u8]> {
    let (event, description) = (&*verdict.event, &verdict.description[..]);
    if event.queue != queue::WINDOWS || memchr::memchr2(b'\\', b'&', description).is_none() {
        return description.into();
    }
    let escaped = event.dynamic.iter().filter(|(name, value)| has_escapes(&name.text, value));
    replace_quoted_values(description, escaped.map(|(_, value)| value)).into()
}

fn find_age_ms(arrival: &Arrival) -> Option<i64> {
    (arrival.age_s != 0.0).then(|| (arrival.age_s * 1e3).round_ties_even() as i64)
}

/// Return the JSON of all decoded fields, which is empty without any. Python encodes those of file integrity.
pub fn encode_event_fields(arrival: &Arrival, event: &Event) -> Vec<u8> {
    let (age_ms, mut json) = (find_age_ms(arrival), Vec::new());
    if !(event.statics.is_empty() && event.dynamic.is_empty() && age_ms.is_none()) {
        let fields = merge_fields(event, age_ms);
        encode_fields(&mut json, &fields);
        if json.len() > MAX_FIELDS_BYTES {
            encode_fields(&mut json, &omit_largest(fields));
        }
    }
    json
}

/// Return all decoded fields, with plain Windows values. The first value of a name counts, as in an alert.
///
/// MAX_DYNAMIC_FIELDS bounds the search for equal names.
fn merge_fields(event: &Event, age_ms: Option<i64>) -> Vec<Field<'_>> {
    let mut fields: Vec<Field> = Vec::with_capacity(event.statics.len() + event.dynamic.len() + 1);
    fields.extend(event.statics.iter().map(|(field, value)| (field.name().as_bytes().into(), value[..].into())));
    for (name, value) in &event.dynamic {
        let value = event.make_plain(name, value);
        let name: Cow<[u8]> = match name.text.is_ascii() {
            true => name.text[..].into(),
            false => String::from_utf8_lossy(&name.text).into_owned().into_bytes().into(),
        };
        // A log cannot make itself late.
        if name != AGE_FIELD && !fields.iter().any(|(known, _)| is_same_name(known, &name)) {
            fields.push((name, value));
        }
    }
    fields.extend(age_ms.map(|age_ms| (AGE_FIELD.into(), age_ms.to_string().into_bytes().into())));
    fields
}

/// Names often share a long prefix, so the last byte is tested first.
fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.last() == other.last() && one == other
}

/// Add the first field of each column that the event has. The last column joins all of its fields.
fn pick_values(values: &mut Packer, columns: &[Vec<ColumnField>], event: &Event) {
    let Some((hash_fields, columns)) = columns.split_last() else { return };
    let find = |(field, name): &ColumnField| match field.and_then(|field| event.get_static(field)) {
        Some(value) => Some(value[..].into()),
        None => {
            let (own, value) = event.dynamic.iter().find(|(own, _)| own.hash == name.hash && own.text == name.text)?;
            Some(event.make_plain(own, value))
        }
    };
    for fields in columns {
        values.optional_bytes(fields.iter().find_map(find).as_deref());
    }
    values.optional_bytes(
        hash_fields.iter().filter_map(find).reduce(|all, next| bstr::join(" ", [all, next]).into()).as_deref(),
    );
}

/// Replace the content of `json` with the object of the fields.
fn encode_fields(json: &mut Vec<u8>, fields: &[Field]) {
    json.clear();
    json.reserve(fields.iter().map(|(name, value)| name.len() + value.len() * 9 / 8 + 8).sum());
    json.push(b'{');
    for (index, (name, value)) in fields.iter().enumerate() {
        json.extend((index > 0).then_some(b','));
        write_string(json, name);
        json.push(b':');
        write_string(json, value);
    }
    json.push(b'}');
    if let Cow::Owned(stored) = to_stored_text(json) {
        *json = stored;
    }
}

/// Return the smallest fields that surely fit into MAX_FIELDS_BYTES, and OMITTED_FIELD.
fn omit_largest(fields: Vec<Field<'_>>) -> Vec<Field<'_>> {
    // A byte takes up to 6 bytes, and a character of a name up to 16.
    let mut room = MAX_FIELDS_BYTES / 6 - OMITTED_FIELD.len() - 10;
    let measure = |(name, value): &Field| 3 * name.chars().count() + value.len() + 1;
    let mut sizes: Vec<_> = fields.iter().enumerate().map(|(place, field)| (measure(field), &field.0, place)).collect();
    sizes.sort_unstable();
    let mut is_kept = vec![false; fields.len()];
    for (size, _, place) in sizes {
        let Some(rest) = room.checked_sub(size) else { break };
        (room, is_kept[place]) = (rest, true);
    }
    let omitted = is_kept.iter().filter(|is_kept| !**is_kept).count().to_string().into_bytes().into();
    let mut kept: Vec<_> =
        fields.into_iter().zip(is_kept).filter_map(|(field, is_kept)| is_kept.then_some(field)).collect();
    match kept.iter_mut().find(|(name, _)| *name == OMITTED_FIELD) {
        Some((_, value)) => *value = omitted,
        None => kept.push((OMITTED_FIELD.into(), omitted)),
    }
    kept
}
