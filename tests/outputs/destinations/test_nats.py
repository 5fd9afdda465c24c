"""The output `nats` against a real server, with TLS and a login."""

from __future__ import annotations

import json
import shutil
import ssl
from pathlib import Path

import nats
import orjson

from garrison.coordination.nats.program import find_nats_server_executable
from tests.outputs.lab import OutputLab, alert
from tests.outputs.peers import certificate, running, trusting
from tests.support.ports import free_port


def test_jetstream_receives_each_alert_exactly_once_after_connection_and_login_errors(tmp_path: Path) -> None:
    port, own = free_port(), certificate(tmp_path)
    (tmp_path / "nats.conf").write_text(f"""
        listen: 127.0.0.1:{port}, max_payload: 4096, jetstream {{ store_dir: data }}
        tls {{ cert_file: server.pem, key_file: server.key, handshake_first: true }}
        authorization {{ user: node, password: planted }}
    """)
    options = (
        f"<username>node</username><password>planted</password>{trusting(own)}<start_at>beginning</start_at>"
    )
    section = f"<output><type>nats</type><server>127.0.0.1:{port}</server><subject>alerts</subject>{options}</output>"
    alerts, empty = list(map(alert, range(30))), len(orjson.dumps(alert(0, full_log="")))

    async def stream() -> list[object]:
        tls = ssl.create_default_context(cafile=own)
        async with await nats.connect(
            f"nats://node:planted@127.0.0.1:{port}", tls=tls, tls_handshake_first=True
        ) as client:
            info = await client.jetstream().add_stream(name="alerts", max_msg_size=2000)
            return [
                json.loads((await client.jetstream().get_msg("alerts", each + 1)).data)
                for each in range(info.state.messages)
            ]

    with OutputLab(tmp_path, section) as lab:
        large = [alert(0, full_log="x" * (size - empty)) for size in (3000, 4090)]
        assert lab.deliver(*large, *alerts).problem == "Connection refused"
    with running([find_nats_server_executable().path, "-c", "nats.conf"], port, tmp_path):
        with OutputLab(tmp_path, section.replace("planted", "wrong")) as lab:
            assert "Authorization Violation" in lab.deliver().problem
        with OutputLab(tmp_path, section) as lab:
            assert lab.deliver().problem == "no stream takes the subject alerts"
            assert lab.run(stream()) == [] and lab.deliver().refused == 2
        shutil.rmtree(lab.home.output_state)
        with OutputLab(tmp_path, section) as lab:
            assert lab.deliver().delivered == 30 and lab.run(stream()) == alerts
