"""The configuration files of a new home folder, with a comment for each option. Pure.

Answers are written as they were given, because the parser checks them. So numbers may be any text here.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from xml.sax.saxutils import escape

from garrison.config.sections.default_logs import JOURNALD

IDENTITY = "etc/node.identity"
"""Path of an issued identity in the home folder."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ManagerAnswers:
    """Answers for `garrison init manager`."""

    node_name: str
    node_type: str
    key: str | None
    """None when the node has an issued identity instead."""
    bind: str = "0.0.0.0"
    advertised: str | None = None
    cluster_name: str = "wazuh"
    nodes: tuple[str, ...] = ()
    port: int | str = 1516
    engine_port: int | str = 1517
    agent_port: int | str = 1514
    agent_protocol: str = "tcp"
    enroll_port: int | str = 1515
    use_password: bool = False
    hidden: bool = False
    logall: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerAnswer:
    """One manager that an agent may connect to."""

    address: str
    port: int | str = 1514


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentAnswers:
    """Answers for `garrison init agent`."""

    servers: tuple[ServerAnswer, ...]
    name: str | None = None
    logs: tuple[str, ...] = ()
    groups: str | None = None
    enroll_manager: str | None = None
    enroll_port: int | str = 1515
    manager_ca: str | None = None
    local_ip: str | None = None
    max_retries: int | str = 5
    retry_interval_s: int | str = 10
    notify_time_s: int | str = 20
    profile: str = ""
    scans: bool = False


def _yes(value: bool) -> str:
    return "yes" if value else "no"


def _proof(key: str | None) -> str:
    if key is None:
        return f"""\
    <!-- issued to this node; it replaces the cluster key -->
    <identity>{IDENTITY}</identity>
"""
    return f"""\
    <!-- the same on every node; keep it secret, because every host with this key can join the cluster -->
    <key>{escape(key)}</key>
"""


def _shown(number: int | str) -> str:
    return escape(str(number))


def _local_ip(bind: str) -> str:
    if bind in ("", "0.0.0.0", "::"):
        return "    <!-- yes: listen on all addresses; no: on those of IPv4 only -->\n    <ipv6>yes</ipv6>\n"
    return f"    <!-- the address to listen on; without it, all addresses -->\n    <local_ip>{escape(bind)}</local_ip>\n"


def _advertised(address: str | None) -> str:
    if address is None:
        return "    <!-- behind NAT, add <advertised_addr> with the address at which the others reach this node -->\n"
    return f"""\
    <!-- the address at which the others reach this node -->
    <advertised_addr>{escape(address)}</advertised_addr>
"""


