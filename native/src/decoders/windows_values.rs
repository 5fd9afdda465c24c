//! Converts the values of Windows events between their two forms.
//!
//! ```text
//! plain      cmd /c "C:\a.exe" > out            on the host; for people, Sigma rules and silences
//! escaped    cmd /c \"C:\\a.exe\" &gt; out      in the fields `win.*` of rules, alerts and archives, as in 4.x
//! ```
//!
//! The escaped form keeps the entities of the event's XML and the escapes of the agent's JSON. Only
//! `win.system.message` is always plain. Source: docs/protocol/alerts.md 7.6.

use std::cmp::Reverse;

use bstr::ByteSlice;
use bytes::Bytes;
use memchr::{memchr_iter, memchr2};

use crate::json::{self, Json, find_byte_to_escape, resolve_short_escape};
use crate::text::{self, find_short, parse_hex, trim_end};

/// Return True if a field of a Windows event may have another plain form.
pub fn has_escapes(name: &[u8], value: &[u8]) -> bool {
    name.starts_with(b"win.") && name != b"win.system.message" && memchr2(b'\\', b'&', value).is_some()
}

/// Return the plain form of any field of a Windows event.
pub fn unescape_field(name: &[u8], value: &Bytes) -> Bytes {
    if has_escapes(name, value) { unescape_value(value) } else { value.clone() }
}

/// Return the plain form of an escaped value, without white space at its end.
pub fn unescape_value(mut value: &[u8]) -> Bytes {
    let mut plain = Vec::with_capacity(value.len());
    while let Some(position) = memchr2(b'\\', b'&', value) {
        plain.extend_from_slice(&value[..position]);
        let (code, length) = read_escape(&value[position..]).unwrap_or((value[position].into(), 1));
        append_character(&mut plain, code);
        value = &value[position + length..];
    }
    plain.extend_from_slice(value);
    plain.truncate(trim_end(&plain, |byte| b" \t\r\n".contains(&byte)).len());
    plain.into()
}

/// Return the text with plain characters for its numeric entities and for `&apos;`; None if it has none.
///
/// Indexes and prefilters read both forms, so that they exclude no record for the spelling of a character.
pub fn resolve_optional_entities(text: &[u8]) -> Option<Vec<u8>> {
    let (mut plain, mut done) = (Vec::new(), 0);
    for start in memchr_iter(b'&', text) {
        let rest = &text[start..];
        if let Some((code, length)) = read_escape(rest).filter(|_| rest[1] == b'#' || rest.starts_with(b"&apos;")) {
            plain.extend_from_slice(&text[done..start]);
            append_character(&mut plain, code);
            done = start + length;
        }
    }
    (done > 0).then(|| [&plain, &text[done..]].concat())
}

/// Return a description with the plain form of each value that it quotes. The longest value goes first.
///
/// `values` are the escaped values that have a `\` or a `&`.
pub fn replace_quoted_values<'a>(description: &[u8], values: impl Iterator<Item = &'a Bytes>) -> Vec<u8> {
    // A search takes long to set up, and the end of a value rules out most.
    let may_occur = |own: &&Bytes| {
        own.len() <= description.len() && find_short(description, &own[own.len().saturating_sub(4)..]).is_some()
    };
    let mut quotes: Vec<_> = values
        .filter(may_occur)
        .filter_map(|own| Some((description.find(own)?, own, unescape_value(own))))
        .filter(|(_, own, plain)| *own != plain)
        .collect();
    let (mut text, mut done) = (Vec::new(), 0);
    while let Some((start, own, plain)) = quotes.iter().min_by_key(|(start, own, _)| (*start, Reverse(own.len()))) {
        text.extend_from_slice(&description[done..*start]);
        text.extend_from_slice(plain);
        done = start + own.len();
        quotes.retain_mut(|(start, own, _)| {
            *start >= done || description[done..].find(own).map(|distance| *start = done + distance).is_some()
        });
    }
    text.extend_from_slice(&description[done..]);
    text
}

fn append_character(text: &mut Vec<u8>, code: u32) {
    let character = char::from_u32(code).filter(|_| code != 0).unwrap_or('\u{fffd}');
    text.extend(character.encode_utf8(&mut [0; 4]).bytes());
}

/// Return the character and the length of the escape or entity at the start of the text.
fn read_escape(text: &[u8]) -> Option<(u32, usize)> {
    match text {
        [b'\\', b'u', b'0', b'0', high @ (b'0' | b'1'), low @ (b'0'..=b'9' | b'a'..=b'f'), ..] => {
            return Some((parse_hex(&[*high, *low])?, 6));
        }
        [b'\\', letter, ..] if *letter != b'/' => return Some((resolve_short_escape(*letter)?.into(), 2)),
        [b'&', ..] => {}
        _ => return None,
    }
    let end = text.iter().take(10).position(|&byte| byte == b';')?;
    let code = match &text[1..end] {
        b"lt" => '<'.into(),
        b"gt" => '>'.into(),
        b"quot" => '"'.into(),
        b"apos" => '\''.into(),
        b"amp" => '&'.into(),
        [b'#', b'x', digits @ ..] if !digits.is_empty() => parse_hex(digits)?,
        [b'#', digits @ ..] if text::is_number(digits) => text::parse(digits)?,
        _ => return None,
    };
    Some((code, end + 1))
}

/// Return the escaped form of a text as it stands in the event's XML.
pub fn escape_xml_text(text: Bytes) -> Bytes {
    if find_byte_to_escape(&text).is_none() {
        return text;
    }
    let mut escaped = Vec::with_capacity(text.len() + 16);
    json::write_escaped(&mut escaped, &text);
    escaped.into()
}

/// Return the JSON log of a Windows event with the plain values.
pub fn unescape_log(log: &Bytes) -> Bytes {
    fn unescape_members(object: &mut Json, is_system: bool) {
        let Json::Object(members) = object else { return };
        for (name, value) in members {
            match value {
                Json::Text(text) if !(is_system && name == "message") => *text = unescape_value(text),
                _ => unescape_members(value, name == "system"),
            }
        }
    }
    let Ok(mut parsed) = json::parse(log) else { return log.clone() };
    unescape_members(&mut parsed.value, false);
    parsed.value.format_compact().into()
}
