//! Reads and writes an event's own time, in milliseconds since 1970.

use std::cell::Cell;

use bstr::ByteSlice;
use bytes::Bytes;

use crate::calendar::{DateTime, MONTHS};
use crate::event::Event;
use crate::iso_time::{IsoTime, parse_digits};
use crate::patterns::fixed::{Captures, Fixed};
use crate::system::find_utc_offset_s;
use crate::text::{has_at, is_number, parse, partition};

/// The history holds no later time.
const MAX_MS: i64 = 9_999_999_999_999;
const MEAN_YEAR_S: i64 = 31_556_952;
/// The start of a log in which its time is searched.
const MAX_SEARCHED_BYTES: usize = 2_048;

const START: &str = r"(?:<\d{1,3}>)?(?:1 |\[)?";
const CLOCK: &str = r"(\d\d):(\d\d):(\d\d)(?:[.,]\d{1,9})?";
const ZONE: &str = r"(Z|[+-](?:0\d|1[0-4]):?[0-5]\d)?";
const ISO_DATE: &str = r"(\d{4})[-/](\d\d)[-/](\d\d)[T ]";
const HOST: &str = r"(?: ([\w.-]++) (?=[\w./()-]++[\[:]))?";

/// Each format, with the groups of its year, month and day. The groups 4 to 8 are hour, minute, second, zone and host.
static FORMATS: [(Fixed, [usize; 3]); 3] = [
    // Dec 26 10:00:00 host; also with a weekday before it, or a year after the day
    (
        Fixed::anchored_from(|| {
            format!(r"{START}(?:[A-Z][a-z]{{2}} )?({}) +(\d\d?) (?:(\d{{4}}) )?{CLOCK}(){HOST}", MONTHS.join("|"))
        }),
        [3, 1, 2],
    ),
    (Fixed::anchored_from(|| format!("{START}{ISO_DATE}{CLOCK}{ZONE}{HOST}")), [1, 2, 3]),
    // the access log of a web server
    (
        Fixed::anchored_from(|| format!(r"\S++ \S++ \S++ \[(\d\d)/({})/(\d{{4}}):{CLOCK} {ZONE}", MONTHS.join("|"))),
        [3, 2, 1],
    ),
];
static AUDIT: Fixed = Fixed::anchored(r"(?:node=\S++ )?type=\w++ msg=audit\((\d{1,10})\.");

/// A time of a log. Without a zone, `ms` counts as if the log's clock showed UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnTime {
    pub ms: i64,
    pub has_zone: bool,
}

/// A time zone: each offset from UTC in seconds, after the Unix time at which it begins. The times rise.
#[derive(Debug)]
pub struct Zone(pub Vec<(i64, i64)>);

impl Zone {
    fn find_offset_s(&self, second: i64) -> i64 {
        let next = self.0.partition_point(|&(start, _)| start <= second);
        self.0.get(next.saturating_sub(1)).map_or(0, |&(_, offset_s)| offset_s)
    }
}

impl OwnTime {
    pub fn is_in_range(&self) -> bool {
        (0..=MAX_MS).contains(&self.ms)
    }

    /// Give a time without a zone this offset from UTC, if there is one.
    pub fn with_offset(self, offset_s: Option<i64>) -> Self {
        offset_s
            .filter(|_| !self.has_zone)
            .map_or(self, |offset_s| Self { ms: self.ms - 1_000 * offset_s, has_zone: true })
    }

    /// Give a time without a zone that of the event's sender, if it has one.
    pub fn with_sender_zone(self, event: &Event) -> Self {
        let Some(zone) = &event.zone else { return self };
        self.with_offset(Some(self.choose_offset_s(event.read_at() as i64, |second| zone.find_offset_s(second))))
    }

    /// Return the Unix time. A time without a zone has that of this node.
    pub fn to_unix_ms(self, received_at: i64) -> Option<i64> {
        let offset_s = (!self.has_zone).then(|| self.find_node_offset_s(received_at));
        Some(self.with_offset(offset_s)).filter(Self::is_in_range).map(|time| time.ms)
    }

    /// Keeps the last result, because the system takes one lock for all threads.
    fn find_node_offset_s(self, received_at: i64) -> i64 {
        thread_local!(static LAST: Cell<([i64; 2], i64)> = const { Cell::new(([i64::MIN; 2], 0)) });
        let key = [self.ms / 60_000, received_at];
        if LAST.get().0 != key {
            LAST.set((key, self.choose_offset_s(received_at, find_utc_offset_s)));
        }
        LAST.get().1
    }

    /// An hour repeats at the end of summer time. It gets the offset that holds at `received_at`.
    fn choose_offset_s(self, received_at: i64, find_offset_s: impl Fn(i64) -> i64) -> i64 {
        let (shown_s, present_s) = (self.ms / 1_000, find_offset_s(received_at));
        let offset_s = find_offset_s(shown_s - present_s);
        if offset_s == present_s { offset_s } else { find_offset_s(shown_s - offset_s) }
    }
}

/// Return the time in a field: an ISO time, a Unix time in any unit, or the form of a log's header.
///
/// A time without a year gets the one nearest to `received_at`.
pub fn parse_value(text: &[u8], received_at: i64) -> Option<OwnTime> {
    let time = parse_iso(text).or_else(|| parse_unix(text));
    time.or_else(|| Some(read_header(text, received_at)?.0)).filter(OwnTime::is_in_range)
}

