//! Finds a few members of a JSON line, and only checks the syntax of the others.
//!
//! Unlike `crate::json`, this reader builds no tree and is strict, because DuckDB must parse each accepted line later.
//! Of members with equal names, the last one counts. Source: RFC 8259.

use std::borrow::Cow;

use crate::json::{find_byte_to_escape, resolve_short_escape};
use crate::text::{has_at, parse_hex, skip_while};

/// Deeper values need only balanced brackets, so that such a value hides no other member. This bounds the recursion.
const MAX_DEPTH: usize = 100;

/// The wanted members as a tree. Each has a number; the whole line is number 0.
pub struct Members {
    /// The names and numbers of the members inside each member.
    inner: Vec<Vec<(Vec<u8>, usize)>>,
}

impl Members {
    pub fn new() -> Self {
        Self { inner: vec![Vec::new()] }
    }

    /// Return the number of the member with this dotted path, which is wanted from now on.
    pub fn add(&mut self, path: &str) -> usize {
        path.split('.').fold(0, |parent, name| {
            self.find(parent, name.as_bytes()).unwrap_or_else(|| {
                let member = self.inner.len();
                self.inner[parent].push((name.into(), member));
                self.inner.push(Vec::new());
                member
            })
        })
    }

    fn find(&self, parent: usize, name: &[u8]) -> Option<usize> {
        self.inner[parent].iter().find(|(own, _)| own.first() == name.first() && own == name).map(|(_, member)| *member)
    }

    /// Return the JSON text of each member by its number; None for a malformed line.
    pub fn locate<'a>(&self, line: &'a [u8]) -> Option<Vec<Option<&'a [u8]>>> {
        let (mut scanner, mut found) = (Scanner { text: line, position: 0 }, vec![None; self.inner.len()]);
        self.locate_inside(0, &mut scanner, &mut found)?;
        scanner.peek().is_none().then_some(found)
    }

    fn locate_inside<'a>(
        &self,
        parent: usize,
        scanner: &mut Scanner<'a>,
        found: &mut [Option<&'a [u8]>],
    ) -> Option<()> {
        if self.inner[parent].is_empty() || scanner.peek()? != b'{' {
            return scanner.skip_value(0);
        }
        scanner.read_items(b'}', |scanner| {
            let Some(member) = self.find(parent, &scanner.read_name()?) else { return scanner.skip_value(0) };
            self.forget(member, found);
            found[member] = Some(scanner.capture(|scanner| self.locate_inside(member, scanner, found))?);
            Some(())
        })
    }

    fn forget(&self, member: usize, found: &mut [Option<&[u8]>]) {
        if found[member].take().is_some() {
            self.inner[member].iter().for_each(|(_, inner)| self.forget(*inner, found));
        }
    }
}

/// Return the content of a located string, None for `null`, and the JSON text of any other value.
pub fn to_text(json: &[u8]) -> Option<Cow<'_, [u8]>> {
    match json {
        b"null" => None,
        [b'"', content @ .., b'"'] => unescape(content),
        _ => Some(json.into()),
    }
}

/// Return the JSON texts of a located array's elements; None for any other value.
pub fn list_elements(json: &[u8]) -> Option<Vec<&[u8]>> {
    let (mut scanner, mut elements) = (Scanner { text: json, position: 0 }, Vec::new());
    json.starts_with(b"[").then_some(())?;
    scanner
        .read_items(b']', |scanner| scanner.capture(|scanner| scanner.skip_value(0)).map(|one| elements.push(one)))?;
    Some(elements)
}

fn unescape(mut content: &[u8]) -> Option<Cow<'_, [u8]>> {
    if memchr::memchr(b'\\', content).is_none() {
        return Some(content.into());
    }
    let mut text = Vec::with_capacity(content.len());
    while let Some(position) = memchr::memchr(b'\\', content) {
        let (character, length) = read_escape(&content[position..])?;
        text.extend_from_slice(&content[..position]);
        text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        content = &content[position + length..];
    }
    text.extend_from_slice(content);
    Some(text.into())
}

/// Return the character and the length of the escape at the start of the text.
fn read_escape(text: &[u8]) -> Option<(char, usize)> {
    if let Some(byte) = resolve_short_escape(*text.get(1)?) {
        return Some((byte.into(), 2));
    }
    let read_code = |text: &[u8]| parse_hex(text.strip_prefix(b"\\u")?.get(..4)?);
    let code = read_code(text)?;
    if let (0xD800..0xDC00, Some(low @ 0xDC00..0xE000)) = (code, read_code(&text[6..])) {
        return Some((char::from_u32(0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00))?, 12));
    }
    Some((char::from_u32(code)?, 6))
}

