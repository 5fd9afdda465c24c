"""A real OpenSearch and a real Kafka, from their Maven artifacts. The first run downloads them into `build/peers`."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from itertools import chain
from pathlib import Path

import httpx2
import pytest

from tests.outputs.peers import program, running
from tests.support.ports import free_port

HERE = Path(__file__).resolve().parent
ARTIFACTS = {
    "opensearch": (
        "org.opensearch:opensearch:2.19.6",
        "org.opensearch.plugin:transport-netty4-client:2.19.6",
        "org.apache.logging.log4j:log4j-core:2.25.4",
    ),
    "kafka": ("org.apache.kafka:kafka_2.13:3.9.1",),
}
PASSWORD = "planted-password"


def java(name: str) -> list[str]:
    """Return the Java command with the libraries of a server, or skip the test."""
    if not os.environ.get("GARRISON_JAVA_PEERS"):
        pytest.skip(f"needs a real {name}: run make test-peers")
    folder = HERE.parents[2] / "build/peers" / name
    if not (folder / "lib").exists():
        folder.mkdir(parents=True, exist_ok=True)
        names = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
        needed = "".join(
            f"<dependency>{names.format(*each.split(':'))}</dependency>" for each in ARTIFACTS[name]
        )
        project = f"<modelVersion>4.0.0</modelVersion>{names.format('test', name, 1)}<dependencies>{needed}</dependencies>"
        (folder / "pom.xml").write_text(f"<project>{project}</project>")
        subprocess.run(
            [program("mvn"), "-B", "-q", "dependency:copy-dependencies", "-DoutputDirectory=new"],
            cwd=folder,
            check=True,
        )
        (folder / "new").rename(folder / "lib")
    return [
        program("java"),
        "-Xmx600m",
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-cp",
        f"{folder}/lib/*",
    ]


@contextmanager
def opensearch(folder: Path, port: int) -> Iterator[httpx2.Client]:
    """Yield a client of a node with its data in `folder`. The end of the block kills the node."""
    settings = {
        "path.home": folder,
        "node.name": "test",
        "discovery.type": "single-node",
        "network.host": "127.0.0.1",
        "http.port": port,
        "transport.port": free_port(),
        "cluster.routing.allocation.disk.threshold_enabled": "false",
    }
    command = [*java("opensearch"), HERE / "StartOpenSearch.java", *chain(*settings.items())]
    with (
        running(command, port, folder),
        httpx2.Client(base_url=f"http://127.0.0.1:{port}", timeout=200, trust_env=False) as client,
    ):
        client.get("/_cluster/health?wait_for_status=yellow&timeout=180s").raise_for_status()
        yield client


def kafka(folder: Path, plain: int, secure: int, own: Path) -> AbstractContextManager[object]:
    """Run a broker for messages up to 50,000 bytes. The port `secure` needs TLS, the user `node` and PASSWORD."""
    command, controller, settings = java("kafka"), free_port(), folder / "kafka.properties"
    (folder / "both.pem").write_text(own.with_suffix(".key").read_text() + own.read_text())
    settings.write_text(f"""
        process.roles=broker,controller
        node.id=1
        controller.quorum.voters=1@127.0.0.1:{controller}
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://127.0.0.1:{plain},SASL_SSL://127.0.0.1:{secure},CONTROLLER://127.0.0.1:{controller}
        listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
        listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_node="{PASSWORD}";
        sasl.enabled.mechanisms=PLAIN
        ssl.keystore.type=PEM
        ssl.keystore.location={folder}/both.pem
        message.max.bytes=50000
        log.dirs={folder}/data
    """)
    if not (folder / "data").exists():
        subprocess.run(
            [*command, "kafka.tools.StorageTool", "format", "-t", "test", "-c", settings], check=True
        )
    return running([*command, "kafka.Kafka", settings], secure, folder)
