"""The four formats, and delivery to a real rsyslog."""

from __future__ import annotations

from contextlib import AbstractContextManager
from pathlib import Path

import orjson
import pytest

from garrison.outputs.alert import decode_alert
from garrison.outputs.destinations.syslog.formats import MAX_TEXT_BYTES, format_syslog_message
from tests.outputs.lab import Alert, OutputLab, alert
from tests.outputs.peers import certificate, program, running, trusting, wait
from tests.support.json_lines import read_rows
from tests.support.ports import free_port

FORMATS = {
    "default": 'm1 ossec: Alert Level: 12; Rule: 5710 - a|b c; Location: (web) 10.0.0.5->/var/log/auth.log; classification: syslog,sshd,pci_dss_10.2.4,; srcip: 203.0.113.9; x="1"',
    "cef": r'CEF:0|Wazuh Inc.|Wazuh|v4.14.7|5710|a\|b c|10|dvc=m1 cs1=(web) 10.0.0.5->/var/log/auth.log cs1Label=Location cat=syslog,sshd,pci_dss_10.2.4, src=203.0.113.9 spt=4022 shost=203.0.113.9 msg=x\="1"',
    "splunk": r'm1 ossec: crit=12 id=5710 description="a|b c" component="(web) 10.0.0.5->/var/log/auth.log", classification="syslog,sshd,pci_dss_10.2.4,", src_ip="203.0.113.9", src_port=4022, message="x=\"1\""',
}


def message(fields: Alert, name: str) -> bytes:
    found = decode_alert(orjson.dumps(fields), "", 0)
    assert found is not None
    return format_syslog_message(found, name, "m1")


@pytest.mark.parametrize("name", FORMATS)
def test_an_alert_is_rendered_in_each_syslog_output_format_and_truncated_if_too_long(name: str) -> None:
    found = message(alert(1, level=12, title="a|b\nc", full_log='x="1"\nmore'), name)
    assert found.decode() == f"<132>Nov  5 11:51:24 {FORMATS[name]}"
    long = message(alert(1, full_log="日" * 30_000), name)
    assert len(long) <= MAX_TEXT_BYTES and "日..." in long.decode()


def rsyslog(folder: Path, port: int, own: Path | None = None) -> AbstractContextManager[object]:
    """Write the text of each message with our header to `seen`. With `own`, demand TLS and this client certificate."""
    tls = driver = ""
    if own:
        if not any(Path("/usr/lib").glob("*/rsyslog/lmnsd_gtls.so")):
            pytest.skip("rsyslog-gnutls is not installed")
        files = {"CA": own, "Cert": own, "Key": own.with_suffix(".key")}
        tls = " ".join(f'DefaultNetstreamDriver{name}File="{path}"' for name, path in files.items())
        driver = 'StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="x509/certvalid"'
    (folder / "rsyslog.conf").write_text(f"""
        global(maxMessageSize="128k" {tls})
        module(load="imudp") input(type="imudp" address="127.0.0.1" port="{port}")
        module(load="imtcp" {driver}) input(type="imtcp" address="127.0.0.1" port="{port}")
        template(name="text" type="string" string="%msg%\\n")
        if $pri == 132 and $hostname == "m1" and $programname == "ossec" then
            action(type="omfile" file="{folder}/seen" template="text")
    """)
    return running([program("rsyslogd"), "-n", "-iNONE", "-f", folder / "rsyslog.conf"], port, folder)


@pytest.mark.parametrize("protocol", ["udp", "tcp", "tls"])
def test_rsyslog_receives_the_alerts_written_during_its_outages(tmp_path: Path, protocol: str) -> None:
    port, own = free_port(), certificate(tmp_path) if protocol == "tls" else None
    options = f"<port>{port}</port><protocol>{protocol}</protocol>{trusting(own, own) if own else ''}"
    alerts = [alert(number, full_log="two\nlines 日") for number in range(40)]
    with OutputLab(
        tmp_path, f"<syslog_output><server>127.0.0.1</server><format>json</format>{options}</syslog_output>"
    ) as lab:
        for end in (20, 40):
            assert lab.deliver(*alerts[end - 20 : end]).state == "failing"
            with rsyslog(tmp_path, port, own):
                assert lab.deliver().delivered == end
                wait(lambda end=end: read_rows(tmp_path / "seen") == alerts[:end])
                if end == 40:
                    assert lab.deliver(alert(40, full_log="x" * 70_000)).refused == (protocol == "udp")
