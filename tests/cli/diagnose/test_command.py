"""The archive of a stopped node holds no planted secret. `tests/node/test_secrets.py` has a running node."""

from __future__ import annotations

import tarfile
from pathlib import Path

import pytest

from garrison.cli.diagnose.command import MAX_LOG_BYTES
from garrison.cli.main import main
from tests.cli.setup.test_init import KEY, init_manager

SECTIONS = """<!-- the former one: <password>PLANTED-1</password>, or PLANTED-2 -->
<auth><pasword>PLANTED-3</pasword><port>PLANTED-4</port></auth>
<integration><name>slack</name><hook_url>https://h.example/PLANTED-5</hook_url>
  <options>{"a": "PLANTED 6"}</options><!-- <api_key><![CDATA[PLANTED<7]]></api_key> --></integration>
<output><type>webhook</type><password>PLANTED&amp;8</password><token>734519</token><header x="PLANTED-9"/></output>
<wodle name="command"><command>mysql -pPLANTED-10</command></wodle>
<feeds><url>https://f.example/f?k=PLANTED-13</url><proxy>http://u:PLANTED/14@p</proxy>
  <proxy_credentials>u:48213</proxy_credentials></feeds>
<history><s3><url>s3://u:PLANTED-11@b</url></s3></history>
<output><type>PLANTED-12</type><secret>PLANTED-12</secret></output>"""
LOG = f"""PLANTED-1 PLANTED-3 'PLANTED-4' PLANTED-5 PLANTED 6 PLANTED<7 PLANTED&8 PLANTED%268 734519 {KEY}
ran mysql -pPLANTED-10; PLANTED enrollment; PLANTED-agent; PLANTED-first; {"PLANTED0" * 8}
48213 http://other:PLANTED/f@proxy:3128 http://other:PLANTED?g@proxy
Bearer PLANTED.a.b https://u:PLANTED-a@h/PLANTED-b?c=PLANTED-c "password": "x PLANTED-d" api_key=PLANTED-e
-----BEGIN PRIVATE KEY-----\nPLANTED\n-----END PRIVATE KEY-----
agent web-1 connected from 192.0.2.1"""


def archive_texts(path: Path) -> dict[str, str]:
    with tarfile.open(path) as archive:
        return {each.name.partition("/")[2]: archive.extractfile(each).read().decode() for each in archive}


@pytest.mark.parametrize("end", ["</ossec_config>", "</broken>"])
def test_the_diagnose_archive_contains_no_secrets(end: str, tmp_path: Path) -> None:
    home, path = tmp_path / "home", tmp_path / "report.tar.gz"
    assert init_manager(home) == 0
    for name, text in {
        "etc/ossec.conf": f"<ossec_config>{SECTIONS}{end}",
        "etc/shared/web/agent.conf": "<agent_config><labels><label key='a'>PLANTED-l</label></labels></agent_config>",
        "etc/authd.pass": "PLANTED enrollment",
        "etc/client.keys": "001 web-1 any PLANTED-agent",
        "etc/local_internal_options.conf": "# PLANTED\nremoted.debug=1",
        "api/configuration/api.yaml": "# PLANTED\nodd: {a: [PLANTED]}",
        "api/configuration/security/first-passwords.txt": "wazuh: PLANTED-first",
        "logs/ossec.log": f"{'PLANTED ' * (MAX_LOG_BYTES // 8)}\n{LOG}",
        ".config/garrison/contexts.json": "PLANTED",
        ".config/garrison/feeds.key": "PLANTED",
        "logs/alerts/alerts.json": "PLANTED",
    }.items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        with (home / name).open("a") as file:
            file.write(f"\n{text}\n")
    (home / "logs/api.log").symlink_to(home / "logs/alerts/alerts.json")
    command = ["diagnose", str(path), "--home", str(home)]
    assert (main(command), main(command)) == (0, 1)  # an existing file stays
    texts = archive_texts(path)
    lines = "\n".join(texts.values()).splitlines()
    assert [
        line
        for line in lines
        if "PLANTED" in line or KEY in line or {"48213", "734519", "<token>734519</token>"} & {*line.split()}
    ] == []
    assert "agent web-1 connected from 192.0.2.1" in texts["logs/ossec.log"]
    assert "does not run" in texts["missing.txt"] and "msgspec" in texts["system.json"]
    assert (
        "cannot be parsed" in texts["missing.txt"]
        if "broken" in end
        else "<port>1514<" in texts["etc/ossec.conf"]
    )
    assert path.stat().st_mode & 0o777 == 0o600


def test_diagnose_creates_an_archive_for_an_agent_home(tmp_path: Path) -> None:
    assert main(f"init agent --home {tmp_path}/a --manager m1.example".split()) == 0
    assert main(f"diagnose {tmp_path}/report --home {tmp_path}/a".split()) == 0
    texts = archive_texts(tmp_path / "report")
    assert "m1.example" in texts["etc/ossec.conf"] and "missing.txt" not in texts
