//! Lists the words, IPv4 addresses and UUIDs of a segment, so that a search can skip it.
//!
//! `garrison.history.text` defines all three, and applies the same definitions to the text of a search.
//! Invariant: an index is complete, or there is none.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::LazyLock;

use bstr::ByteSlice;
use memchr::memchr_iter;
use memchr::memmem::Finder;

use super::{CACHE_SLOTS, Column, Kind, choose_slot};
use crate::decoders::windows_values::resolve_optional_entities;
use crate::text::{decode_hex, is_number, skip_while, split_once};

/// A segment with more different words, or with more bytes in them, gets no list of words.
pub const MAX_WORDS: usize = 300_000;
const MAX_WORDS_BYTES: usize = 16 << 20;
/// Says that the words of alerts include the addresses of their columns.
const HAS_ADDRESSES: &[u8] = b"#addresses";
/// Says that the words of events include those of `decode_audit_texts`.
const HAS_DECODED_TEXTS: &[u8] = b"#audit";
/// Each record of auditd with a command line has one of these.
static AUDIT_MARKS: LazyLock<[Finder; 3]> = LazyLock::new(|| ["auid=", "EXECVE", "proctitle="].map(Finder::new));
/// The bits of a token with 0 to 16 bytes.
const TOKEN_MASKS: [u128; 17] = {
    let (mut masks, mut length) = ([0; 17], 1);
    while length < masks.len() {
        masks[length] = (masks[length - 1] << 8) | 0xFF;
        length += 1;
    }
    masks
};
/// The end of a UUID, behind its first dash.
const UUID_END: &[u8; 27] = b"0000-0000-0000-000000000000";

/// The part that a column has in the index.
#[derive(Debug, Clone, Copy)]
enum Role {
    Record,
    Address,
    Message,
    Searched,
}

fn find_role(kind: Kind, column: &str) -> Option<Role> {
    match (kind, column) {
        (Kind::Alerts, "record") => Some(Role::Record),
        (Kind::Alerts, "source.ip" | "destination.ip") => Some(Role::Address),
        (Kind::Alerts, _) => None,
        (Kind::Events, "event.original") => Some(Role::Message),
        (Kind::Events, "fields" | "event.origin" | "agent.id" | "agent.name" | "log.file.path") => None,
        (Kind::Events, "host.hostname" | "file.path" | "related.hash") => None,
        (Kind::Events, _) => Some(Role::Searched),
    }
}

/// Return True if the text has each lowercase required text, in any letter case and any spelling of its characters.
pub(super) fn has_all_texts(text: &[u8], required_texts: &[Vec<u8>]) -> bool {
    if required_texts.is_empty() {
        return true;
    }
    let forms = [Some(text.to_vec()), resolve_optional_entities(text), decode_audit_texts(text)]
        .map(|form| form.map(|form| fold_to_ascii(&form).to_ascii_lowercase()));
    required_texts.iter().all(|required| forms.iter().flatten().any(|form| form.contains_str(required)))
}

/// Replace the letters that `garrison.core.text.fold_case` turns into ASCII: two Turkish ones, and the Kelvin sign.
fn fold_to_ascii(text: &[u8]) -> Cow<'_, [u8]> {
    if memchr::memchr2(0xC4, 0xE2, text).is_none() {
        return text.into();
    }
    text.replace("\u{130}", "i").replace("\u{131}", "i").replace("\u{212a}", "k").into()
}

