//! The bytes of one checkpoint: the changed entries of a scope, and the events that they have counted.
//!
//! ```text
//! [[token, ...], [entry, ...]]                                       MessagePack
//! entry    [kind, subject, qualifier, [part, ...], sender, size, written at, expires at, worth, value]
//!          ["removed", subject, qualifier, [part, ...], kind]
//! ```
//!
//! A later release may append members to these arrays. Another node wrote the bytes, so each value has a type and a range.

use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use rmpv::ValueRef;

use crate::event::Static;
use crate::memory::key::{Key, Kind, Part, Topic, read_parts};
use crate::memory::table::{ENTRY_BYTES, Entry, MAX_WORTH, NEVER};
use crate::memory::throttles::Series;
use crate::memory::windows::{Sighting, Window};
use crate::memory::{GroupEntry, SigmaGroup, Value};
use crate::packer::Packer;
use crate::rules::counts::Values;
use crate::text::detach;

/// A checkpoint takes no further entry beyond this estimated size. The logs of a larger window are cut to fit.
pub const FULL_BYTES: usize = 200 << 10;

const MAX_TEXT_BYTES: usize = 256 << 10;
const MAX_KEY_PARTS: usize = 300;
const MAX_TIME: f64 = 1e11;
const MAX_DEPTH: usize = 32;

/// Append the note that an entry is gone.
pub fn write_removal(out: &mut Packer, key: &Key) {
    out.array(5).string("removed").bytes(&key.topic.subject).bytes(&key.topic.qualifier).raw(&key.packed);
    out.string(key.topic.kind.name());
}

/// Append an entry. `serials` has the events that the checkpoint holds already, whose logs are not repeated.
pub fn write_entry(out: &mut Packer, key: &Key, entry: &mut Entry, serials: &mut HashSet<i64>) {
    out.array(10).string(key.topic.kind.name()).bytes(&key.topic.subject).bytes(&key.topic.qualifier).raw(&key.packed);
    out.bytes(&entry.sender).integer((entry.size - ENTRY_BYTES) as i64);
    out.float(entry.written_at).float(entry.expires_at).float(entry.worth);
    match &mut entry.value {
        Value::Window(window) => write_window(out, window, entry.size, serials),
        Value::SigmaGroup(group) => write_group(out, group),
        Value::Series(series) => {
            out.array(5).float(series.alerted_at).float(series.seen_at);
            out.integer(series.level).integer(series.count).integer(series.reminds_at);
        }
        Value::Line(token) => _ = out.integer(*token),
        Value::Log(log) => _ = out.bytes(log),
        Value::Fields(at, fields) => {
            out.array(2).float(*at).map(fields.len());
            for (field, value) in fields {
                out.string(field.name()).bytes(value);
            }
        }
        Value::Period(start, token) => _ = out.array(2).integer(*start).integer(*token),
        Value::Taken => _ = out.optional_bytes(None),
    }
}

/// The value is True with the whole window, or False with the events since the last checkpoint.
fn write_window(out: &mut Packer, window: &mut Window, size: usize, serials: &mut HashSet<i64>) {
    let (unsaved, length) = (window.unsaved.replace(0), window.rows.len());
    let count = unsaved.map_or(length, |count| count.min(length));
    let max_log_bytes = if size <= FULL_BYTES { FULL_BYTES } else { FULL_BYTES / length.max(1) };
    out.array(2).flag(unsaved.is_none()).array(count);
    for (sighting, values) in window.rows.range(length - count..) {
        let log_bytes = if serials.insert(sighting.serial) { sighting.log.len().min(max_log_bytes) } else { 0 };
        out.array(7)
            .integer(sighting.serial)
            .integer(sighting.at)
            .bytes(&sighting.sender)
            .bytes(&sighting.log[..log_bytes]);
        out.integer(sighting.mark.load(Relaxed)).array(values.len());
        for value in values {
            out.optional_bytes(value.as_deref());
        }
        out.integer(sighting.log_span_s);
    }
}

