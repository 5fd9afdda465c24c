//! One meaning for every event: a fixed subset of the Elastic Common Schema (ECS).
//!
//! ```text
//! decoded event ─▶ its product's mapping ─▶ the usual names ─▶ the groups of its rules ─▶ its header ─▶ Ecs
//! ```
//!
//! Invariants: the first valid value of a field stays. Each value has its canonical form. The fields stand beside the
//! decoded ones, and each node derives them itself. `garrison.core.ecs` describes them. Source: docs/normalization.md.

pub mod products;
pub mod time;

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bstr::ByteSlice;
use bytes::Bytes;
use serde::Deserialize;

use crate::text::{format_number, is_number, parse, parse_hex, partition, trim};

/// Readers of JSON round larger numbers.
pub const MAX_NUMBER: u64 = 1 << 53;
/// An event keeps this many different hashes.
const MAX_HASHES: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Text,
    Domain,
    Address,
    /// Decimal digits, up to this value.
    Number(u64),
    Time,
    /// Hexadecimal digits, with a blank between two hashes.
    Hashes,
}

macro_rules! define_keys {
    ($($key:ident $name:literal $kind:expr;)*) => {
        /// A normalized field. The spool stores its number, so a new one comes last.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
        pub enum Key {
            $(#[serde(rename = $name)] $key,)*
        }

        const KEYS: &[(Key, &str, Type)] = &[$((Key::$key, $name, $kind),)*];
    };
}

define_keys! {
    Dataset "event.dataset" Type::Text;
    Category "event.category" Type::Text;
    Action "event.action" Type::Text;
    Outcome "event.outcome" Type::Text;
    Start "event.start" Type::Time;
    HostName "host.name" Type::Text;
    SourceIp "source.ip" Type::Address;
    SourcePort "source.port" Type::Number(65_535);
    SourceBytes "source.bytes" Type::Number(MAX_NUMBER);
    SourceUser "source.user.name" Type::Text;
    DestinationIp "destination.ip" Type::Address;
    DestinationPort "destination.port" Type::Number(65_535);
    DestinationBytes "destination.bytes" Type::Number(MAX_NUMBER);
    DestinationDomain "destination.domain" Type::Domain;
    User "user.name" Type::Text;
    ProcessName "process.name" Type::Text;
    Executable "process.executable" Type::Text;
    CommandLine "process.command_line" Type::Text;
    Pid "process.pid" Type::Number(MAX_NUMBER);
    ParentName "process.parent.name" Type::Text;
    ParentExecutable "process.parent.executable" Type::Text;
    ParentCommandLine "process.parent.command_line" Type::Text;
    ParentPid "process.parent.pid" Type::Number(MAX_NUMBER);
    FilePath "file.path" Type::Text;
    Hashes "related.hash" Type::Hashes;
    Url "url.original" Type::Text;
    DnsName "dns.question.name" Type::Domain;
    CloudAccount "cloud.account.id" Type::Text;
}

impl Key {
    pub fn list_all() -> impl Iterator<Item = Self> {
        KEYS.iter().map(|&(key, ..)| key)
    }

    pub fn from_name(name: &[u8]) -> Option<Self> {
        Self::list_all().find(|key| key.name().as_bytes() == name)
    }

    pub fn name(self) -> &'static str {
        KEYS[self as usize].1
    }

    pub fn kind(self) -> Type {
        KEYS[self as usize].2
    }
}

/// The normalized fields of one event.
#[derive(Debug, Clone, Default)]
pub struct Ecs {
    values: [Option<Bytes>; KEYS.len()],
    /// The value of `Key::Start` in milliseconds since 1970. Few events need its text.
    pub start_ms: Option<i64>,
    /// True for a strict ruleset, whose alerts do not show these fields.
    pub is_hidden: bool,
    /// True if the mapping of a site has read the event.
    pub has_site_product: bool,
}

impl Ecs {
    /// Return the value of any field but `Key::Start`.
    pub fn get(&self, key: Key) -> Option<&Bytes> {
        self.values[key as usize].as_ref()
    }

    /// Return the text of a field.
    pub fn read(&self, key: Key) -> Option<Cow<'_, Bytes>> {
        match key {
            Key::Start => self.start_ms.map(|ms| Cow::Owned(time::format(ms))),
            _ => self.get(key).map(Cow::Borrowed),
        }
    }

    /// Return the fields that have a value, with their texts.
    pub fn list(&self) -> impl Iterator<Item = (Key, Cow<'_, Bytes>)> {
        Key::list_all().filter_map(|key| Some((key, self.read(key)?)))
    }

    /// Give a field this value, unless it has one or the value is invalid. Hashes add up.
    pub fn offer(&mut self, key: Key, value: &Bytes) {
        let slot = &mut self.values[key as usize];
        if slot.is_some() && key != Key::Hashes {
            return;
        }
        let value = value.slice_ref(trim(value));
        if matches!(&value[..], b"" | b"-" | b"null" | b"N/A") {
            return;
        }
        match key.kind() {
            Type::Text => *slot = Some(value),
            Type::Domain => *slot = to_domain(&value),
            Type::Address => *slot = to_address(value),
            Type::Number(max) => *slot = to_number(value, max),
            Type::Time => self.start_ms = self.start_ms.or_else(|| time::parse_value(&value, 0)?.to_unix_ms(0)),
            Type::Hashes => *slot = join_hashes(slot.as_deref().unwrap_or_default(), &value),
        }
    }

    pub fn remove(&mut self, key: Key) {
        self.values[key as usize] = None;
    }

    /// Return True for a login with an outcome.
    pub fn is_login(&self) -> bool {
        self.get(Key::Category).is_some_and(|own| own == "authentication") && self.get(Key::Outcome).is_some()
    }
}