/// Return the texts that auditd has written in hexadecimal digits, with spaces between them; None for another log.
///
/// The result has at least the texts of `garrison.history.audit_text`. A value may end anywhere, because the logs of
/// the spool stand together without a separator.
fn decode_audit_texts(log: &[u8]) -> Option<Vec<u8>> {
    AUDIT_MARKS.iter().find_map(|mark| mark.find(log))?;
    let (mut texts, mut start) = (Vec::new(), 0);
    for equals in memchr_iter(b'=', log) {
        let before = &log[std::mem::replace(&mut start, equals)..equals];
        let end = skip_while(log, equals + 1, |byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'));
        let Some((_, name)) = Some(before).filter(|_| end > equals + 2).and_then(|text| text.rsplit_once_str(" "))
        else {
            continue;
        };
        // The kernel cuts a long argument into `a1[0]`, `a1[1]` and so on.
        let (name, piece) = split_once(name, "[").unwrap_or((name, b"0]"));
        if name.strip_prefix(b"a").is_some_and(is_number)
            || matches!(name, b"proctitle" | b"cmd" | b"comm" | b"cwd" | b"exe" | b"name")
        {
            texts.extend((piece == b"0]").then_some(b' '));
            texts.extend(decode_hex(&log[equals + 1..end]).iter().map(|&byte| if byte == 0 { b' ' } else { byte }));
        }
    }
    Some(texts)
}

#[derive(Debug)]
pub(super) struct Index {
    kind: Kind,
    roles: Vec<Option<Role>>,
    words: Words,
    uuid_keys: Vec<[u8; 4]>,
}

impl Index {
    pub fn new(kind: Kind, columns: &[Column]) -> Self {
        let roles = columns.iter().map(|column| find_role(kind, &column.name)).collect();
        let mut words = Words { recent_tokens: vec![0; CACHE_SLOTS], ..Words::default() };
        words.all.insert(if kind == Kind::Alerts { HAS_ADDRESSES } else { HAS_DECODED_TEXTS });
        Self { kind, roles, words, uuid_keys: Vec::new() }
    }

    /// Add a text of a column.
    pub fn add(&mut self, column: usize, text: &[u8]) {
        let Some(role) = self.roles[column] else { return };
        let decoded = matches!(role, Role::Message).then(|| decode_audit_texts(text)).flatten();
        for text in [Some(text), resolve_optional_entities(text).as_deref(), decoded.as_deref()].into_iter().flatten() {
            if !self.words.all.is_full() {
                if !matches!(role, Role::Address) {
                    self.words.add_text(&fold_to_ascii(text));
                }
                if !matches!(role, Role::Record) {
                    self.words.add_addresses(text);
                }
            }
            if matches!(role, Role::Message) {
                self.uuid_keys.extend(memchr_iter(b'-', text).filter_map(|dash| to_uuid_key(&text[dash + 1..])));
            }
        }
    }

    /// Return the words with spaces between them, and for events the keys of the UUIDs.
    pub fn finish(mut self) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        self.uuid_keys.sort_unstable();
        self.uuid_keys.dedup();
        let words = &self.words.all;
        (
            (!words.is_full()).then(|| bstr::join(" ", &words.set)),
            (self.kind == Kind::Events).then(|| self.uuid_keys.into_flattened()),
        )
    }
}

fn to_uuid_key(text: &[u8]) -> Option<[u8; 4]> {
    let mut end = *text.first_chunk::<27>().filter(|end| end[4] == b'-' && end[14] == b'-')?;
    let fits = |(byte, form): (&u8, &u8)| if *form == b'-' { byte == form } else { byte.is_ascii_hexdigit() };
    end.make_ascii_lowercase();
    end.iter().zip(UUID_END).fold(true, |all, pair| all & fits(pair)).then(|| crc32fast::hash(&end).to_be_bytes())
}

#[derive(Debug, Default)]
struct WordSet {
    set: HashSet<Box<[u8]>>,
    size_bytes: usize,
}

impl WordSet {
    fn is_full(&self) -> bool {
        self.set.len() > MAX_WORDS || self.size_bytes > MAX_WORDS_BYTES
    }

    fn insert(&mut self, word: &[u8]) {
        if !self.is_full() && !self.set.contains(word) {
            self.size_bytes += word.len();
            self.set.insert(word.into());
        }
    }
}

/// Collects words. A token is a run of letters and digits, and its word is its letters in lower case.
#[derive(Debug, Default)]
struct Words {
    all: WordSet,
    /// Short tokens whose words are known, by a weak hash. Most tokens end here, and a collision only costs the lookup.
    recent_tokens: Vec<u128>,
    /// These are kept for their memory.
    padded: Vec<u8>,
    edges: Vec<u32>,
    word: Vec<u8>,
}

