"""Configurations for nginx and HAProxy: their contents, and the values that are refused."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.balance.proxy_conf import (
    STREAM_MODULE,
    BalancedNode,
    BalancerOptions,
    render_haproxy_conf,
    render_nginx_conf,
)
from garrison.core.errors import Refused

Make = Callable[[Sequence[BalancedNode], BalancerOptions], str]

NODES = [
    BalancedNode(name="worker-1", address="127.0.1.210", answers_checks=True, takes_udp=True),
    BalancedNode(name="worker-2", address="2001:db8::2", can_enroll=False),
]
IPV6_NODES = [replace(NODES[0], address="::1"), replace(NODES[1], takes_udp=True)]


def test_proxy_routes_agent_traffic_to_all_nodes_and_enrollment_only_to_enrolling_nodes() -> None:
    text = render_nginx_conf(NODES, BalancerOptions(bind="127.0.1.120"))
    assert text.count("server 127.0.1.210:1514 ") == 2 and text.count("server [2001:db8::2]:1514 ") == 1
    assert text.count("server 127.0.1.210:1515 ") == 1 and "[2001:db8::2]:1515" not in text
    assert "listen 127.0.1.120:1514;" in text and "proxy_protocol on" not in text
    assert render_nginx_conf(NODES, BalancerOptions(send_proxy=True)).count("proxy_protocol on;") == 3
    text = render_haproxy_conf(NODES, BalancerOptions(send_proxy=True))
    assert all(
        line.endswith(" send-proxy-v2") for line in text.splitlines() if line.startswith("    server ")
    )
    assert "server worker-2 [2001:db8::2]:1514 " in text and "server worker-1 127.0.1.210:1515 " in text
    assert "[2001:db8::2]:1515" not in text


def test_nginx_upstreams_declare_shared_memory_zones() -> None:
    """Without a zone, each worker process counts the connections alone and chooses another emptiest node."""
    text = render_nginx_conf(NODES, BalancerOptions())
    assert "zone garrison_agents" in text and "zone garrison_enrollment" in text


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
@pytest.mark.parametrize(
    ("node", "how"),
    [
        (BalancedNode(name="a;b", address="10.0.0.1"), BalancerOptions()),
        (BalancedNode(name="a", address="10.0.0.1;\nx"), BalancerOptions()),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(bind="0.0.0.0; }")),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(folder=Path("/tmp/x;y"))),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(folder=Path("/tmp/x y"))),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(folder=Path("/tmp/$x"))),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(folder=Path("tmp"))),
        (BalancedNode(name="a", address="fe80::1%x;}"), BalancerOptions()),
        (BalancedNode(name="a", address="fe80::1%eth0"), BalancerOptions()),
        (BalancedNode(name="a", address="::::"), BalancerOptions()),
        (BalancedNode(name="a\n", address="10.0.0.1"), BalancerOptions()),
        (BalancedNode(name="a", address="10.0.0.1", agent_port=0), BalancerOptions()),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(agent_port=65536)),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(agent_port=1515)),
        (BalancedNode(name="a", address="10.0.0.1"), BalancerOptions(bind="a.example")),
    ],
)
def test_values_that_would_inject_configuration_are_refused(
    make: Make, node: BalancedNode, how: BalancerOptions
) -> None:
    with pytest.raises(Refused):
        make([node], how)


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
def test_generating_a_load_balancer_config_fails_if_two_nodes_have_the_same_name(make: Make) -> None:
    with pytest.raises(Refused, match="two nodes have the same name"):
        make([NODES[0], NODES[0]], BalancerOptions())


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
def test_enrollment_backend_is_omitted_when_no_node_offers_enrollment(make: Make) -> None:
    text = make(NODES[1:], BalancerOptions())
    assert "Enrollment: no node offers it" in text and "1515" not in text


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
def test_offline_node_remains_an_enabled_backend_unless_its_address_is_a_dns_name(make: Make) -> None:
    down = BalancedNode(name="m3", address="10.0.0.3", note="it does not run now", is_down=True)
    text = make([NODES[0], down, replace(down, name="m4", address="m4.example")], BalancerOptions())
    for port in (1514, 1515):
        (line,) = [line for line in text.splitlines() if f"10.0.0.3:{port}" in line]
        assert line.strip().startswith("server ") and line.endswith("it does not run now")
        assert " down" not in line and "disabled" not in line
        (line,) = [line for line in text.splitlines() if f"m4.example:{port}" in line]
        assert line.strip().startswith("# server "), (
            "a name that does not resolve keeps a balancer from starting"
        )


def test_haproxy_config_sets_no_fixed_maxconn() -> None:
    """A fixed number above the limit would prevent a start by an ordinary user."""
    assert "maxconn" not in render_haproxy_conf(NODES, BalancerOptions())


def test_nginx_config_uses_round_robin_instead_of_least_conn() -> None:
    assert "least_conn;" not in render_nginx_conf(NODES, BalancerOptions())


def test_nginx_config_proxies_udp_only_to_nodes_that_accept_udp() -> None:
    udp = render_nginx_conf(NODES, BalancerOptions()).split("upstream garrison_agents_udp")[1]
    assert "listen 0.0.0.0:1514 udp reuseport;" in udp and "[2001:db8::2]" not in udp
    assert "udp" not in render_nginx_conf(NODES[1:], BalancerOptions())


def test_haproxy_closes_sessions_of_a_down_node_only_if_it_health_checks_the_enrollment_port() -> None:
    lines = render_haproxy_conf(NODES, BalancerOptions()).splitlines()
    ending, backup = [line for line in lines if "on-marked-down shutdown-sessions" in line]
    assert " backup track worker-1 " in backup and backup.endswith('agent-send "weight backup\\n"')
    assert "server worker-1 " in ending and "check port 1515 " in ending


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
def test_generated_config_does_not_depend_on_the_order_of_the_nodes(make: Make) -> None:
    how = BalancerOptions(hash_by_client=True)
    assert make(NODES, how) == make(NODES[::-1], how)


def test_haproxy_server_ids_are_unique_and_stable_when_nodes_are_added() -> None:
    def ids(names: list[str]) -> dict[str, str]:
        nodes = [BalancedNode(name=name, address="10.0.0.1") for name in names]
        return dict(re.findall(r"server (\S+) \S+ id (\d+)", render_haproxy_conf(nodes, BalancerOptions())))

    assert ids(["b", "c"]).items() < ids(["a", "b", "c"]).items()
    assert len(set(ids([f"node{number}" for number in range(3000)]).values())) == 3000


def test_haproxy_defaults_to_leastconn_and_hash_by_client_enables_source_ip_hashing() -> None:
    assert "hash $remote_addr consistent;" in render_nginx_conf(NODES, BalancerOptions(hash_by_client=True))
    assert "balance leastconn" in render_haproxy_conf(NODES, BalancerOptions())
    assert "balance source" in render_haproxy_conf(NODES, BalancerOptions(hash_by_client=True))


@given(st.text(max_size=12), st.text(max_size=12), st.text(max_size=12))
def test_no_node_name_can_inject_a_configuration_line(name: str, address: str, bind: str) -> None:
    plain = render_nginx_conf([BalancedNode(name="a", address="10.0.0.1")], BalancerOptions()).count("\n")
    try:
        text = render_nginx_conf([BalancedNode(name=name, address=address)], BalancerOptions(bind=bind))
    except Refused:
        return
    assert text.count("\n") == plain and text.count("{") == text.count("}") == 6


def test_generating_an_nginx_config_fails_if_the_node_list_is_empty() -> None:
    with pytest.raises(Refused, match="no node is alive"):
        render_nginx_conf([], BalancerOptions())


@pytest.mark.skipif(
    not Path(STREAM_MODULE).exists(), reason="nginx with its stream module is not installed (make deps)"
)
@pytest.mark.parametrize(
    ("nodes", "how"),
    [
        (NODES, BalancerOptions(bind="127.0.1.121")),
        (IPV6_NODES, BalancerOptions(bind="::1", hash_by_client=True, send_proxy=True)),
        (NODES[1:], BalancerOptions(bind="127.0.1.121")),
        ([NODES[0], replace(NODES[1], closed="this node is drained: so it is")], BalancerOptions()),
    ],
)
def test_nginx_accepts_the_configuration(
    nodes: list[BalancedNode], how: BalancerOptions, tmp_path: Path
) -> None:
    nginx = shutil.which("nginx", path="/usr/sbin:/usr/bin")
    assert nginx is not None
    conf = tmp_path / "nginx.conf"
    conf.write_text(render_nginx_conf(nodes, replace(how, folder=tmp_path)))
    done = subprocess.run(
        [nginx, "-t", "-e", tmp_path / "e.log", "-c", conf], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.skipif(
    shutil.which("haproxy", path="/usr/sbin:/usr/bin") is None, reason="haproxy is not installed"
)
@pytest.mark.parametrize(
    "how", [BalancerOptions(), BalancerOptions(bind="::", hash_by_client=True, send_proxy=True)]
)
def test_haproxy_accepts_the_configuration(how: BalancerOptions, tmp_path: Path) -> None:
    haproxy = shutil.which("haproxy", path="/usr/sbin:/usr/bin")
    assert haproxy is not None
    conf = tmp_path / "haproxy.cfg"
    nodes = [*IPV6_NODES, replace(NODES[0], name="w.3", closed="this node is drained: so it is")]
    conf.write_text(render_haproxy_conf(nodes, replace(how, folder=tmp_path)))
    done = subprocess.run([haproxy, "-c", "-f", conf], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("make", [render_nginx_conf, render_haproxy_conf])
def test_a_drained_node_appears_as_a_disabled_backend_in_the_load_balancer_config(make: Make) -> None:
    nodes = [NODES[0], replace(NODES[1], closed="drained\nlisten evil", can_enroll=True)]
    text = make(nodes, BalancerOptions())
    mark = " down;  # worker-2, drained" if make is render_nginx_conf else " disabled  # drained"
    (line,) = [line for line in text.splitlines() if "[2001:db8::2]:1514" in line]
    assert mark in line and "evil" in line, "a text of another node starts no line of its own"
    assert "[2001:db8::2]:1515" in text and " down" not in text.split("[2001:db8::2]:1515")[1]
    with pytest.raises(Refused, match="worker-1: full; worker-2: drained"):
        make([replace(NODES[0], closed="full"), replace(NODES[1], closed="drained")], BalancerOptions())