fn write_group(out: &mut Packer, group: &SigmaGroup) {
    out.array(2).map(group.entries.len());
    for (entry, &at) in &group.entries {
        match entry {
            GroupEntry::Number(number) => out.integer(*number).float(at),
            GroupEntry::Digest(digest) => out.bytes(digest).float(at),
        };
    }
    out.array(group.evidence.len());
    for (at, sender, log) in &group.evidence {
        out.array(3).float(*at).bytes(sender).bytes(log);
    }
}

#[derive(Debug)]
pub struct Checkpoint {
    pub tokens: Vec<i64>,
    /// None for an entry that is gone.
    pub changes: Vec<(Key, Option<Stored>)>,
}

#[derive(Debug)]
pub struct Stored {
    pub sender: Bytes,
    pub size: usize,
    pub written_at: f64,
    pub expires_at: f64,
    pub worth: f64,
    pub value: StoredValue,
}

#[derive(Debug)]
pub enum StoredValue {
    /// True for the whole window, else the rows are its new events.
    Window(bool, Vec<(Sighting, Values)>),
    Other(Value),
}

/// Return the checkpoint in `data`; None if it is damaged.
pub fn read(mut data: &[u8]) -> Option<Checkpoint> {
    let value = rmpv::decode::read_value_ref_with_max_depth(&mut data, MAX_DEPTH).ok().filter(|_| data.is_empty())?;
    let [tokens, changes, ..] = read_array(&value)? else { return None };
    Some(Checkpoint { tokens: read_list(tokens, read_count)?, changes: read_list(changes, read_change)? })
}

fn read_array<'a, 'v>(value: &'a ValueRef<'v>) -> Option<&'a [ValueRef<'v>]> {
    if let ValueRef::Array(elements) = value { Some(elements) } else { None }
}

fn read_list<T>(value: &ValueRef, read_element: impl Fn(&ValueRef) -> Option<T>) -> Option<Vec<T>> {
    read_array(value)?.iter().map(read_element).collect()
}

fn read_map<K, V>(value: &ValueRef, read_pair: impl Fn(&ValueRef, &ValueRef) -> Option<(K, V)>) -> Option<Vec<(K, V)>> {
    let ValueRef::Map(pairs) = value else { return None };
    pairs.iter().map(|(key, value)| read_pair(key, value)).collect()
}

fn read_word<'a>(value: &'a ValueRef) -> Option<&'a [u8]> {
    if let ValueRef::String(word) = value { Some(word.as_bytes()) } else { None }
}

fn read_text(value: &ValueRef) -> Option<Bytes> {
    let ValueRef::Binary(text) = value else { return None };
    (text.len() <= MAX_TEXT_BYTES).then(|| detach(text))
}

fn read_integer(value: &ValueRef) -> Option<i64> {
    if let ValueRef::Integer(number) = value { number.as_i64() } else { None }
}

fn read_count(value: &ValueRef) -> Option<i64> {
    read_integer(value).filter(|&count| count >= 0)
}

fn read_float(value: &ValueRef, min: f64, max: f64) -> Option<f64> {
    let number = if let ValueRef::F64(number) = value { *number } else { read_integer(value)? as f64 };
    (min..=max).contains(&number).then_some(number)
}

fn read_time(value: &ValueRef) -> Option<f64> {
    read_float(value, 0.0, MAX_TIME)
}

fn read_change(value: &ValueRef) -> Option<(Key, Option<Stored>)> {
    let [tag, subject, qualifier, parts, rest @ ..] = read_array(value)? else { return None };
    let is_removed = read_word(tag)? == b"removed";
    let kind = Kind::from_name(read_word(if is_removed { rest.first()? } else { tag })?)?;
    let parts = read_parts(parts).filter(|parts| (1..=MAX_KEY_PARTS).contains(&parts.len()))?;
    let key = Key::new(&Topic::new(kind, read_text(subject)?, read_text(qualifier)?), &parts);
    if is_removed {
        return Some((key, None));
    }
    let [sender, size, written_at, expires_at, worth, value, ..] = rest else { return None };
    let stored = Stored {
        sender: read_text(sender)?,
        size: read_count(size).filter(|&size| size <= 1 << 30)? as usize,
        written_at: read_time(written_at)?,
        expires_at: read_float(expires_at, 0.0, NEVER)?,
        worth: read_float(worth, 0.01, MAX_WORTH)?,
        value: read_value(kind, value)?,
    };
    Some((key, Some(stored)))
}

