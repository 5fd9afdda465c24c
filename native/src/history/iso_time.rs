//! Reads the time of an alert: a calendar date of ISO 8601 with an optional time and zone, with or without separators.

use crate::calendar::DateTime;
use crate::system::find_utc_offset_s;
use crate::text::{is_number, skip_while};

/// Return the Unix time in microseconds; None for another form. A time without a zone is local.
pub fn parse_time_us(mut text: &[u8]) -> Option<i64> {
    let rest = &mut text;
    let year = take_number(rest, 4)?;
    let [month, day] = take_parts(rest, b"-");
    let (month, day) = (month?, day?);
    let ([hour, minute, second], microsecond) = match rest.split_first() {
        Some((_separator, time)) => {
            *rest = time;
            take_clock(rest)?
        }
        None => ([0; 3], 0),
    };
    let shown_s = DateTime { year, month, day, hour, minute, second }.to_unix()?;
    let offset_s = match *rest {
        [] => find_utc_offset_s(shown_s - find_utc_offset_s(shown_s)),
        b"Z" => 0,
        [b'+', zone @ ..] => parse_offset_s(zone)?,
        [b'-', zone @ ..] => -parse_offset_s(zone)?,
        _ => return None,
    };
    Some((shown_s - offset_s) * 1_000_000 + microsecond)
}

fn parse_offset_s(mut zone: &[u8]) -> Option<i64> {
    let ([hours, minutes, seconds], _) = take_clock(&mut zone)?;
    Some(hours * 3_600 + minutes * 60 + seconds).filter(|&offset_s| zone.is_empty() && offset_s < 86_400)
}

/// Take the hour, and any minute, second and microsecond.
fn take_clock(rest: &mut &[u8]) -> Option<([i64; 3], i64)> {
    let hour = take_number(rest, 2)?;
    let [minute, second] = take_parts(rest, b":").map(|part| part.unwrap_or(0));
    let [b'.' | b',', fraction @ ..] = *rest else { return Some(([hour, minute, second], 0)) };
    let digits = skip_while(fraction, 0, |byte| byte.is_ascii_digit());
    let microsecond = take_number(&mut &fraction[..], digits.min(6))? * 10i64.pow(6 - digits.min(6) as u32);
    *rest = &fraction[digits..];
    Some(([hour, minute, second], microsecond))
}

/// Take up to two numbers of two digits. Either both have the `separator` before them, or none.
fn take_parts(rest: &mut &[u8], separator: &[u8]) -> [Option<i64>; 2] {
    let separator = if rest.starts_with(separator) { separator } else { b"" };
    [(); 2].map(|()| {
        let mut after = rest.strip_prefix(separator)?;
        take_number(&mut after, 2).inspect(|_| *rest = after)
    })
}

fn take_number(rest: &mut &[u8], length: usize) -> Option<i64> {
    let (digits, after) = rest.split_at_checked(length).filter(|(digits, _)| is_number(digits))?;
    *rest = after;
    Some(digits.iter().fold(0, |number, digit| 10 * number + i64::from(digit - b'0')))
}
