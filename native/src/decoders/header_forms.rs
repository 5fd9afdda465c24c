//! Syslog headers of current senders that `header` reads wrongly or not at all.
//!
//! ```text
//! <34>1 2003-10-11T22:14:15.003Z mymachine su 42 ID47 - text        RFC 5424, with or without its priority
//! 1 2026-12-18T15:02:53+00:00 host su 9 - -  text                   the same from rsyslog, which adds a blank
//! 2022-12-19T15:02:53.288123456+0000 host sshd[7]: text             RFC 3339 with any fraction and zone
//! Dec 18 15:02:58 sshd[12]: text                                    no host: busybox, HAProxy over UDP, ESXi
//! Dec 18 15:02:58 host auth.info sshd[12]: text                     facility and level: files of busybox
//! Dec 18 15:02:58 relay 1 2026-12-18T15:02:53Z host su 9 - - text   a relay's header before the sender's own
//! Oct 3 17:34:08 host prog: text                                    a day without padding
//! 2026-12-18T15:02:53Z host su 9 - - text                           RFC 5424 without its version: files of vCenter
//! 2026-12-18T15:02:53Z info hostd[9] [Originator@6876] text         a level and no colon: files of vSphere
//! Oct 03 2018 17:34:08 host prog: text                              a year after the day
//! Oct 10 2026 12:34:56 host : %ASA-4-106023: text                   no program: Cisco ASA
//! May 01 2026 09:24:32Z host %FTD-6-113005: text                    a zone after such a time: Cisco FTD
//! Dec 29 10:00:01 fe80::1 prog: text                                a host that is an IPv6 address
//! <34>Dec 29 10:00:01 host prog: text                               a priority that no receiver removed
//! 2026-12-18 15:22:52,009 fail2ban.actions    [1452]: text          no host: Python's logging
//! Wed 2026-12-18 15:02:58 UTC host sshd[12]: text                   other times before a process id: journalctl
//! <189>52: Oct 10 12:34:56.789 UTC: host LEEF:2.0|text              any of these parts before a device's format
//! ```
//!
//! `header` cuts at fixed positions, as stock decoders expect, so it cuts some of these in the middle of a word.
//! Source: RFC 5424 6; RFC 3164 4.1; RFC 3339 5.6; docs/protocol/decoding.md 2.1; output of the named programs.

use bytes::Bytes;

use super::header::Header;
use crate::patterns::fixed::{Captures, Fixed};
use crate::text::{has_at, is_number};

const PRIORITY: &str = r"(?:<\d{1,3}>)?";
const RFC3339: &str = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?";
const RFC3164: &str = r"[A-Z][a-z]{2} [ \d]?\d (?:\d{4} )?\d\d:\d\d:\d\d(?: \d{4})?";
const NAME: &str = r"[A-Za-z0-9()\-./@_]++";
const IPV6: &str = r"(?=[0-9A-Fa-f]*+:[0-9A-Fa-f]*+:)[0-9A-Fa-f:.]++(?:%[A-Za-z0-9]++)?";
/// Many applications write a level where syslog has the host. Such logs are not syslog.
const LEVELS: &str = "TRACE|DEBUG|INFO|NOTICE|WARN|WARNING|ERROR|CRITICAL|SEVERE|FATAL";
const ESXI_LEVEL: &str = r"[A-Z][a-z]\(\d{1,3}\) ";
const FACILITY: &str = concat!(
    r"(?:kern|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|local[0-7])",
    r"\.(?:emerg|alert|crit|err|warn|notice|info|debug) "
);
/// The start of nginx's text. The host name in front of it may differ from the one that the syslog daemon adds.
const NGINX_START: &str = r#"(?=\w++: (?:[0-9a-f.:]++ - |\d{4}/\d\d/\d\d |\{"))"#;
/// The MAC address, model and firmware that UniFi access points and switches write before the program.
const UNIFI_MODEL: &str = r"[0-9a-f]{12},[\w.+-]++: (?:: )?";
const STRUCTURED_DATA: &str = r#"(?:-|(?:\[(?:[^"\]\\]|\\.|"(?:[^"\\]|\\.)*+")*+\])++)"#;

fn format_host() -> String {
    format!(r"(?!(?:{LEVELS})\b|{ESXI_LEVEL})(?:{IPV6}|{NAME})")
}

// The groups of each form are the time, the host and the program. `(?!)()` stands for a part that the form lacks.

static RFC5424: Fixed = Fixed::anchored_from(|| {
    let start = format!(r"(?s){PRIORITY}(?:1 |(?=\d\S++ \S++ [A-Za-z][\w./-]*+ (?:\d++|-) - - ))");
    let words = r"(?:-|([^ ]{1,255})) (?:-|([^ ]{1,48})) [^ ]{1,128} [^ ]{1,32}";
    format!(r"{start}(?:-|({RFC3339})) {words} {STRUCTURED_DATA}(?: (?:\xef\xbb\xbf)? ?|\z)")
});
/// The fourth group is a program without a host.
static SYSLOG: Fixed = Fixed::anchored_from(|| {
    // nginx writes the host twice. Cisco and CEF messages have no program.
    let addition = format!(r"(?:\2 |{FACILITY}|{ESXI_LEVEL}|{NAME} {NGINX_START}|{UNIFI_MODEL})?");
    let with_host = format!(r"({}) {addition}(?:: (?=%)|(?=CEF:\d)|({NAME})\]?(?:\[\d++\])?: ?)", format_host());
    let without_host = format!(r"(?:{ESXI_LEVEL})?(?!(?:{LEVELS})\b)({NAME})(?:\[\d++\]: ?|: )");
    format!(r"{PRIORITY}({RFC3339}|{RFC3164}) {{1,2}}(?:{with_host}|{without_host})")
});
static RELAY: Fixed = Fixed::anchored_from(|| {
    let inner = r"(?=<\d{1,3}>|1 \d{4}-|\d{4}-\d\d-\d\dT|[A-Z][a-z]{2} [ \d]?\d \d\d:\d\d:\d\d )";
    format!(r"{PRIORITY}(?:{RFC3339}|{RFC3164}) {} {inner}", format_host())
});
static VSPHERE: Fixed =
    Fixed::anchored_from(|| format!(r"({RFC3339})(?:(?!)())? [a-z]++ ({NAME})\[\w++\] (?=\[Originator@)"));
