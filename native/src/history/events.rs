//! Reads the records of the event spool as rows. `garrison.alerts.spool_record` describes the bytes.
//!
//! A right checksum proves nothing about a forged file, so each length and each text is checked too.

use bstr::ByteSlice;
use rmp::{Marker, decode};

use super::index::has_all_texts;
use super::{Column, ColumnType, MAX_MS, Value, find_column};
use crate::records::spool::{BASE64_DIGITS, to_stored_text};
use crate::text::{self, is_number, parse_hex};

/// The columns of an event's source and of its verdict, in the spool's order.
const SOURCE: [&str; 4] = ["event.origin", "agent.id", "agent.name", "log.file.path"];
const RULE: [&str; 4] = ["rule.id", "rule.level", "rule.groups", "threat.technique.id"];
const VERDICT: [&str; 5] = ["rule.description", "event.queue", "process.name", "decoder.name", "decoder.parent"];
const LONG_TEXTS: [&str; 2] = ["event.original", "fields"];

/// The start of a record's line.
#[derive(Debug)]
pub struct Head {
    pub events: usize,
    sequence: i64,
    stand_in: u16,
    checksum: u32,
    /// The position of the checksum.
    end: usize,
}

impl Head {
    /// Return the head; None if the line does not begin with one.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let mut rest = line.strip_prefix(b"#2 ")?;
        let mut take_number = |max_digits: usize| {
            let (digits, after) = rest.split_once_str(" ")?;
            rest = after;
            text::parse::<i64>(digits).filter(|_| digits.len() <= max_digits && is_number(digits))
        };
        let (_, sequence, events, stand_in) = (take_number(13)?, take_number(18)?, take_number(4)?, take_number(3)?);
        let digits = rest.get(..9)?.strip_suffix(b" ").filter(|digits| !digits.iter().any(u8::is_ascii_uppercase))?;
        let (checksum, end) = (parse_hex(digits)?, line.len() - rest.len());
        Some(Self { events: events as usize, sequence, stand_in: stand_in as u16, checksum, end })
    }

    /// Return the record's MessagePack; None if it is torn or damaged.
    pub fn open_body(&self, line: &[u8]) -> Option<Vec<u8>> {
        let (body, mut checksum) = (line.get(self.end + 9..line.len() - 1)?, crc32fast::Hasher::new());
        checksum.update(body);
        checksum.update(&line[..self.end]);
        match u8::try_from(self.stand_in).ok().filter(|_| checksum.finalize() == self.checksum)? {
            0 => decode_base64(body),
            stand_in => Some(body.iter().map(|&byte| if byte == stand_in { b'\n' } else { byte }).collect()),
        }
    }
}

fn decode_base64(digits: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(digits.len());
    for chunk in text::trim_end(digits, |byte| byte == b'=').chunks(4) {
        let bits =
            chunk.iter().try_fold(0, |bits, &digit| Some((bits << 6) | BASE64_DIGITS.find_byte(digit)? as u32))?;
        bytes.extend_from_slice(&(bits << (6 * (4 - chunk.len()))).to_be_bytes()[1..chunk.len()]);
    }
    Some(bytes)
}

/// The place of each value of an event in its row.
#[derive(Debug)]
pub(super) struct EventReader {
    width: usize,
    time: usize,
    sequence: usize,
    source: [usize; 4],
    rule: [usize; 4],
    verdict: [usize; 5],
    long_texts: [usize; 2],
    /// All other columns. They take the short texts behind the source and the verdict, in their order.
    others: Vec<(usize, ColumnType)>,
}

impl EventReader {
    pub fn new(columns: &[Column]) -> Self {
        let find = |name| find_column(columns, name);
        let (time, sequence) = (find("@timestamp"), find("event.sequence"));
        let (source, rule, verdict) = (SOURCE.map(find), RULE.map(find), VERDICT.map(find));
        let long_texts = LONG_TEXTS.map(find);
        let known = [&[time, sequence][..], &source, &rule, &verdict, &long_texts].concat();
        let others = (0..columns.len()).filter(|place| !known.contains(place));
        let others = others.map(|place| (place, columns[place].kind)).collect();
        Self { width: columns.len(), time, sequence, source, rule, verdict, long_texts, others }
    }

    /// Return the number of values in a row.
    pub fn width(&self) -> usize {
        self.width
    }

