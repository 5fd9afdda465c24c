//! Reads the time of an alert: a calendar date of ISO 8601, with an optional time and offset.

use crate::calendar::DateTime;
use crate::text::{is_number, skip_while};

const MICROS: i64 = 1_000_000;

pub struct IsoTime {
    pub year: i64,
    /// The microseconds since 1970 as the text shows them, and its offset from UTC.
    shown_us: i64,
    offset_us: Option<i64>,
}

impl IsoTime {
    /// Return the time in a text; None for another form.
    pub fn parse(text: &str) -> Option<Self> {
        let (year, month, day, length) = match text.as_bytes() {
            date @ [_, _, _, _, b'-', _, _, b'-', _, _, ..] => (&date[..4], &date[5..7], &date[8..10], 10),
            date => (date.get(..4)?, date.get(4..6)?, date.get(6..8)?, 8),
        };
        let (year, month, day) = (parse_digits(year)?, parse_digits(month)?, parse_digits(day)?);
        let midnight = DateTime { year, month, day, hour: 0, minute: 0, second: 0 }.to_unix()? * MICROS;
        let mut rest = text[length..].chars();
        let (time, offset_us) = if rest.next().is_some() { parse_time(rest.as_str().as_bytes())? } else { (0, None) };
        Some(Self { year, shown_us: midnight + time, offset_us })
    }

    /// Return the Unix time in microseconds. Without an offset, `find_offset_s` gives that of the shown second.
    pub fn to_unix_us(&self, find_offset_s: impl FnOnce(i64) -> i64) -> i64 {
        self.shown_us - self.offset_us.unwrap_or_else(|| find_offset_s(self.shown_us.div_euclid(MICROS)) * MICROS)
    }
}

/// Return the microseconds since midnight, and those of the offset.
fn parse_time(text: &[u8]) -> Option<(i64, Option<i64>)> {
    let (local, offset) = text.split_at(skip_while(text, 0, |byte| !matches!(byte, b'Z' | b'+' | b'-')));
    let offset = match offset {
        [] => None,
        [b'Z'] => Some(0),
        [b'+', clock @ ..] => Some(parse_clock(clock)?),
        [b'-', clock @ ..] => Some(-parse_clock(clock)?),
        _ => return None,
    };
    Some((parse_clock(local)?, offset))
}

/// Return the microseconds of `HH[:MM[:SS[.fraction]]]`, which may lack its colons.
fn parse_clock(text: &[u8]) -> Option<i64> {
    let (whole, fraction) = text.split_at(skip_while(text, 0, |byte| byte != b'.' && byte != b','));
    let [hour, minute, second] = match *whole {
        [a, b] => [[a, b], *b"00", *b"00"],
        [a, b, b':', c, d] | [a, b, c, d] => [[a, b], [c, d], *b"00"],
        [a, b, b':', c, d, b':', e, f] | [a, b, c, d, e, f] => [[a, b], [c, d], [e, f]],
        _ => return None,
    };
    let parse_below = |digits: [u8; 2], limit| parse_digits(&digits).filter(|&number| number < limit);
    let seconds = parse_below(hour, 24)? * 3_600 + parse_below(minute, 60)? * 60 + parse_below(second, 60)?;
    let micros = match fraction {
        [] => 0,
        [_, digits @ ..] if is_number(digits) => {
            let digits = &digits[..digits.len().min(6)];
            parse_digits(digits)? * 10i64.pow(6 - digits.len() as u32)
        }
        _ => return None,
    };
    Some(seconds * MICROS + micros)
}

/// Return the value of a few digits.
fn parse_digits(digits: &[u8]) -> Option<i64> {
    digits.iter().try_fold(0, |number, &digit| Some(number * 10 + i64::from(char::from(digit).to_digit(10)?)))
}