impl Words {
    fn add_text(&mut self, text: &[u8]) {
        // Zeros fill the last chunk, and let each token be read as 16 bytes.
        self.padded.clear();
        self.padded.extend_from_slice(text);
        self.padded.resize((text.len() + 16).next_multiple_of(64), 0);
        let (text, recent_tokens) = (&self.padded[..], &mut self.recent_tokens[..CACHE_SLOTS]);
        for edges in find_token_edges(text, &mut self.edges).chunks_exact(2) {
            let (start, end) = (edges[0] as usize, edges[1] as usize);
            if let (Some(bytes), Some(mask)) = (text[start..].first_chunk(), TOKEN_MASKS.get(end - start)) {
                let token = u128::from_le_bytes(*bytes) & mask;
                // Only letters have the bit 0x40. So all numbers share one key, and need no branch of their own.
                let key = token & u128::from(token & u128::from_ne_bytes([0x40; 16]) != 0).wrapping_neg();
                if std::mem::replace(&mut recent_tokens[choose_slot(key)], key) == key {
                    continue;
                }
            }
            let word = to_word(&text[start..end], &mut self.word);
            if !word.is_empty() {
                self.all.insert(word);
            }
        }
    }

    /// Add the IPv4 addresses, each without its first octet.
    fn add_addresses(&mut self, text: &[u8]) {
        let skip_octet = |dot: usize| {
            let is_octet = text.get(dot) == Some(&b'.') && text.get(dot + 1).is_some_and(u8::is_ascii_digit);
            is_octet.then(|| skip_while(text, dot + 1, |byte| byte.is_ascii_digit()))
        };
        let mut done = 0;
        for dot in memchr_iter(b'.', text) {
            if let Some(end) = skip_octet(dot).and_then(skip_octet).and_then(skip_octet).filter(|_| dot >= done) {
                self.all.insert(&text[dot..end]);
                done = end;
            }
        }
    }
}

/// Return the letters of a token in lower case. The loop has no branch, because hashes mix both kinds at random.
fn to_word<'a>(token: &[u8], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    buffer.resize(buffer.len().max(token.len()), 0);
    let mut length = 0;
    for &byte in token {
        buffer[length] = byte | 0x20;
        length += usize::from(byte > b'9');
    }
    &buffer[..length]
}

/// Return the start and the end of each token, in a text of whole chunks that ends with no token.
fn find_token_edges<'a>(text: &[u8], buffer: &'a mut Vec<u32>) -> &'a [u32] {
    let (mut count, mut is_in_token) = (0, 0);
    for (chunk, start) in text.chunks_exact(64).zip((0..).step_by(64)) {
        let marks = mark_token_bytes(chunk.try_into().expect("a chunk has 64 bytes"));
        let mut changes = marks ^ ((marks << 1) | is_in_token);
        is_in_token = marks >> 63;
        buffer.resize(buffer.len().max(count + 64), 0);
        let room = &mut buffer[count..count + 64];
        count += changes.count_ones() as usize;
        // A fixed number of steps saves branches. The next chunk overwrites the surplus.
        for edges in room.chunks_exact_mut(8) {
            for edge in edges {
                *edge = start + changes.trailing_zeros();
                changes &= changes.wrapping_sub(1);
            }
            if changes == 0 {
                break;
            }
        }
    }
    &buffer[..count]
}

/// Return a bit for each letter or digit. The compiler tests many bytes in one step.
fn mark_token_bytes(chunk: &[u8; 64]) -> u64 {
    let mut flags = [0; 64];
    for (flag, byte) in flags.iter_mut().zip(chunk) {
        *flag = u8::from(((byte | 0x20).wrapping_sub(b'a') < 26) | (byte.wrapping_sub(b'0') < 10));
    }
    flags.chunks_exact(8).rfold(0, |marks, eight| {
        let eight = u64::from_le_bytes(eight.try_into().expect("a chunk has 8 bytes"));
        // The product gathers the lowest bit of each byte in its highest byte.
        (marks << 8) | (eight.wrapping_mul(0x0102_0408_1020_4080) >> 56)
    })
}