    /// Return the values of all rows in turn; None for a malformed body. Without all `required_texts` it has no rows.
    pub fn read<'a>(&self, head: &Head, body: &'a [u8], required_texts: &[Vec<u8>]) -> Option<Vec<Value<'a>>> {
        let mut body = Unpacker(body);
        body.array_of(4)?;
        body.array_of(head.events).filter(|()| head.events > 0)?;
        let mut values = vec![Value::Null; head.events * self.width];
        for (row, sequence) in values.chunks_mut(self.width).zip(head.sequence..) {
            row[self.time] = Value::Number(body.integer().filter(|time_us| (0..=MAX_MS * 1_000).contains(time_us))?);
            row[self.sequence] = Value::Number(sequence);
        }
        let start = body.0;
        body.array_of(head.events * (2 + self.others.len()))?;
        values.chunks_mut(self.width).try_for_each(|row| self.read_short_texts(&mut body, row))?;
        self.read_long_texts(&mut body, &mut values, self.long_texts[0])?;
        let searched = &start[..start.len() - body.0.len()];
        self.read_long_texts(&mut body, &mut values, self.long_texts[1])?;
        body.0.is_empty().then(|| if has_all_texts(searched, required_texts) { values } else { Vec::new() })
    }

    fn read_short_texts<'a>(&self, body: &mut Unpacker<'a>, row: &mut [Value<'a>]) -> Option<()> {
        let (mut source, mut verdict) = (Unpacker(body.bytes()?), Unpacker(body.bytes()?));
        source.array_of(SOURCE.len())?;
        for place in self.source {
            row[place] = source.text()?;
        }
        verdict.array_of(1 + VERDICT.len())?;
        if !verdict.take_nil() {
            let [id, level, groups, techniques] = self.rule;
            verdict.array_of(RULE.len())?;
            row[id] = verdict.text()?;
            row[level] = Value::Number(i32::try_from(verdict.integer()?).ok()?.into());
            row[groups] = verdict.texts()?;
            row[techniques] = verdict.texts()?;
        }
        for place in self.verdict {
            row[place] = verdict.text()?;
        }
        for &(place, kind) in &self.others {
            row[place] = match body.text()? {
                Value::Text(text) if kind == ColumnType::Hashes => Value::from_hashes(&text),
                value => value,
            };
        }
        Some(())
    }

    /// Read a column that has a digit for each row, and then each text behind its length.
    fn read_long_texts<'a>(&self, body: &mut Unpacker<'a>, values: &mut [Value<'a>], place: usize) -> Option<()> {
        body.array_of(2)?;
        let (levels, mut data) = (body.bytes()?, Unpacker(body.bytes()?));
        for (row, _) in values.chunks_mut(self.width).zip(levels).filter(|(_, level)| **level == b'1') {
            let length = u32::from_le_bytes(data.take(4)?.try_into().ok()?);
            let text = data.take(length as usize).filter(|text| text.is_ascii() || text.is_utf8())?;
            row[place] = Value::Text(text.into());
        }
        (levels.len() * self.width == values.len() && data.0.is_empty()).then_some(())
    }
}

/// The unread rest of some MessagePack. Each method returns None if another type follows.
#[derive(Debug)]
struct Unpacker<'a>(&'a [u8]);

impl<'a> Unpacker<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn take_nil(&mut self) -> bool {
        self.0.first() == Some(&Marker::Null.to_u8()) && self.take(1).is_some()
    }

    fn array_of(&mut self, length: usize) -> Option<()> {
        (decode::read_array_len(&mut self.0).ok()? as usize == length).then_some(())
    }

    fn integer(&mut self) -> Option<i64> {
        decode::read_int(&mut self.0).ok()
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = decode::read_bin_len(&mut self.0).ok()?;
        self.take(length as usize)
    }

    fn text(&mut self) -> Option<Value<'a>> {
        Some(if self.take_nil() { Value::Null } else { Value::Text(to_stored_text(self.bytes()?)) })
    }

    fn texts(&mut self) -> Option<Value<'a>> {
        if self.take_nil() {
            return Some(Value::Null);
        }
        let length = decode::read_array_len(&mut self.0).ok()?;
        (0..length).map(|_| self.bytes().map(to_stored_text)).collect::<Option<_>>().map(Value::Texts)
    }
}