fn read_value(kind: Kind, value: &ValueRef) -> Option<StoredValue> {
    let value = match (kind, read_array(value).unwrap_or_default()) {
        (Kind::Window, [ValueRef::Boolean(is_whole), rows]) => {
            return Some(StoredValue::Window(*is_whole, read_list(rows, read_row)?));
        }
        (Kind::SigmaGroup, [entries, evidence]) => Value::SigmaGroup(read_group(entries, evidence)?),
        (Kind::Throttle, [alerted_at, seen_at, level, count, reminds_at]) => Value::Series(Series {
            alerted_at: read_time(alerted_at)?,
            seen_at: read_time(seen_at)?,
            level: read_count(level)?,
            count: read_count(count)?,
            reminds_at: read_count(reminds_at).filter(|&count| count > 0)?,
        }),
        (Kind::FirstSeen, _) => Value::Line(read_count(value)?),
        (Kind::Difference, _) => Value::Log(read_text(value)?),
        (Kind::Accumulated, [at, fields]) => Value::Fields(
            read_time(at)?,
            read_map(fields, |name, value| Some((Static::from_name(read_word(name)?)?, read_text(value)?)))?,
        ),
        (Kind::IgnorePeriod, [start, token]) => Value::Period(read_count(start)?, read_count(token)?),
        _ => return None,
    };
    Some(StoredValue::Other(value))
}

fn read_row(value: &ValueRef) -> Option<(Sighting, Values)> {
    let [serial, at, sender, log, mark, values, log_span_s] = read_array(value)? else { return None };
    let sighting = Sighting {
        serial: read_count(serial)?,
        at: read_count(at).filter(|&at| at as f64 <= MAX_TIME)?,
        sender: read_text(sender)?,
        log: read_text(log)?,
        mark: read_integer(mark)?.into(),
        log_span_s: read_count(log_span_s)?,
    };
    Some((
        sighting,
        read_list(values, |value| if *value == ValueRef::Nil { Some(None) } else { read_text(value).map(Some) })?,
    ))
}

fn read_group(entries: &ValueRef, evidence: &ValueRef) -> Option<SigmaGroup> {
    let read_entry = |entry: &ValueRef| {
        read_integer(entry).map(GroupEntry::Number).or_else(|| read_text(entry).map(GroupEntry::Digest))
    };
    let read_item = |item: &ValueRef| match read_array(item)? {
        [at, sender, log] => Some((read_time(at)?, read_text(sender)?, read_text(log)?)),
        _ => None,
    };
    let entries = read_map(entries, |entry, at| Some((read_entry(entry)?, read_time(at)?)))?;
    Some(SigmaGroup { entries: entries.into_iter().collect(), evidence: read_list(evidence, read_item)? })
}

/// Return False if the code that uses the entry expects another form.
pub fn is_well_formed(key: &Key, value: &StoredValue) -> bool {
    let parts = key.list_parts();
    match value {
        StoredValue::Window(_, rows) => {
            let has_one_width = rows.first().is_some_and(|first| rows.iter().all(|row| row.1.len() == first.1.len()));
            let ([texts @ .., Part::Number(_)] | texts) = &parts[..]; // The number is that of a customer.
            has_one_width && texts.iter().all(|part| matches!(part, Part::Text(_)))
        }
        StoredValue::Other(Value::Log(_)) => matches!(parts[..], [Part::Text(_), Part::Number(_)]),
        StoredValue::Other(Value::Line(_)) => matches!(parts[..], [Part::Text(_)]),
        StoredValue::Other(_) => true,
    }
}
