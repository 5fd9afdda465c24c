"""Converts text logs of web servers, proxies, DNS servers, FortiGate and syslog to records that Sigma rules can match.
Pure.

Most formats are read from the log itself, because rulesets differ in the fields that their decoders extract.
Source: the Sigma specification 2.1, appendix "taxonomy"; the default log formats of each program.
"""

from __future__ import annotations

import re

from garrison.analysis.event import Event
from tests.oracle.sigma.record import (
    SEPARATOR,
    WHOLE_TEXT,
    RecordReader,
    SigmaRecord,
    normalize_field_name,
)

_QUOTED = rb'"((?:[^"\\]|\\.)*)"'
_ACCESS = re.compile(
    rb'(?:([^\s:]++):\d++ )?(\S++) \S++ ([^\["]{1,256}) \[\d\d/[^\]]++\] %b (\d{3}) \S++(?: %b %b)?'
    % (_QUOTED, _QUOTED, _QUOTED)
)
_SQUID = re.compile(
    rb"(?:\d++\.\d{3} ++)?\d++ (\S++) [A-Z_]++/(\d{3}) \d++ (\S++) (\S++) (\S++) [A-Z_]++/(\S++)"
)
_SQUID_RESULT = re.compile(rb" (?:TCP|NONE)[A-Z_]*+:[A-Z_]")
_URL = re.compile(rb"(?:[A-Za-z]++://)?(?:[^/?@]*+@)?(\[[^\]]*+\]|[^/?:]*+)[^/?]*+(.*)", re.DOTALL)
_REQUEST_FIELDS = """c-ip src_ip cs-username cs-method sc-status cs-referer cs-referrer cs-user-agent c-useragent
    cs-host r-dns c-uri cs-uri c-uri-stem cs-uri-stem c-uri-query cs-uri-query c-uri-extension dst_ip"""
_HEADERS = (b"cs-host", b"cs-cookie", b"cs-referer", b"cs-referrer", b"cs-user-agent", b"c-useragent")

_QUERIES = {
    b"dnsmasq": re.compile(rb"query\[(?P<type>\w++)\] (?P<name>\S++) from (?P<ip>\S+)"),
    b"unbound": re.compile(rb"\] (?:info|query): (?P<ip>\S++) (?P<name>\S++) (?P<type>\w++) IN$"),
    b"named": re.compile(
        rb"client (?:@\S++ )?(?P<ip>[^\s#]++)#\d++\S*+ \(\S++ (?:view \S++ )?query: (?P<name>\S++) IN (?P<type>\w+)"
    ),
}
_FORTIGATE_PAIR = re.compile(rb"(?<!\S)(\w++)=(?:%b|(\S*+))" % _QUOTED)

_SYSLOG = ("linux", "linux/syslog", "linux/auth")
_SERVICES = {
    **dict.fromkeys((b"sshd", b"sshd-session", b"sshd-auth"), "linux/sshd"),
    **dict.fromkeys((b"sudo", b"sudo-rs"), "linux/sudo"),
    **dict.fromkeys((b"cron", b"crond", b"crontab"), "linux/cron"),
    **dict.fromkeys((b"clamd", b"clamonacc", b"freshclam"), "linux/clamav"),
    b"vsftpd": "linux/vsftpd",
    b"guacd": "linux/guacamole",
}
_ERROR_LOGS = {b"apache-errorlog": "apache", b"nginx-errorlog": "nginx"}


def collect_decoded_fields(event: Event) -> dict[bytes, bytes]:
    """Return the event's log and decoded fields as Sigma record values, adding the usual Sigma and ECS names for users
    and addresses.
    """
    source, target = event.static.get("srcip", b""), event.static.get("dstip", b"")
    user = event.static.get("dstuser", b"")
    return {
        b"computer": event.hostname,
        b"user": user,
        b"user.name": user,
        b"sourceip": source,
        b"source.ip": source,
        b"destinationip": target,
        b"destination.ip": target,
        b"programname": event.program_name or b"",
        **{normalize_field_name(name): value for name, value in event.by_name.items()},
        **{normalize_field_name(name.encode()): value for name, value in event.static.items()},
        WHOLE_TEXT: event.log if event.extra is None else event.full_log,  # a path has no JSON escapes there
    }


