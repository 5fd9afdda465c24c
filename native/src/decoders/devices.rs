//! Parses the log formats of network devices into names and values, in linear time.
//!
//! ```text
//! date=2026-11-25 user="ana b" srcip=203.0.113.9                       name=value: FortiGate, logfmt
//! [action:"Drop"; src:"203.0.113.9"]      time=1|action=Drop|          Check Point Log Exporter
//! CEF:0|Vendor|Product|1.0|100|Name|5|src=203.0.113.9 msg=a b\=c       ArcSight CEF
//! LEEF:2.0|Vendor|Product|1.0|100|^|src=203.0.113.9^usrName=ana        QRadar LEEF 1.0 and 2.0
//! ```
//!
//! Each parser reads from left to right, so text inside a quoted or escaped value never becomes a field.
//! Source: "Implementing ArcSight Common Event Format"; IBM's "LEEF event components"; Check Point sk122323.

use bstr::ByteSlice;
use bytes::Bytes;

use crate::patterns::fixed::{Captures, Fixed};
use crate::text::{constant, decode_hex, is_space, partition, trim, trim_end};

const CELL: &str = r"((?:[^|\\]++|\\.)*+)\|";
const HEADER_NAMES: [&str; 6] =
    ["device.vendor", "device.product", "device.version", "event.code", "event.name", "event.severity"];

static PAIR: Fixed = Fixed::new(r#"(?s)(?<![\w.-])([\w.-]++)(?:[=:]"((?:[^"\\]++|\\.)*+)"?|=([^\s,]*+))"#);
static FIRST_OF_BARS: Fixed = Fixed::anchored(r"\w++=\w*+\|");
static PAIR_WITH_BAR: Fixed = Fixed::new(r"(?s)(?:^|\|)([\w.-]++)=((?:[^|\\]++|\\.)*+)");
static CEF: Fixed = Fixed::anchored_from(|| format!(r"(?s)CEF: ?\d\|{}", CELL.repeat(6)));
static CEF_NAME: Fixed = Fixed::new(r"(?:^| )([\w.\[\]-]++)=");
static LEEF: Fixed =
    Fixed::anchored_from(|| format!(r"(?s)LEEF: ?[12]\.0\|{}(?:(?:0?x([0-9A-Fa-f]{{2}})|(\W?))\|)?", CELL.repeat(4)));

pub type Pairs = Vec<(Bytes, Bytes)>;

/// Return the pairs `name=value`, `name="value"` and `name:"value"`. Other text is skipped.
pub fn parse_pairs(text: &Bytes) -> Pairs {
    let pair = if FIRST_OF_BARS.find(text).is_some() { &PAIR_WITH_BAR } else { &PAIR };
    let to_pair = |found: Captures| {
        let value = found.share(3, text).unwrap_or_else(|| unescape(text.slice_ref(found.group(2))));
        (text.slice_ref(found.group(1)), value)
    };
    pair.find_all(text).map(to_pair).collect()
}

/// Return the header cells and the attributes of a CEF or LEEF event; None if the header is incomplete.
pub fn parse_cef_or_leef(text: &Bytes) -> Option<Pairs> {
    let (header, cell_count) = CEF.find(text).map(|found| (found, 6)).or_else(|| Some((LEEF.find(text)?, 4)))?;
    let rest = text.slice(header.end()..);
    let attributes = match (cell_count, header.get(5)) {
        (6, _) => parse_cef_attributes(&rest),
        (_, Some(digits)) => parse_leef_attributes(&rest, &decode_hex(digits)),
        (_, None) => parse_leef_attributes(&rest, header.group(6)),
    };
    let to_cell = |index: usize| (constant(HEADER_NAMES[index]), unescape(text.slice_ref(header.group(index + 1))));
    Some((0..cell_count).map(to_cell).chain(attributes).collect())
}

fn parse_cef_attributes(text: &Bytes) -> Pairs {
    let names: Vec<Captures> = CEF_NAME.find_all(text).collect();
    let ends = names.iter().skip(1).map(Captures::start).chain([text.len()]);
    let to_pair = |(name, end): (&Captures, usize)| {
        (text.slice_ref(name.group(1)), unescape(text.slice_ref(trim_end(&text[name.end()..end], is_space))))
    };
    names.iter().zip(ends).map(to_pair).collect()
}

/// Besides the declared delimiter and the standard tab, this accepts rsyslog's `#011`, bars and blanks.
fn parse_leef_attributes(text: &Bytes, delimiter: &[u8]) -> Pairs {
    let is_used = |separator: &&[u8]| !separator.is_empty() && trim_end(text, is_space).contains_str(separator);
    let Some(separator) = [delimiter, b"\t", b"#011", b"|"].into_iter().find(is_used) else {
        return parse_cef_attributes(text);
    };
    let pairs = text.split_str(separator).map(|attribute| partition(attribute, "="));
    pairs.map(|(name, value)| (text.slice_ref(trim(name)), text.slice_ref(trim_end(value, is_space)))).collect()
}

fn unescape(value: Bytes) -> Bytes {
    if !value.contains(&b'\\') {
        return value;
    }
    let (mut plain, mut bytes) = (Vec::with_capacity(value.len()), value.iter().copied().peekable());
    while let Some(byte) = bytes.next() {
        plain.push(bytes.next_if(|next| byte == b'\\' && br#"\|="]"#.contains(next)).unwrap_or(byte));
    }
    plain.into()
}
