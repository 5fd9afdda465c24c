"""Syslog headers of current senders that `predecode` reads wrongly or not at all. Pure.

    <34>1 2003-10-11T22:14:15.003Z mymachine su 42 ID47 - text        RFC 5424, with or without its priority
    1 2026-12-18T15:02:53+00:00 host su 9 - -  text                   the same from rsyslog, which adds a blank
    2022-12-19T15:02:53.288123456+0000 host sshd[7]: text             RFC 3339 with any fraction and zone
    Dec 18 15:02:58 sshd[12]: text                                    no host: busybox, HAProxy over UDP, ESXi
    Dec 18 15:02:58 host auth.info sshd[12]: text                     facility and level: files of busybox
    Dec 18 15:02:58 relay 1 2026-12-18T15:02:53Z host su 9 - - text   a relay's header before the sender's own
    Oct 3 17:34:08 host prog: text                                    a day without padding
    2026-12-18T15:02:53Z host su 9 - - text                           RFC 5424 without its version: files of vCenter
    2026-12-18T15:02:53Z info hostd[9] [Originator@6876] text         a level and no colon: files of vSphere
    Oct 03 2018 17:34:08 host prog: text                              a year after the day
    Oct 10 2026 12:34:56 host : %ASA-4-106023: text                   no program: Cisco ASA
    May 01 2026 09:24:32Z host %FTD-6-113005: text                    a zone after such a time: Cisco FTD
    Dec 29 10:00:01 fe80::1 prog: text                                a host that is an IPv6 address
    <34>Dec 29 10:00:01 host prog: text                               a priority that no receiver removed
    2026-12-18 15:22:52,009 fail2ban.actions    [1452]: text          no host: Python's logging
    Wed 2026-12-18 15:02:58 UTC host sshd[12]: text                   other times before a process id: journalctl
    <189>52: Oct 10 12:34:56.789 UTC: host LEEF:2.0|text              any of these parts before a device's format

`predecode` cuts at fixed positions, as stock decoders expect, so it cuts some of these in the middle of a word.
Source: RFC 5424 6; RFC 3164 4.1; RFC 3339 5.6; docs/protocol/decoding.md 2.1; output of the named programs.
"""

from __future__ import annotations

import re

from tests.oracle.analysis.predecode import Header

_RFC3339_TIME = rb"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?"
_RFC3164_TIME = rb"[A-Z][a-z]{2} [ \d]?\d (?:\d{4} )?\d\d:\d\d:\d\d(?: \d{4})?"
_NAME = rb"[A-Za-z0-9()\-./@_]++"
_IPV6 = rb"(?=[0-9A-Fa-f]*:[0-9A-Fa-f]*:)[0-9A-Fa-f:.]++(?:%[A-Za-z0-9]++)?"
_LEVEL_WORD = rb"(?:TRACE|DEBUG|INFO|NOTICE|WARN|WARNING|ERROR|CRITICAL|SEVERE|FATAL)\b"
"""Matches a log level. Many applications write a level where syslog has the host; such logs are not syslog."""
_LEVEL = re.compile(_LEVEL_WORD)
_ESXI_LEVEL = rb"[A-Z][a-z]\(\d{1,3}\) "
_HOST = rb"(?!" + _LEVEL_WORD + rb"|" + _ESXI_LEVEL + rb")(?:" + _IPV6 + rb"|" + _NAME + rb")"
_FACILITY = (
    rb"(?:kern|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|local[0-7])"
    rb"\.(?:emerg|alert|crit|err|warn|notice|info|debug) "
)
_NGINX_HOST = _NAME + rb' (?=\w++: (?:[0-9a-f.:]++ - |\d{4}/\d\d/\d\d |\{"))'
"""Matches the extra host name that nginx writes, which may differ from the name that the syslog daemon puts before it."""
_UNIFI_MODEL = rb"[0-9a-f]{12},[\w.+-]++: (?:: )?"
"""Matches the MAC address, model and firmware that UniFi access points and switches write before the program name."""
_PRIORITY = rb"(?:<\d{1,3}>)?"
_STRUCTURED = rb'(?:-|(?>(?:\[(?>(?:[^"\]\\]|\\.|"(?>(?:[^"\\]|\\.)*)")*)\])+))'