def _convert_syslog_event_to_sigma(event: Event) -> list[SigmaRecord]:
    sources: tuple[str, ...] = ()
    if event.program_name is not None:
        service = _SERVICES.get(event.program_name.lower())
        sources = (*_SYSLOG, service) if service else _SYSLOG
    if event.decoder is not None and event.decoder.name in _ERROR_LOGS:
        sources = (*sources, _ERROR_LOGS[event.decoder.name])
    # Keywords also name the program, which stands in the header.
    return (
        [SigmaRecord(sources, collect_decoded_fields(event) | {WHOLE_TEXT: event.full_log})]
        if sources
        else []
    )


def _convert_access_log_to_sigma(event: Event) -> list[SigmaRecord]:
    source, static = "webserver", event.static
    host = referrer = agent = server = b""
    if match := _ACCESS.match(event.log):
        host, client, user, request, status, referrer, agent = match.groups(b"")
        method, _, url = (request.rpartition(b" HTTP/")[0] or request).partition(b" ")
        if _SQUID_RESULT.match(event.log, match.end()):
            source = "proxy"
    elif match := _SQUID.match(event.log):
        source = "proxy"
        client, status, method, url, user, server = match.groups()
    elif event.category == "web-log" and "url" in static and "id" in static:
        client, user, method = (static.get(name, b"") for name in ("srcip", "srcuser", "protocol"))
        url, status = static["url"], static["id"]
        referrer, agent = event.by_name.get(b"referrer", b""), event.by_name.get(b"user_agent", b"")
    else:
        return []
    values = {
        WHOLE_TEXT: event.log,
        b"cs-username": user,
        b"cs-method": method,
        b"sc-status": status,
        b"dstip": server,
        **dict.fromkeys((b"c-ip", b"srcip"), client),
        **dict.fromkeys((b"cs-referer", b"cs-referrer"), referrer),
        **dict.fromkeys((b"cs-user-agent", b"c-useragent"), agent),
    }
    values |= _split_url_into_fields(url, host)
    # A format with the header shows `-` if the client sent none.
    return [SigmaRecord((source,), values, tuple(key for key in _HEADERS if not values.get(key)))]


def _split_url_into_fields(url: bytes, host: bytes) -> dict[bytes, bytes]:
    """Split a URL into Sigma's web log fields.

    The URI fields hold two values, with and without the host, because public Sigma rules expect either. Likewise, the
    query fields hold the query with and without the path.
    """
    match = _URL.match(url)
    assert match is not None
    target = match[2]
    path, _, query = target.partition(b"?")
    _, dot, extension = path.rpartition(b"/")[2].rpartition(b".")
    return {
        **dict.fromkeys((b"cs-host", b"r-dns"), match[1] or host),
        **dict.fromkeys((b"c-uri", b"cs-uri"), _join_as_multi_value_field(url, target)),
        **dict.fromkeys((b"c-uri-stem", b"cs-uri-stem"), path),
        **dict.fromkeys((b"c-uri-query", b"cs-uri-query"), _join_as_multi_value_field(target, query)),
        b"c-uri-extension": extension if dot else b"",
    }


def _join_as_multi_value_field(whole: bytes, part: bytes) -> bytes:
    return whole + SEPARATOR + part if part and part != whole else whole


def _convert_dns_query_log_to_sigma(event: Event) -> list[SigmaRecord]:
    if event.log.startswith(b"{"):
        return []
    for program, pattern in _QUERIES.items():
        if event.program_name in (program, None) and (match := pattern.search(event.log)):
            query = match["name"].removesuffix(b".")
            values = {b"query": query, b"recordtype": match["type"], b"srcip": match["ip"]}
            return [SigmaRecord(("dns",), values, (b"answer",))]
    return []


def _convert_fortigate_log_to_sigma(event: Event) -> list[SigmaRecord]:
    log = event.full_log
    if b' type="event"' not in log or b" logid=" not in log:
        return []
    values = {
        normalize_field_name(name): quoted or bare for name, quoted, bare in _FORTIGATE_PAIR.findall(log)
    }
    return [SigmaRecord(("fortigate/event",), values)]


READERS = (
    RecordReader(
        _convert_syslog_event_to_sigma, dict.fromkeys([*_SYSLOG, *_SERVICES.values(), *_ERROR_LOGS.values()])
    ),
    RecordReader(_convert_access_log_to_sigma, {"webserver": _REQUEST_FIELDS, "proxy": _REQUEST_FIELDS}),
    RecordReader(_convert_dns_query_log_to_sigma, {"dns": "query record_type src_ip"}),
    RecordReader(_convert_fortigate_log_to_sigma, {"fortigate/event": None}),
)