fn to_domain(text: &[u8]) -> Option<Bytes> {
    let name = text.strip_suffix(b".").unwrap_or(text);
    (!name.is_empty()).then(|| name.to_ascii_lowercase().into())
}

/// Accepts a port, brackets, a zone, and the first element of a JSON array. `0.0.0.0` and `::` mean "no address".
fn to_address(text: Bytes) -> Option<Bytes> {
    if let Some(address) = parse::<Ipv4Addr>(&text) {
        return (!address.is_unspecified()).then_some(text);
    }
    let first = text.strip_prefix(b"[\"").map_or(&text[..], |list| partition(list, "\"").0);
    let inner = first.strip_prefix(b"[").map_or(first, |rest| partition(rest, "]").0);
    let plain = partition(inner, "%").0;
    let with_port = || parse::<SocketAddr>(plain.strip_prefix(b"::ffff:").unwrap_or(plain)).map(|own| own.ip());
    let address = parse::<IpAddr>(plain).or_else(with_port)?.to_canonical();
    (!address.is_unspecified()).then(|| address.to_string().into())
}

/// Windows writes `0x1f4`, and the JSON decoder gives a large number the fraction `.000000`.
pub fn to_number(text: Bytes, max: u64) -> Option<Bytes> {
    let number = match text.strip_prefix(b"0x").filter(|digits| !digits.is_empty()) {
        Some(digits) => parse_hex(digits)?.into(),
        None => parse::<u64>(text.strip_suffix(b".000000").unwrap_or(&text))?,
    };
    (number <= max).then(|| if is_number(&text) && text[0] != b'0' { text } else { format_number(number) })
}

fn join_hashes(known: &[u8], text: &[u8]) -> Option<Bytes> {
    let text = text.to_ascii_lowercase();
    let runs = known.split_str(" ").chain(text.split(|byte| !byte.is_ascii_hexdigit()));
    let mut hashes = Vec::new();
    for hash in runs.filter(|run| (32..=128).contains(&run.len())) {
        if hashes.len() < MAX_HASHES && !hashes.contains(&hash) {
            hashes.push(hash);
        }
    }
    (!hashes.is_empty()).then(|| bstr::join(" ", hashes).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::constant;

    #[test]
    fn a_value_gets_its_canonical_form_or_is_absent() {
        for (key, text, expected) in [
            (Key::SourceIp, " 192.0.2.1", Some("192.0.2.1")),
            (Key::SourceIp, "192.0.2.1:443", Some("192.0.2.1")),
            (Key::SourceIp, "::ffff:192.0.2.1", Some("192.0.2.1")),
            (Key::SourceIp, "::ffff:192.0.2.1:443", Some("192.0.2.1")),
            (Key::SourceIp, "[2001:DB8:0::1]:443", Some("2001:db8::1")),
            (Key::SourceIp, "fe80::1%eth0", Some("fe80::1")),
            (Key::SourceIp, r#"["192.0.2.1", "192.0.2.2"]"#, Some("192.0.2.1")),
            (Key::SourceIp, "0.0.0.0", None),
            (Key::SourceIp, "192.0.2.1.example.org", None),
            (Key::SourcePort, "080", Some("80")),
            (Key::SourcePort, "65536", None),
            (Key::SourcePort, "https", None),
            (Key::SourceBytes, "5000000000.000000", Some("5000000000")),
            (Key::Pid, "0x1f4", Some("500")),
            (Key::Pid, "0x", None),
            (Key::User, "-", None),
            (Key::DnsName, "Example.ORG.", Some("example.org")),
            (Key::Hashes, "MD5=0123456789ABCDEF0123456789ABCDEF,X=12", Some("0123456789abcdef0123456789abcdef")),
            (Key::Start, "2026-11-25T12:00:00.1239+02:00", Some("2026-11-25T10:00:00.123Z")),
            (Key::Start, "1795600800.5", Some("2026-11-25T10:00:00.500Z")),
            (Key::Start, "1795600800123456789", Some("2026-11-25T10:00:00.123Z")),
            (Key::Start, "10:00:00", None),
            (Key::Start, "7", None),
        ] {
            let mut ecs = Ecs::default();
            ecs.offer(key, &constant(text));
            assert_eq!(ecs.read(key).as_deref(), expected.map(constant).as_ref(), "{text}");
        }
    }
}