def manager_conf(answers: ManagerAnswers) -> str:
    """`etc/ossec.conf` of a node."""
    nodes = "\n".join(f"      <node>{escape(node)}</node>" for node in answers.nodes)
    local_ip = _local_ip(answers.bind)
    return f"""\
<!-- Garrison: configuration of this node. It is not copied to other nodes.
     After a change, run bin/garrison-control reload or restart. -->
<ossec_config>

  <global>
    <!-- alerts as JSON, for tools: logs/alerts/alerts.json -->
    <jsonout_output>yes</jsonout_output>
    <!-- alerts as text, for people: logs/alerts/alerts.log -->
    <alerts_log>yes</alerts_log>
    <!-- every event, alert or not, as text: logs/archives/archives.log -->
    <logall>no</logall>
    <!-- every event, alert or not, as JSON: logs/archives/archives.json -->
    <logall_json>{_yes(answers.logall)}</logall_json>
    <!-- an agent counts as disconnected after this time without a message -->
    <agents_disconnection_time>15m</agents_disconnection_time>
    <!-- time from the disconnection to the alert about it -->
    <agents_disconnection_alert_time>0</agents_disconnection_alert_time>
  </global>

  <alerts>
    <!-- lowest rule level that makes an alert -->
    <log_alert_level>3</log_alert_level>
    <!-- lowest level of alerts that are marked for e-mail -->
    <email_alert_level>12</email_alert_level>
  </alerts>

  <!-- <command> and <active-response> define programs that agents run when a rule matches:
       docs/active-responses.md shows how to block an address for ten minutes -->

  <remote>
    <!-- secure: for agents -->
    <connection>secure</connection>
    <!-- the port that agents connect to -->
    <port>{_shown(answers.agent_port)}</port>
    <!-- tcp, udp or both as tcp,udp -->
    <protocol>{escape(answers.agent_protocol)}</protocol>
{local_ip}    <!-- seconds of silence after which a second connection of an agent replaces the first; 0: never -->
    <connection_overtake_time>60</connection_overtake_time>
    <!-- behind a balancer with the PROXY protocol, add <proxy_protocol>yes</proxy_protocol>
         and the balancer's address in <proxy_trusted> -->
  </remote>

  <auth>
    <!-- no: agents can request their keys from this node -->
    <disabled>no</disabled>
    <!-- the port for enrollment -->
    <port>{_shown(answers.enroll_port)}</port>
{local_ip}    <!-- yes: agents need the password in the first line of etc/authd.pass -->
    <use_password>{_yes(answers.use_password)}</use_password>
    <!-- yes: an agent can only connect from the address that it enrolled from -->
    <use_source_ip>no</use_source_ip>
    <!-- conditions for a new agent to replace a registered agent of the same name -->
    <force>
      <!-- no: agents are never replaced -->
      <enabled>yes</enabled>
      <!-- yes: not when the new agent still has the key of the old one -->
      <key_mismatch>yes</key_mismatch>
      <!-- the old agent must be disconnected for at least this time -->
      <disconnected_time enabled="yes">1h</disconnected_time>
      <!-- the old agent must be registered for at least this time -->
      <after_registration_time>1h</after_registration_time>
    </force>
  </auth>

  <cluster>
    <!-- the same on every node -->
    <name>{escape(answers.cluster_name)}</name>
    <!-- a different name on every node, of letters, digits, _ and - -->
    <node_name>{escape(answers.node_name)}</node_name>
    <!-- master: this node can become the master; worker: it cannot -->
    <node_type>{escape(answers.node_type)}</node_type>
{_proof(answers.key)}    <!-- the port for connections of nodes to the engine -->
    <port>{_shown(answers.port)}</port>
    <!-- the port for connections between engine members -->
    <engine_port>{_shown(answers.engine_port)}</engine_port>
    <!-- the address on which the two ports above listen; 0.0.0.0: all addresses -->
    <bind_addr>{escape(answers.bind)}</bind_addr>
{_advertised(answers.advertised)}\
    <!-- the engine members: one, three or five; three tolerate the failure of one, and five of two -->
    <nodes>
{nodes}
    </nodes>
    <!-- yes: alerts do not contain the name of the cluster -->
    <hidden>{_yes(answers.hidden)}</hidden>
    <!-- yes: this node does not join the cluster -->
    <disabled>no</disabled>
  </cluster>

  <ruleset>
    <!-- the included ruleset -->
    <decoder_dir>ruleset/decoders</decoder_dir>
    <rule_dir>ruleset/rules</rule_dir>
    <!-- your own decoders and rules; add their lists with <list>etc/lists/NAME</list> -->
    <decoder_dir>etc/decoders</decoder_dir>
    <rule_dir>etc/rules</rule_dir>
  </ruleset>

</ossec_config>
"""


_SCANS = """\
  <!-- inventory: system, packages, processes, ports, users, services -->
  <wodle name="syscollector">
    <!-- time between two scans; changed packages are reported at once -->
    <interval>1h</interval>
    <synchronization>
      <!-- maximum number of rows that are sent in one second -->
      <max_eps>100</max_eps>
    </synchronization>
  </wodle>

  <!-- file integrity -->
  <syscheck>
    <!-- seconds between two scans -->
    <frequency>43200</frequency>
    <!-- realtime="yes": report changes at once; whodata="yes": also name the user and the program (needs auditd) -->
    <directories realtime="yes">/etc</directories>
    <!-- these folders are read at each scan -->
    <directories>/usr/bin,/usr/sbin,/bin,/sbin,/boot</directories>
    <!-- files that change in normal operation -->
    <ignore type="sregex">^/etc/mtab$|^/etc/adjtime$|^/etc/ld.so.cache$|.log$|.swp$</ignore>
    <synchronization>
      <!-- maximum number of rows that are sent in one second -->
      <max_eps>100</max_eps>
    </synchronization>
  </syscheck>

  <!-- configuration assessment: the policies of Garrison, and those in ruleset/sca -->
  <sca>
    <!-- time between two scans -->
    <interval>12h</interval>
  </sca>

"""