_SYSLOG = re.compile(
    _PRIORITY
    + rb"(?P<stamp>"
    + _RFC3339_TIME
    + rb"|"
    + _RFC3164_TIME
    + rb") {1,2}(?:"
    # a host (nginx writes it twice) and its program; Cisco and CEF messages have no program
    + rb"(?P<host>"
    + _HOST
    + rb") (?:(?P=host) |"
    + _FACILITY
    + rb"|"
    + _ESXI_LEVEL
    + rb"|"
    + _NGINX_HOST
    + rb"|"
    + _UNIFI_MODEL
    + rb")?(?:: (?=%)|(?=CEF:\d)|(?P<program>"
    + _NAME
    + rb")\]?(?:\[\d++\])?: ?)"
    # no host; files of ESXi have a level and a priority instead
    + rb"|(?:"
    + _ESXI_LEVEL
    + rb")?(?!"
    + _LEVEL_WORD
    + rb")(?P<lone>"
    + _NAME
    + rb")(?:\[\d++\]: ?|: ))"
)
_RFC5424_HEADER = re.compile(
    _PRIORITY
    + rb"(?:1 |(?=\d\S++ \S++ [A-Za-z][\w./-]*+ (?:\d++|-) - - ))(-|"
    + _RFC3339_TIME
    + rb") (-|[^ ]{1,255}) (-|[^ ]{1,48}) [^ ]{1,128} [^ ]{1,32} "
    + _STRUCTURED
    + rb"(?: (?:\xef\xbb\xbf)? ?|\Z)",
    re.DOTALL,
)
_RELAYED = re.compile(
    _PRIORITY
    + rb"(?:"
    + _RFC3339_TIME
    + rb"|"
    + _RFC3164_TIME
    + rb") "
    + _HOST
    + rb" (?=<\d{1,3}>|1 \d{4}-|\d{4}-\d\d-\d\dT|[A-Z][a-z]{2} [ \d]?\d \d\d:\d\d:\d\d )"
)
_VSPHERE = re.compile(rb"(" + _RFC3339_TIME + rb") [a-z]++ (" + _NAME + rb")\[\w++\] (?=\[Originator@)")
_PYTHON = re.compile(
    rb"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}) ((?=\w++\.|\S++  )" + _NAME + rb") ++\[\d++\]: "
)
_TAGGED = re.compile(
    _PRIORITY
    + rb"(?P<stamp>(?:[A-Z][a-z]{2} )?(?:"
    + _RFC3164_TIME
    + rb"|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d++)?(?: (?:UTC|[A-Z]{1,3}T))?) (?:"
    + _FACILITY
    + rb"|(?P<host>"
    + _HOST
    + rb") )(?P<program>[a-z][\w./-]*+)\[\d++\]: "
)
_DEVICE = re.compile(
    _PRIORITY
    + rb"(?:\d++: |:|1 )?(?:[*.]?(?P<stamp>"
    + _RFC3339_TIME
    + rb"|"
    + _RFC3164_TIME
    + rb")(?:\.\d++)?(?:Z|[+-]\d\d:?\d\d| (?:UTC|[A-Z]{1,3}T))?:? ++"
    # a second time; rsyslog takes its start for a program and adds a blank
    + rb"(?:(?:[\w.-]++ )?\d{4}-\d\d-\d\dT\d\d: ?[\d:.,Z+-]++ )?)?(?:(?P<host>"
    + _HOST
    # a UniFi name may contain blanks
    + rb"(?:(?: [\w-]++){1,3}(?= CEF:0\|Ubiquiti))?):? ++)?(?:: )?"
    # CEF, LEEF, Cisco, FortiGate, Check Point, PAN-OS, MikroTik
    + rb"(?=CEF: ?\d\||LEEF: ?\d|%[A-Z]++-|(?:date|logver|timestamp|eventtime)=\d|devname="
    + rb"|time=\d++[|:]|\d*+,\d{4}/\d\d/|[a-z0-9]++,(?:info|warning|error)[, ])"
)

_FIRST_BYTES = frozenset(b"<0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ")


def parse_syslog_or_device_header(message: bytes, *, skip_device_headers: bool = False) -> Header | None:
    """Parse a syslog or network device header from `message`. Returns None if no known header format matches.

    With `skip_device_headers`, a message without a syslog header is not searched for a device header.
    """
    header = _parse_syslog_header(message)
    if header is None and skip_device_headers:
        return None
    if header is not None:
        program = header.program_name or b""
        if program not in (b"CEF", b"LEEF") and not program[:4].isdigit():
            return header
    match = _DEVICE.match(message)
    if match is not None and match.end():
        return Header(message[match.end() :], match["stamp"], match["host"], None, False)
    match = _TAGGED.match(message)
    if match is None:
        return header
    return Header(message[match.end() :], match["stamp"], match["host"], match["program"], False)


def find_real_host(message: bytes, header: Header) -> bytes | None:
    """Return the host of a header that `predecode` cut, or None if that word is probably a part of the text.

    Applications write other times than syslog does, and then a level or any word. So such a time needs a program too.
    """
    host = header.hostname
    if host is None or header.timestamp is None or message[3:4] == b" ":
        return host
    return None if header.program_name is None or _LEVEL.fullmatch(host.upper()) else host


def _parse_syslog_header(message: bytes) -> Header | None:
    if not message or message[0] not in _FIRST_BYTES:
        return None
    first = message[:1]
    if first.isupper():
        if message[3:4] != b" ":
            return None
    elif message[19:20] == b",":
        match = _PYTHON.match(message)
        return None if match is None else Header(message[match.end() :], match[1], None, match[2], True)
    elif first != b"<" and message[10:11] != b"T" and not message.startswith(b"1 "):
        return None
    relayed = _RELAYED.match(message)
    if relayed is not None:
        inner = _parse_single_syslog_header(message[relayed.end() :])
        if inner is not None:
            return inner
    return _parse_single_syslog_header(message)


def _parse_single_syslog_header(message: bytes) -> Header | None:
    """Parse an RFC 5424, classic syslog or vSphere header at the start of `message`; return None if none matches."""
    match = _RFC5424_HEADER.match(message)
    if match is not None:
        timestamp, host, program = (None if text == b"-" else text for text in match.groups())
        return Header(message[match.end() :], timestamp, host, program, True)
    match = _SYSLOG.match(message)
    if match is None:
        match = _VSPHERE.match(message)
        return None if match is None else Header(message[match.end() :], match[1], None, match[2], True)
    end = match.end()
    follows_byte = end - match.end("program") != 1  # the same rule as in `predecode` for `prog:text`
    return Header(
        message[end:], match["stamp"], match["host"], match["program"] or match["lone"], follows_byte
    )
