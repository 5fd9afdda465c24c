//! Decodes the records of the Linux audit log.
//!
//! The kernel writes a text in quotes, or in hexadecimal digits if it has a space, a quote or a byte outside ASCII. It
//! cuts a long argument into `a1[0]`, `a1[1]` and so on, which may continue in further EXECVE records.
//! Source: the Linux audit field dictionary.

use bstr::ByteSlice;
use bytes::Bytes;
use indexmap::IndexMap;

use crate::event::{Event, Static};
use crate::patterns::fixed::{Captures, Fixed};
use crate::text::{constant, decode_hex};

/// Each expression has the name as its first group, and then a text in quotes or digits.
static TEXT: Fixed = Fixed::new(r#" (acct|comm|cwd|exe|key|name)=(?:"([^"]*+)"|((?:[0-9A-F]{2})++)(?![^\s\x1d']))"#);
static COMMAND: Fixed = Fixed::new(r#" (proctitle|cmd)=(?:"([^"]*+)"|((?:[0-9A-F]{2})++)(?![^\s\x1d']))"#);
static ARGUMENT: Fixed = Fixed::new(r#"(?<!\S)(a\d++)(?:\[\d++\])?=(?:"([^"]*+)"|((?:[0-9A-F]{2})++)(?![^\s\x1d']))"#);
static EXECVE: Fixed = Fixed::new(r"(?s)(?:^|(?<!\S)type=)EXECVE (.*?)(?= type=|$)");

const FIELDS: [(&str, &str); 5] =
    [("exe", "audit.exe"), ("key", "audit.key"), ("comm", "audit.command"), ("cwd", "audit.cwd"), ("name", "file")];

/// Add the program, command, folder, key, file, account and arguments. The field `command` has the whole command line.
pub fn decode(event: &mut Event, text: &Bytes) {
    let texts: Vec<Captures> = TEXT.find_all(text).collect();
    let find =
        |name: &str| texts.iter().find(|found| found.group(1) == name.as_bytes()).map(decode_value).map(Bytes::from);
    for (name, field) in FIELDS {
        if let Some(value) = find(name) {
            event.add(constant(field), value);
        }
    }
    for (name, field) in [("exe", Static::Data), ("acct", Static::Dstuser)] {
        if let Some(value) = find(name) {
            event.set_static(field, value);
        }
    }
    let arguments = parse_arguments(text);
    if !arguments.is_empty() {
        let pairs = arguments.iter().map(|(name, value)| [name, &b"=\""[..], value, b"\""].concat());
        event.add(constant("audit.arguments"), bstr::join(" ", pairs).into());
    }
    // The kernel cuts a title at 128 bytes, so the arguments come first.
    let command = Some(bstr::join(" ", arguments.values())).filter(|command| !command.is_empty());
    let command = command.or_else(|| COMMAND.find(text).as_ref().map(decode_value)).unwrap_or_default();
    if !command.is_empty() {
        event.add(constant("command"), command.replace("\n", "; ").into());
    }
}

/// Return the decoded arguments of the EXECVE records by their names `a0`, `a1` and so on. Split ones are joined.
pub fn parse_arguments(log: &[u8]) -> IndexMap<&[u8], Vec<u8>> {
    let mut arguments: IndexMap<&[u8], Vec<u8>> = IndexMap::new();
    if log.contains_str("EXECVE ") {
        for found in EXECVE.find_all(log).flat_map(|record| ARGUMENT.find_all(record.group(1))) {
            arguments.entry(found.group(1)).or_default().extend(decode_value(&found));
        }
    }
    arguments
}

fn decode_value(found: &Captures) -> Vec<u8> {
    found.get(3).map_or_else(|| found.group(2).to_vec(), |digits| decode_hex(digits).replace("\0", " "))
}
