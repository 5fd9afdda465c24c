//! Reads the times that logs give themselves, to tell a burst from old lines that arrived together.
//!
//! They never decide whether a count fires, because an attacker may write them. Only `<min_speed>` heeds them, because
//! it would else report each batch of a cloud's logins. Times with a zone are compared across hosts. Times without one
//! are compared only with those of the same sender, host and format. A log without a readable time is left out.
//! Source: docs/decisions/054-late-events.md.

use std::collections::HashMap;

use crate::calendar::{DateTime, MONTHS};
use crate::patterns::fixed::{Captures, Fixed};
use crate::text::parse;

/// Logs and windows round their times to seconds, so a span may exceed a time frame by this much.
const TOLERANCE_S: i64 = 2;
/// The start of a log in which its time is searched.
const MAX_SEARCHED_BYTES: usize = 2_048;

const START: &str = r"(?:<\d{1,3}>)?(?:1 |\[)?";
const CLOCK: &str = r"(\d\d):(\d\d):(\d\d)(?:[.,]\d{1,9})?";
const ZONE: &str = r"(Z|[+-](?:0\d|1[0-4]):?[0-5]\d)?";
const ISO_DATE: &str = r"(\d{4})[-/](\d\d)[-/](\d\d)[T ]";
const HOST: &str = r"(?: ([\w.-]++) (?=[\w./()-]++[\[:]))?";

/// Each format, with the groups of its year, month and day. The groups 4 to 8 are hour, minute, second, zone and host.
static FORMATS: [(Fixed, [usize; 3]); 4] = [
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
    // a Windows event, or other JSON
    (
        Fixed::anchored_from(|| {
            format!(r#"(?s)\{{.*?"(?:systemTime|@?timestamp|eventTime|time)": ?"{ISO_DATE}{CLOCK}{ZONE}"#)
        }),
        [1, 2, 3],
    ),
];
static AUDIT: Fixed = Fixed::anchored(r"(?:node=\S++ )?type=\w++ msg=audit\((\d{1,10})\.");

/// The sender, host and format of times that can be compared; None for universal time.
type Clock<'a> = Option<(&'a [u8], &'a [u8], usize)>;

/// Return the seconds that the own times of these senders' logs span; 0 if they fit into `timeframe_s`.
pub fn find_excess_span<'a>(
    logs: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    timeframe_s: i64,
    received_at: f64,
) -> i64 {
    let mut spans: HashMap<Clock, (i64, i64)> = HashMap::new();
    for (clock, second) in logs.filter_map(|(sender, log)| read_time(sender, log, received_at as i64)) {
        let span = spans.entry(clock).or_insert((second, second));
        *span = (span.0.min(second), span.1.max(second));
    }
    spans
        .values()
        .map(|(first, last)| last - first)
        .max()
        .filter(|&span_s| span_s > timeframe_s + TOLERANCE_S)
        .unwrap_or(0)
}

/// Return the log's clock, and its time on that clock in seconds since 1970.
fn read_time<'a>(sender: &'a [u8], log: &'a [u8], received_at: i64) -> Option<(Clock<'a>, i64)> {
    for (number, (format, date_groups)) in FORMATS.iter().enumerate() {
        if let Some(found) = format.find(&log[..log.len().min(MAX_SEARCHED_BYTES)]) {
            let second = to_second(&found, *date_groups, received_at)?;
            return Some(match found.group(7) {
                [] => (Some((sender, found.group(8), number)), second),
                zone => (None, second - parse_zone_s(zone).unwrap_or(0)),
            });
        }
    }
    Some((None, parse(AUDIT.find(log)?.group(1))?))
}

/// Return a date as if it were in UTC; None for an impossible one. Without a year, it gets the nearest.
fn to_second(found: &Captures, [year, month, day]: [usize; 3], received_at: i64) -> Option<i64> {
    let read = |group| parse::<i64>(found.group(group));
    let named_month =
        MONTHS.iter().position(|name| name.as_bytes() == found.group(month)).map(|index| index as i64 + 1);
    let (month, day, hour, minute, second) = (read(month).or(named_month)?, read(day)?, read(4)?, read(5)?, read(6)?);
    let this_year = DateTime::from_unix(received_at).year;
    let years = read(year).map_or(this_year - 1..=this_year + 1, |year| year..=year);
    let times = years.filter_map(|year| DateTime { year, month, day, hour, minute, second }.to_unix());
    times.min_by_key(|time| time.abs_diff(received_at))
}

/// Return None for `Z`.
fn parse_zone_s(zone: &[u8]) -> Option<i64> {
    let offset_s = parse::<i64>(zone.get(1..3)?)? * 3_600 + parse::<i64>(&zone[zone.len() - 2..])? * 60;
    Some(if zone[0] == b'-' { -offset_s } else { offset_s })
}
