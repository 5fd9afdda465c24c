"""name=value, CEF and LEEF, and the headers that devices put before them."""

from __future__ import annotations

import pytest

from tests.analysis.lab import decode_header, decode_with_plugin
from tests.support.cost import cost_s


@pytest.mark.parametrize(
    "text", [rb'user="a\" src=1" src=2', rb'[user:"a\" src=1"; src:"2"]', rb'n=1|user=a" src\=1|src=2|']
)
def test_a_key_value_pair_escaped_inside_a_value_is_not_parsed_as_a_field(text: bytes) -> None:
    event = decode_with_plugin("KeyValue_Decoder", text)
    assert (event.static, event.by_name[b"src"]) == ({"dstuser": b'a" src=1'}, b"2")


@pytest.mark.parametrize(
    "text",
    [
        rb"CEF:0|A\|B|P|1|7|Name|5|msg=a src\=1 src=2",
        b"LEEF:1.0|A\\|B|P|1|7|msg=a src=1\tsrc=2",
        rb"LEEF:1.0|A\|B|P|1|7|msg=a src=1#011src=2",
        rb"LEEF:2.0|A\|B|P|1|7|^|msg=a src=1^src=2",
        rb"LEEF:2.0|A\|B|P|1|7|0x7c|msg=a src=1|src=2",
    ],
)
def test_cef_and_leef_escapes_and_delimiters_are_parsed(text: bytes) -> None:
    pairs = decode_with_plugin("CEF_Decoder", text).dynamic
    assert [pairs[0], *pairs[-2:]] == [(b"device.vendor", b"A|B"), (b"msg", b"a src=1"), (b"src", b"2")]


def test_an_incomplete_cef_header_is_rejected() -> None:
    assert decode_with_plugin("CEF_Decoder", b"CEF:0|A|B").refusal == "incomplete CEF or LEEF header"


@pytest.mark.parametrize("unit", [b"a", b" a", b'a="', b"\\", b"|a", b"1"])
def test_key_value_cef_and_header_parsers_finish_within_half_a_second_on_huge_logs(unit: bytes) -> None:
    text = unit * 30_000

    def read() -> object:
        return (
            decode_with_plugin("KeyValue_Decoder", text),
            decode_with_plugin("CEF_Decoder", b"CEF:0|||||||" + text),
            decode_header(text),
        )

    assert cost_s(read, 0.5) < 0.5


@pytest.mark.parametrize(
    ("header", "host"),
    [(b"<164>", None), (b"Oct 03 2018 17:34:08: ", None), (b"52: Oct  3 17:34:08.123 UTC: gate ", b"gate")],
)
def test_syslog_lines_of_network_devices_are_split_into_hostname_and_message(
    header: bytes, host: bytes | None
) -> None:
    found = decode_header(header + b"%ASA-4-106023: Deny")
    assert (found.header_host, found.program_name, found.log) == (host, None, b"%ASA-4-106023: Deny")
