"""Managers that ran alone, or in another cluster, are joined by editing `<cluster>` and restarting them."""

from __future__ import annotations

import shutil

from tests.network.site import KEY, Host, Site
from tests.support.api.client import first_password

NEW_KEY = "f" * 32
USERS = "api/configuration/security/private_key.pem"


def run_alone(site: Site, *names: str, is_disabled: bool = False) -> list[Host]:
    """Start managers with the default name. Each gets a password, an agent, a rule and a pushed configuration."""
    hosts = []
    for name in names:
        address = site.host(name).address
        hosts.append(host := site.manager(name, "--nodes", address, "--password", f"secret-of-{name}"))
        host.configure("cluster", node_name="node01", disabled="yes" if is_disabled else "no")
        rule = f'<rule id="100001" level="5"><match>{name}</match><description>own</description></rule>'
        (host.home / f"etc/rules/{name}.xml").write_text(f'<group name="own,">{rule}</group>\n')
    site.start(*hosts)
    for host in hosts:
        host.ask("add_agent", name=f"agent-of-{host.name}")
        pushed = host.home / "pushed.conf"
        pushed.write_text(f"<ossec_config><!-- {host.name} --><alerts></alerts></ossec_config>")
        succeed(host, "cluster", "config", "push", str(pushed))
        site.wait(lambda host=host: (host.home / USERS).exists() and first_password(host.home))
    return hosts


def succeed(host: Host, *words: str) -> str:
    done = host.garrison(*words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def data_of(host: Host) -> dict[str, object]:
    paths = ("etc/client.keys", "etc/authd.pass", "etc/pushed/ossec.conf", USERS)
    rules = sorted(path.name for path in (host.home / "etc/rules").iterdir())
    return {path: (host.home / path).read_text() for path in paths if (host.home / path).exists()} | {
        "": rules
    }


def restart_in(host: Host, kind: str, *members: Host, key: str = NEW_KEY) -> None:
    host.stop()
    nodes = "".join(f"<node>{member.address}</node>" for member in members)
    host.configure("cluster", key=key, node_name=host.name, node_type=kind, nodes=nodes, disabled="no")
    host.start()


def assert_joined(site: Site, master: Host, others: list[Host], before: dict[str, dict[str, object]]) -> None:
    site.wait_for_cluster(master, *others)
    site.wait_until_healthy(master, *others)
    for host in (master, *others):
        site.wait(lambda host=host: data_of(host) == before[master.name], what=f"the data on {host.name}")
    assert "Nothing is missing" in succeed(others[0], "cluster", "recover")
    assert not (master.home / "queue/former").exists()
    status = succeed(master, "cluster", "status")
    assert "node01" not in status
    assert "CRITICAL" not in master.log()
    for host in others:
        (folder,) = (host.home / "queue/former").iterdir()
        assert f"garrison import-keys {folder}/etc/client.keys" in " ".join(status.split())
        assert data_of(Host(site.network, host.name, host.address, folder)) == before[host.name]


def test_standalone_managers_joining_as_workers_adopt_the_masters_data_in_any_order(site: Site) -> None:
    master, early = run_alone(site, "m", "early")
    (late,) = run_alone(site, "late", is_disabled=True)
    early.ask("add_agent", name="second")
    site.wait(lambda: "second" in (early.home / "etc/client.keys").read_text())
    before = {host.name: data_of(host) for host in (master, early, late)}
    restart_in(early, "worker", master)
    site.wait(lambda: early.ask("status")["refusal"], what="the master still has its former key")
    assert data_of(early) == before["early"]
    restart_in(master, "master", master)
    restart_in(late, "worker", master)
    assert_joined(site, master, [early, late], before)

    (keys,) = early.home.glob("queue/former/*/etc/client.keys")
    done = early.garrison("import-keys", str(keys))
    assert "id 001 belongs to agent 'agent-of-m'" in done.stderr
    assert "1 agents added" in done.stdout and "enroll again" in done.stdout


def test_three_standalone_masters_form_a_cluster_from_first_node_data_and_survive_a_node_rename(
    site: Site,
) -> None:
    first, second, third = hosts = run_alone(site, "n1", "n2", "n3")
    before = {host.name: data_of(host) for host in hosts}
    for host in (third, second, first):
        restart_in(host, "master", *hosts, key=KEY)
    assert_joined(site, first, [second, third], before)

    third.stop()
    third.configure("cluster", node_name="renamed")
    site.start(third)
    site.wait_for_cluster(*hosts)
    site.wait_until_healthy(*hosts)
    second.kill()
    site.wait(lambda: third.ask("add_agent", name="after"), what="the renamed member makes a majority")


def test_worker_keeps_its_data_on_joining_an_empty_master_but_archives_it_if_master_has_data(
    site: Site,
) -> None:
    former, other = run_alone(site, "former", "other")
    worker = site.manager("w", "--node-type", "worker", "--nodes", former.address)
    site.start(worker)
    before = {"w": data_of(former), "other": data_of(other)}
    site.wait(lambda: data_of(worker) == before["w"])
    former.kill()
    shutil.rmtree(former.home)
    empty = site.manager("empty", "--nodes", site.host("empty").address)
    site.start(empty)
    restart_in(worker, "worker", empty, key=KEY)
    about = "alarms about agents, files, users and the configuration"
    site.wait(lambda: len(worker.ask("status")["alarms"]) == 4, what=about)
    assert data_of(worker) == before["w"]
    assert "1 agents restored from w" in succeed(empty, "cluster", "recover")

    restart_in(other, "master", other, key=KEY)
    site.wait(other.is_ready)
    restart_in(worker, "worker", other, key=KEY)
    assert_joined(site, other, [worker], before)


def test_master_keeps_its_data_when_cluster_expansion_is_reverted_and_then_repeated(
    site: Site,
) -> None:
    (master,) = run_alone(site, "m")
    worker = site.manager("w", "--node-type", "worker", "--nodes", master.address)
    members = (worker, site.host("new"), master)
    fresh = site.manager("new", "--nodes", ",".join(host.address for host in members))
    before = data_of(master)
    restart_in(master, "master", *members, key=KEY)
    site.wait(master.is_ready)
    restart_in(master, "master", master, key=KEY)
    site.start(worker)
    site.wait(lambda: data_of(worker) == before)
    for host, kind in ((master, "master"), (worker, "worker")):
        restart_in(host, kind, *members, key=KEY)
    fresh.start()
    site.wait_for_cluster(*members)
    site.wait_until_healthy(*members)
    for host in members:
        site.wait(lambda host=host: data_of(host) == before, what=f"the data on {host.name}")
        assert "CRITICAL" not in host.log() and not (host.home / "queue/former").exists()
    assert first_password(master.home) and not first_password(fresh.home)