def agent_conf(answers: AgentAnswers) -> str:
    """`etc/ossec.conf` of an agent."""
    servers = "".join(_server(server, answers) for server in answers.servers)
    local_ip = ""
    if answers.local_ip:
        local_ip = (
            "    <!-- the agent's own address for connections -->\n"
            f"    <local_ip>{escape(answers.local_ip)}</local_ip>\n"
        )
    profile = (
        "    <!-- names of this host for <agent_config profile=...> in the configuration of groups -->\n"
        f"    <config-profile>{_shown(answers.profile)}</config-profile>\n"
        if answers.profile
        else ""
    )
    return f"""\
<!-- Garrison: configuration of this agent. The managers send the options of its groups. -->
<ossec_config>

  <client>
    <!-- the managers in the order in which the agent tries them. <retry_interval>: the longest pause between two
         rounds, in seconds; <max_retries>: rejected tries before the agent enrolls again -->
{servers}    <!-- seconds between two keepalives -->
    <notify_time>{_shown(answers.notify_time_s)}</notify_time>
    <!-- after this time in seconds without an answer, the agent connects again -->
    <time-reconnect>{_time_reconnect(answers.notify_time_s)}</time-reconnect>
    <!-- yes: use changes in the configuration of groups at once -->
    <auto_restart>yes</auto_restart>
    <!-- the encryption of messages: aes or blowfish -->
    <crypto_method>aes</crypto_method>
{profile}{local_ip}{_enrollment(answers)}  </client>

  <client_buffer>
    <!-- yes: send events without a rate limit -->
    <disabled>no</disabled>
    <!-- events that can wait for the connection -->
    <queue_size>5000</queue_size>
    <!-- maximum number of events that are sent in one second -->
    <events_per_second>500</events_per_second>
  </client_buffer>

{_SCANS if answers.scans else ""}{_localfiles(answers.logs)}</ossec_config>
"""


def _time_reconnect(notify_time_s: int | str) -> int:
    """Seconds: 60, or three keepalive intervals when these are longer."""
    word = str(notify_time_s)
    return max(60, 3 * int(word)) if word.isascii() and word.isdigit() and len(word) <= 5 else 60


def _server(server: ServerAnswer, answers: AgentAnswers) -> str:
    return f"""\
    <server>
      <address>{escape(server.address)}</address>
      <port>{_shown(server.port)}</port>
      <protocol>tcp</protocol>
      <max_retries>{_shown(answers.max_retries)}</max_retries>
      <retry_interval>{_shown(answers.retry_interval_s)}</retry_interval>
    </server>
"""


def _enrollment(answers: AgentAnswers) -> str:
    name = manager = authority = ""
    if answers.name is not None:
        name = (
            "      <!-- the agent's name; without it, the name of the host -->\n"
            f"      <agent_name>{escape(answers.name)}</agent_name>\n"
        )
    if answers.groups is not None:
        name += (
            "      <!-- the agent's groups, with commas between them; they must exist -->\n"
            f"      <groups>{escape(answers.groups)}</groups>\n"
        )
    if answers.enroll_manager is not None:
        manager = (
            "      <!-- the manager for enrollment; without it, the managers above -->\n"
            f"      <manager_address>{escape(answers.enroll_manager)}</manager_address>\n"
        )
    if answers.manager_ca is not None:
        authority = (
            "      <!-- the authority of the managers' certificates; without it, they are not checked -->\n"
            f"      <server_ca_path>{escape(answers.manager_ca)}</server_ca_path>\n"
        )
    return f"""\
    <!-- how the agent requests its key; its password is in etc/authd.pass -->
    <enrollment>
      <!-- no: you add the key to etc/client.keys yourself -->
      <enabled>yes</enabled>
{manager}      <!-- the managers' port for enrollment -->
      <port>{_shown(answers.enroll_port)}</port>
{name}{authority}      <!-- seconds between receiving the key and the first connection -->
      <delay_after_enrollment>1</delay_after_enrollment>
    </enrollment>
"""


def _localfiles(logs: Sequence[str]) -> str:
    return "".join(_JOURNAL if log == JOURNALD else _localfile(log) for log in logs)


_JOURNAL = f"""\
  <localfile>
    <!-- the systemd journal; add <filter field="_SYSTEMD_UNIT">^ssh</filter> for a part of it -->
    <log_format>{JOURNALD}</log_format>
    <location>{JOURNALD}</location>
  </localfile>

"""


def _localfile(log: str) -> str:
    log_format, meaning = "syslog", "each line is an event"
    if log.endswith("/audit/audit.log"):
        log_format, meaning = "audit", "the records of one event are joined"
    return f"""\
  <localfile>
    <!-- {log_format}: {meaning} -->
    <log_format>{log_format}</log_format>
    <!-- the file that is followed -->
    <location>{escape(log)}</location>
  </localfile>

"""
