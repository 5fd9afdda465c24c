//! Writes a field's value that is a JSON array as an array, in compact form.
//!
//! The reader of `json` takes too much for this: a text such as `[1] x` or `[01]` must stay a text. This one is strict,
//! except that strings may hold any byte. Of equal names, the last value stands at the place of the first.

use bytes::Bytes;
use indexmap::IndexMap;

use super::append;
use crate::json::{resolve_short_escape, to_float, write_string};
use crate::text::{has_at, parse_hex, skip_while};

/// An array with deeper values stays a text. This bounds the recursion.
const MAX_DEPTH: usize = 900;
/// Python's readers refuse a longer integer.
const MAX_INTEGER_DIGITS: usize = 4_300;
/// Whole numbers from this size on keep their fraction or exponent, because cJSON prints only 15 digits.
const MAX_WHOLE: f64 = 1e15;

enum Value<'a> {
    /// A word or an integer, which is written as it was read.
    Literal(&'a [u8]),
    Float(f64),
    Text(Vec<u8>),
    Array(Vec<Value<'a>>),
    Object(IndexMap<Vec<u8>, Value<'a>>),
}

/// Append a field's value: as an array if it is one, and else as a string.
pub fn write_field_value(out: &mut Vec<u8>, text: &Bytes) {
    match text.starts_with(b"[").then(|| Reader { text, position: 0 }.read_whole()).flatten() {
        Some(array) => array.write(out),
        None => write_string(out, text),
    }
}

impl Value<'_> {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Literal(text) => out.extend_from_slice(text),
            Self::Float(number) => write_float(out, *number),
            Self::Text(text) => write_string(out, text),
            Self::Array(elements) => {
                out.push(b'[');
                for (index, element) in elements.iter().enumerate() {
                    out.extend((index > 0).then_some(b','));
                    element.write(out);
                }
                out.push(b']');
            }
            Self::Object(members) => {
                out.push(b'{');
                for (index, (name, value)) in members.iter().enumerate() {
                    out.extend((index > 0).then_some(b','));
                    write_string(out, name);
                    out.push(b':');
                    value.write(out);
                }
                out.push(b'}');
            }
        }
    }
}

fn write_float(out: &mut Vec<u8>, number: f64) {
    let (size, is_whole) = (number.abs(), number.fract() == 0.0);
    if !number.is_finite() {
        out.extend(b"null");
    } else if is_whole && size < MAX_WHOLE {
        append!(out, "{}", number as i64);
    } else if size >= 1e16 {
        out.extend(format!("{number:e}").replace('e', "e+").bytes());
    } else if size < 1e-5 {
        append!(out, "{number:e}");
    } else {
        append!(out, "{number}{}", if is_whole { ".0" } else { "" });
    }
}

struct Reader<'a> {
    text: &'a [u8],
    position: usize,
}

impl<'a> Reader<'a> {
    fn read_whole(mut self) -> Option<Value<'a>> {
        self.read_value(0).filter(|_| self.skip_space().is_none())
    }

    fn skip_space(&mut self) -> Option<u8> {
        self.position = skip_while(self.text, self.position, |byte| b" \t\r\n".contains(&byte));
        self.text.get(self.position).copied()
    }

    fn take(&mut self, word: &str) -> bool {
        let is_there = has_at(self.text, self.position, word);
        self.position += if is_there { word.len() } else { 0 };
        is_there
    }

    fn expect(&mut self, word: &str) -> Option<()> {
        self.skip_space();
        self.take(word).then_some(())
    }

    fn read_value(&mut self, depth: usize) -> Option<Value<'a>> {
        match self.skip_space().filter(|_| depth <= MAX_DEPTH)? {
            b'"' => self.read_string().map(Value::Text),
            b'[' => self.read_list("]", |reader| reader.read_value(depth + 1)).map(Value::Array),
            b'{' => {
                Some(Value::Object(self.read_list("}", |reader| reader.read_member(depth + 1))?.into_iter().collect()))
            }
            b'-' | b'0'..=b'9' => self.read_number(),
            _ => ["true", "false", "null"]
                .into_iter()
                .find(|word| self.take(word))
                .map(|word| Value::Literal(word.as_bytes())),
        }
    }

    fn read_list<T>(&mut self, closing: &str, read_item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.position += 1;
        let mut items = Vec::new();
        while self.expect(closing).is_none() {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(read_item(self)?);
        }
        Some(items)
    }

    fn read_member(&mut self, depth: usize) -> Option<(Vec<u8>, Value<'a>)> {
        let name = self.read_string()?;
        self.expect(":")?;
        Some((name, self.read_value(depth)?))
    }

    /// Return the number of digits, if there are any.
    fn skip_digits(&mut self) -> Option<usize> {
        let start = self.position;
        self.position = skip_while(self.text, start, |byte| byte.is_ascii_digit());
        Some(self.position - start).filter(|&count| count > 0)
    }

    fn read_number(&mut self) -> Option<Value<'a>> {
        let start = self.position;
        self.take("-");
        let digit_count = if self.take("0") { 1 } else { self.skip_digits()? };
        let whole_end = self.position;
        if self.take(".") {
            self.skip_digits()?;
        }
        if self.take("e") || self.take("E") {
            _ = self.take("+") || self.take("-");
            self.skip_digits()?;
        }
        let digits = &self.text[start..self.position];
        if self.position > whole_end || digits == b"-0" {
            return Some(Value::Float(to_float(digits)));
        }
        (digit_count <= MAX_INTEGER_DIGITS).then_some(Value::Literal(digits))
    }

    fn read_string(&mut self) -> Option<Vec<u8>> {
        self.expect("\"")?;
        let mut string = Vec::new();
        loop {
            let rest = &self.text[self.position..];
            let length = memchr::memchr2(b'"', b'\\', rest)?;
            string.extend_from_slice(&rest[..length]);
            self.position += length;
            if self.take("\"") {
                return Some(string);
            }
            self.position += read_escape(&mut string, &rest[length..])?;
        }
    }
}

/// Append the character of the escape at the start of `text`, and return the length of the escape.
fn read_escape(out: &mut Vec<u8>, text: &[u8]) -> Option<usize> {
    let read_code = |text: &[u8]| parse_hex(text.strip_prefix(b"\\u")?.get(..4)?);
    let Some(first) = read_code(text) else {
        out.push(resolve_short_escape(*text.get(1)?)?);
        return Some(2);
    };
    let (code, length) = match (first, read_code(&text[6..])) {
        (0xD800..0xDC00, Some(low @ 0xDC00..0xE000)) => (0x10000 + ((first - 0xD800) << 10) + (low - 0xDC00), 12),
        _ => (first, 6),
    };
    match char::from_u32(code) {
        Some(character) => out.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        // Python writes an invalid byte as such half a surrogate pair.
        None if (0xDC80..0xDD00).contains(&code) => out.push(code as u8),
        None => out.extend([0xED, 0x80 | ((code >> 6) & 0x3F) as u8, 0x80 | (code & 0x3F) as u8]),
    }
    Some(length)
}