/// Return the time in the event's header, or at the start of its log.
pub fn find_in_log(event: &Event) -> Option<OwnTime> {
    let received_at = event.read_at() as i64;
    parse_syslog_time(&event.full_log, received_at)
        .or_else(|| parse_iso(event.timestamp.as_ref().filter(|text| text.len() > "2026-11-25T10:00:00".len())?))
        .or_else(|| Some(read_header(&event.full_log, received_at)?.0))
}

/// Return the first time among the text members of these names, at any depth of a JSON log.
///
/// The search reads the log itself, because an envelope or a site's decoder makes no field of such a member.
pub fn find_in_json(log: &[u8], names: &[Bytes], received_at: i64) -> Option<OwnTime> {
    let start = log[..log.len().min(MAX_SEARCHED_BYTES)].strip_prefix(b"{")?;
    memchr::memchr_iter(b':', start).find_map(|colon| {
        let before = start[..colon].strip_suffix(b"\"")?;
        names.iter().find(|name| before.strip_suffix(&name[..]).is_some_and(|rest| rest.ends_with(b"\"")))?;
        let value = start[colon + 1..].trim_ascii_start().strip_prefix(b"\"")?;
        parse_value(&value[..value.find_byte(b'"')?], received_at)
    })
}

/// Return the time at the start of a log, the host behind it, and the number of its format.
pub fn read_header(log: &[u8], received_at: i64) -> Option<(OwnTime, &[u8], usize)> {
    for (number, (format, date_groups)) in FORMATS.iter().enumerate() {
        if let Some(groups) = format.find(&log[..log.len().min(MAX_SEARCHED_BYTES)]) {
            let time = OwnTime { ms: 1_000 * to_second(&groups, *date_groups, received_at)?, has_zone: false };
            return Some((time.with_offset(parse_offset_s(groups.group(7))), groups.group(8), number));
        }
    }
    let second: i64 = parse(AUDIT.find(log)?.group(1))?;
    Some((OwnTime { ms: 1_000 * second, has_zone: true }, &[], FORMATS.len()))
}

pub fn format(time_ms: i64) -> Bytes {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(time_ms / 1_000);
    let mut text = b"0000-00-00T00:00:00.000Z".to_vec();
    // Each alert needs this text, and `format!` takes several times as long.
    for (end, mut number) in
        [(4, year), (7, month), (10, day), (13, hour), (16, minute), (19, second), (23, time_ms % 1_000)]
    {
        for digit in text[..end].iter_mut().rev().take_while(|byte| byte.is_ascii_digit()) {
            *digit += (number % 10) as u8;
            number /= 10;
        }
    }
    text.into()
}

fn parse_iso(text: &[u8]) -> Option<OwnTime> {
    let time = IsoTime::parse(Some(text).filter(|text| has_at(text, 13, ":"))?.to_str().ok()?)?;
    Some(OwnTime { ms: time.to_unix_us(|_| 0) / 1_000, has_zone: time.has_offset() })
}

/// The number of digits tells the unit, for the years 2001 to 2286.
fn parse_unix(text: &[u8]) -> Option<OwnTime> {
    let (whole, fraction) = partition(text, ".");
    if !is_number(whole) || !matches!(whole.len(), 10 | 13 | 16 | 19) {
        return None;
    }
    Some(OwnTime { ms: parse(&[whole, fraction, b"000"].concat()[..13])?, has_zone: true })
}

/// A shortcut of `read_header` for `Dec 26 10:00:00`, with which most logs begin.
fn parse_syslog_time(log: &[u8], received_at: i64) -> Option<OwnTime> {
    let [_, _, _, b' ', _, b'0'..=b'9', b' ', _, _, b':', _, _, b':', _, _, ..] = log else { return None };
    let (month, day) = (parse_month(&log[..3])?, parse_digits(log[4..6].strip_prefix(b" ").unwrap_or(&log[4..6]))?);
    let (hour, minute, second) = (parse_digits(&log[7..9])?, parse_digits(&log[10..12])?, parse_digits(&log[13..15])?);
    let shown_s = place_in_nearest_year(DateTime { year: 0, month, day, hour, minute, second }, received_at)?;
    Some(OwnTime { ms: 1_000 * shown_s, has_zone: false })
}

fn parse_month(text: &[u8]) -> Option<i64> {
    MONTHS.iter().position(|name| name.as_bytes() == text).map(|index| index as i64 + 1)
}

/// Return a date as if it were in UTC; None for an impossible one.
fn to_second(groups: &Captures, [year, month, day]: [usize; 3], received_at: i64) -> Option<i64> {
    let read = |group| parse::<i64>(groups.group(group));
    let month = read(month).or_else(|| parse_month(groups.group(month)))?;
    let date = DateTime { year: 0, month, day: read(day)?, hour: read(4)?, minute: read(5)?, second: read(6)? };
    read(year).map_or_else(|| place_in_nearest_year(date, received_at), |year| DateTime { year, ..date }.to_unix())
}

fn place_in_nearest_year(date: DateTime, received_at: i64) -> Option<i64> {
    let place = |year| DateTime { year, ..date }.to_unix();
    let likely =
        place(1970 + received_at / MEAN_YEAR_S).filter(|second| (second - received_at).abs() < MEAN_YEAR_S / 3);
    likely.or_else(|| {
        let year = DateTime::from_unix(received_at).year;
        (year - 1..=year + 1).filter_map(place).min_by_key(|second| second.abs_diff(received_at))
    })
}

fn parse_offset_s(zone: &[u8]) -> Option<i64> {
    if zone == b"Z" {
        return Some(0);
    }
    let offset_s = parse::<i64>(zone.get(1..3)?)? * 3_600 + parse::<i64>(&zone[zone.len() - 2..])? * 60;
    Some(if zone[0] == b'-' { -offset_s } else { offset_s })
}