/// Return the position of the first quote, backslash or control byte.
///
/// Most strings of an alert are a few bytes long. This finds their end without a branch for each byte.
fn measure_plain_run(text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 0xFF;
    // The lowest set bit lies in the first byte that is less than `limit`.
    let mark_below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
    let mut done = 0;
    while let Some(bytes) = text[done..].first_chunk() {
        let word = u64::from_le_bytes(*bytes);
        let mark = |byte: u8| mark_below(word ^ (ONES * u64::from(byte)), 1);
        let marks = mark(b'"') | mark(b'\\') | mark_below(word, 0x20);
        if marks != 0 {
            return Some(done + marks.trailing_zeros() as usize / 8);
        }
        done += 8;
    }
    Some(done + find_byte_to_escape(&text[done..])?)
}

/// Each method returns None if the text is malformed.
struct Scanner<'a> {
    text: &'a [u8],
    position: usize,
}

impl<'a> Scanner<'a> {
    /// Return the next byte that is no white space.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.position)? {
                b' ' | b'\t' | b'\r' | b'\n' => self.position += 1,
                byte => return Some(byte),
            }
        }
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_there = self.peek() == Some(byte);
        self.position += usize::from(is_there);
        is_there
    }

    /// Return the text that `read` passes.
    fn capture(&mut self, read: impl FnOnce(&mut Self) -> Option<()>) -> Option<&'a [u8]> {
        self.peek()?;
        let start = self.position;
        read(self)?;
        Some(&self.text[start..self.position])
    }

    /// Read the items of the array or object that begins here.
    fn read_items(&mut self, closing: u8, mut read_item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.position += 1;
        if self.take(closing) {
            return Some(());
        }
        loop {
            read_item(self)?;
            if !self.take(b',') {
                return self.take(closing).then_some(());
            }
        }
    }

    fn read_name(&mut self) -> Option<Cow<'a, [u8]>> {
        self.take(b'"').then_some(())?;
        let start = self.position;
        let has_escapes = self.skip_content()?;
        let name = &self.text[start..self.position - 1];
        self.take(b':').then_some(())?;
        if has_escapes { unescape(name) } else { Some(name.into()) }
    }

    fn skip_value(&mut self, depth: usize) -> Option<()> {
        match self.peek()? {
            b'"' => self.skip_string(),
            b'{' | b'[' if depth == MAX_DEPTH => self.skip_brackets(),
            b'[' => self.read_items(b']', |scanner| scanner.skip_value(depth + 1)),
            b'{' => self.read_items(b'}', |scanner| {
                scanner.skip_string().filter(|()| scanner.take(b':'))?;
                scanner.skip_value(depth + 1)
            }),
            b'-' | b'0'..=b'9' => self.skip_number(),
            _ => {
                let word = ["true", "false", "null"].into_iter().find(|word| has_at(self.text, self.position, word))?;
                self.position += word.len();
                Some(())
            }
        }
    }

    fn skip_string(&mut self) -> Option<()> {
        self.take(b'"').then_some(())?;
        self.skip_content().map(drop)
    }

    /// Pass the rest of a string with its quote, and return True if it has escapes.
    #[inline]
    fn skip_content(&mut self) -> Option<bool> {
        let mut has_escapes = false;
        loop {
            self.position += measure_plain_run(&self.text[self.position..])?;
            if self.text[self.position] != b'\\' {
                self.position += 1;
                return (self.text[self.position - 1] == b'"').then_some(has_escapes);
            }
            self.position += read_escape(&self.text[self.position..])?.1;
            has_escapes = true;
        }
    }

    fn skip_number(&mut self) -> Option<()> {
        let text = self.text;
        let skip_digits =
            |start| Some(skip_while(text, start, |byte| byte.is_ascii_digit())).filter(|&end| end > start);
        let first = self.position + usize::from(has_at(text, self.position, "-"));
        let mut end = if has_at(text, first, "0") { first + 1 } else { skip_digits(first)? };
        if has_at(text, end, ".") {
            end = skip_digits(end + 1)?;
        }
        if matches!(text.get(end), Some(b'e' | b'E')) {
            end = skip_digits(end + 1 + usize::from(matches!(text.get(end + 1), Some(b'+' | b'-'))))?;
        }
        self.position = end;
        Some(())
    }

    fn skip_brackets(&mut self) -> Option<()> {
        let mut open = 0usize;
        loop {
            match self.peek()? {
                b'"' => self.skip_string()?,
                byte => {
                    self.position += 1;
                    open = open + usize::from(matches!(byte, b'{' | b'[')) - usize::from(matches!(byte, b'}' | b']'));
                }
            }
            if open == 0 {
                return Some(());
            }
        }
    }
}