static PYTHON: Fixed = Fixed::anchored_from(|| {
    format!(r"(\d{{4}}-\d\d-\d\d \d\d:\d\d:\d\d,\d{{3}})(?:(?!)())? ((?=\w++\.|\S++  ){NAME}) ++\[\d++\]: ")
});
static TAGGED: Fixed = Fixed::anchored_from(|| {
    let time = format!(r"(?:[A-Z][a-z]{{2}} )?(?:{RFC3164}|\d{{4}}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d++)?");
    let zone = r"(?: (?:UTC|[A-Z]{1,3}T))?";
    format!(r"{PRIORITY}({time}{zone}) (?:{FACILITY}|({}) )([a-z][\w./-]*+)\[\d++\]: ", format_host())
});
static DEVICE: Fixed = Fixed::anchored_from(|| {
    let time_end = r"(?:\.\d++)?(?:Z|[+-]\d\d:?\d\d| (?:UTC|[A-Z]{1,3}T))?:? ++";
    // rsyslog takes the start of a second time for a program, and adds a blank.
    let second_time = r"(?:(?:[\w.-]++ )?\d{4}-\d\d-\d\dT\d\d: ?[\d:.,Z+-]++ )?";
    let host = format_host() + r"(?:(?: [\w-]++){1,3}(?= CEF:0\|Ubiquiti))?"; // a UniFi name may contain blanks
    // CEF, LEEF, Cisco, FortiGate, Check Point, PAN-OS, MikroTik
    let format = concat!(
        r"(?=CEF: ?\d\||LEEF: ?\d|%[A-Z]++-|(?:date|logver|timestamp|eventtime)=\d|devname=",
        r"|time=\d++[|:]|\d*+,\d{4}/\d\d/|[a-z0-9]++,(?:info|warning|error)[, ])"
    );
    let time = format!(r"(?:[*.]?({RFC3339}|{RFC3164}){time_end}{second_time})?");
    format!(r"{PRIORITY}(?:\d++: |:|1 )?{time}(?:({host}):? ++)?(?:: )?{format}")
});

fn to_header(found: &Captures, message: &Bytes, follows_byte: bool) -> Header {
    Header {
        log: message.slice(found.end()..),
        timestamp: found.share(1, message),
        hostname: found.share(2, message),
        program_name: found.share(3, message).or_else(|| found.share(4, message)),
        follows_byte,
    }
}

/// Return the header in one of the forms above. A message without a syslog header may have that of a device.
pub fn parse_header(message: &Bytes, tries_devices: bool) -> Option<Header> {
    let header = parse_syslog_header(message);
    let is_sure = header.as_ref().map_or(!tries_devices, |header| {
        let program = header.program_name.as_deref().unwrap_or_default();
        !is_format_name(program) && !is_number(&program[..program.len().min(4)])
    });
    if is_sure {
        return header;
    }
    let found = DEVICE.find(message).filter(|found| found.end() > 0).or_else(|| TAGGED.find(message));
    found.map(|found| to_header(&found, message, false)).or(header)
}

/// Return True for the start of a device's format, which looks like the name of a program.
pub fn is_format_name(program_name: &[u8]) -> bool {
    matches!(program_name, b"CEF" | b"LEEF")
}

/// Return the host of a header that `split_header` cut; None if that word is probably a part of the text.
///
/// Applications write other times than syslog does, and then a level or any word. So such a time needs a program too.
pub fn find_real_host(message: &[u8], header: &Header) -> Option<Bytes> {
    let is_level = |host: &Bytes| LEVELS.split('|').any(|level| host.eq_ignore_ascii_case(level.as_bytes()));
    let is_syslog = header.timestamp.is_none() || has_at(message, 3, " ");
    header.hostname.clone().filter(|host| is_syslog || (header.program_name.is_some() && !is_level(host)))
}

fn parse_syslog_header(message: &Bytes) -> Option<Header> {
    match message.first()? {
        b'A'..=b'Z' if has_at(message, 3, " ") => {}
        b'<' | b'0'..=b'9' if has_at(message, 19, ",") => {
            return Some(to_header(&PYTHON.find(message)?, message, true));
        }
        b'0'..=b'9' if has_at(message, 10, "T") || message.starts_with(b"1 ") => {}
        b'<' => {}
        _ => return None,
    }
    let inner = RELAY.find(message).and_then(|relay| parse_single_header(&message.slice(relay.end()..)));
    inner.or_else(|| parse_single_header(message))
}

fn parse_single_header(message: &Bytes) -> Option<Header> {
    if let Some(found) = RFC5424.find(message) {
        return Some(to_header(&found, message, true));
    }
    match SYSLOG.find(message) {
        Some(found) => Some(to_header(&found, message, found.find_end(3) != Some(found.end() - 1))),
        None => Some(to_header(&VSPHERE.find(message)?, message, true)),
    }
}
