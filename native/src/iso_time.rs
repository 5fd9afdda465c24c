//! Reads the time of an alert: a calendar date of ISO 8601, with an optional time and offset.

use crate::calendar::DateTime;
use crate::text::{is_number, skip_while};

const MICROS: i64 = 1_000_000;

#[derive(Debug)]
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_gives_its_unix_time() {
        for (text, second, micros) in [
            ("2001-09-09T01:46:40Z", 1_000_000_000, 0),
            ("20010909T014640Z", 1_000_000_000, 0),
            ("2001-09-09 07:16:40.5+05:30", 1_000_000_000, 500_000),
            ("2001-09-08T17:46:40,123456789-0800", 1_000_000_000, 123_456),
            ("1970-01-01T02+01", 3_600, 0),
            ("1970-01-01é00:01Z", 60, 0),
            ("0001-01-01T00:00Z", -62_135_596_800, 0),
            ("9999-12-31T23:59:59.99999999999999999999Z", 253_402_300_799, 999_999),
        ] {
            let time = IsoTime::parse(text).expect(text);
            assert_eq!(time.to_unix_us(|_| panic!("{text} has an offset")), second * MICROS + micros, "{text}");
        }
    }

    #[test]
    fn a_time_without_an_offset_is_local() {
        let find_offset_s = |shown| if shown == 86_400 { 3_600 } else { 0 };
        assert_eq!(IsoTime::parse("1970-01-02").unwrap().to_unix_us(find_offset_s), 82_800 * MICROS);
    }

    #[test]
    fn another_form_is_refused() {
        for text in ["", "2001-09", "2001-02-29", "2001-9-9", "2001-09-0é", "2001090é", "+001-09-09"] {
            assert!(IsoTime::parse(text).is_none(), "{text}");
        }
        for time in ["", "1", "24:00", "01:60", "01:46:60", "01:46:40.", "01:46:40.1x", "01Zx", "01+", "01+24"] {
            assert!(IsoTime::parse(&format!("2001-09-09T{time}")).is_none(), "{time}");
        }
    }
}
