"""Performs the I/O effects that agent sessions return, and provides the sessions with time, message counters and
logging.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet
from garrison.core.version import PROTOCOL
from garrison.ingest.admission import AgentAdmission
from garrison.ingest.agent_requests import AgentRequests
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.counter_store import AgentCounters, CounterStore, ReceivedCounterStore
from garrison.ingest.handover import AgentHandover
from garrison.ingest.intake import EventIntake, make_agent_notice
from garrison.ingest.listener import AgentPort
from garrison.ingest.peer_log_limit import PeerLogLimit
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.protocol import effects as effects_of
from garrison.ingest.protocol.effects import Effect
from garrison.ingest.protocol.message_reader import Rules
from garrison.ingest.round_pace import RoundPace
from garrison.ingest.sender_budgets import SenderBudgets
from garrison.ingest.status_reporter import StatusReporter
from garrison.ingest.tcp_peer import Peer, TcpPeer
from garrison.registry.model import Agent
from garrison.wire.counters import Counters
from garrison.wire.proxy_header import is_trusted_proxy

MAX_RANDOM_NUMBERS = 512
"""Number of random values for message headers that are generated at once."""

VERIFY_STRICT, VERIFY_BY_CHALLENGE = 1, 2
"""Values of `remoted.verify_msg_id`; 0 checks no counters."""

EVENT_QUEUE_FULL_REASON = "events find no room"

log = ProgramAdapter(__name__, "wazuh-remoted")


class SessionDriver:
    """Owns the sockets of all agents, and connects their sessions to admission, event intake, status reports and
    handover.
    """

    def __init__(
        self, config: RemoteConfig, options: InternalOptions, deps: AgentServerDependencies, port: AgentPort
    ) -> None:
        self._config = config
        self._options = options
        self._deps = deps
        self._peer_log_limit = PeerLogLimit()
        self._serial = 0
        self._random_numbers: Iterator[int] = iter(())
        self.rules = self._make_session_settings(is_udp=False)
        self.udp_rules = self._make_session_settings(is_udp=True)
        self.send_buffer_bytes = options.remoted_send_buffer_size
        self.dropped = Counter(
            {
                "agent_datagrams": 0,
                "refused_datagrams": 0,
                "messages_to_agents": 0,
                "invalid_events": 0,
                "cut_connections": 0,
                "cut_messages": 0,
            }
        )
        self._sent_counters = CounterStore(deps.counter_file)
        self.task_set = TaskSet("channel")
        self.requests = AgentRequests(options, deps.clock, deps.entropy)
        self.connections: ConnectionTable[Peer] = ConnectionTable(config.connection_overtake_time_s)
        self.counters = AgentCounters(
            ReceivedCounterStore(deps.counter_file.parent) if options.remoted_verify_msg_id else None,
            self.connections,
            is_each_checked=self.rules.verify_counters,
        )
        self.reports = StatusReporter(deps, self.connections, self.task_set)
        self.intake = EventIntake(
            self,
            deps,
            config.queue_size,
            self.reports,
            self.task_set,
            pace=RoundPace(options.garrison_round_pause_ms / 1000),
            budgets=SenderBudgets(
                "agent", options.garrison_agent_eps, options.garrison_agent_kb_per_s, deps.node_budget
            ),
            max_read_ahead_bytes=options.garrison_read_ahead_mb << 20,
            peers=lambda: self.handover.peers,
            on_overload=lambda: self.handover.hand_over_all_agents(EVENT_QUEUE_FULL_REASON),
            on_recovery=lambda: self.handover.resume_accepting(EVENT_QUEUE_FULL_REASON),
        )
        self.handover: AgentHandover = AgentHandover(
            self, deps, port, self.connections, self.counters, self.reports, self.intake, self.requests
        )
        self.admission = AgentAdmission(
            self,
            deps,
            options,
            self.connections,
            self.counters,
            self.reports,
            self.handover,
            self.task_set,
        )

    def _make_session_settings(self, *, is_udp: bool) -> Rules:
        return Rules(
            our_version=f"v{PROTOCOL}",
            allow_higher_versions=self._config.allow_higher_versions,
            verify_counters=self._options.remoted_verify_msg_id == VERIFY_STRICT,
            asks_on_old_counters=self._options.remoted_verify_msg_id == VERIFY_BY_CHALLENGE,
            is_udp=is_udp,
            offers_receipts=self._deps.journal is not None and not is_udp,
        )

    # -- services for sockets -----------------------------------------------------------------------------------

    def now(self) -> float:
        return self._deps.clock.monotonic()

    def unix_time(self) -> float:
        return self._deps.clock.now().timestamp()

    def next_connection_number(self) -> int:
        self._serial += 1
        return self._serial

    def next_message_header(self) -> tuple[Counters, int]:
        if (number := next(self._random_numbers, None)) is None:
            data = self._deps.entropy.bytes(MAX_RANDOM_NUMBERS * 2)
            self._random_numbers = iter(memoryview(data).cast("H"))
            number = next(self._random_numbers)
        return self._sent_counters.next_counters(), number

    def trusts_proxy(self, source: str) -> bool:
        return self._config.proxy_protocol and is_trusted_proxy(source, self._config.proxy_trusted)

    def log_rate_limited(self, source: str, level: int, text: str) -> None:
        if self._peer_log_limit.should_log(source, text, self.now()):
            log.log(level, "%s", text)

    def log_suppressed_line_counts(self) -> None:
        """Log how many log lines about peers the rate limit has suppressed."""
        for text in self._peer_log_limit.pop_summaries(self.now()):
            log.warning("%s", text)

    def schedule_abort(self, peer: TcpPeer) -> None:
        self.handover.schedule_abort(peer)

    def on_connection_lost(self, peer: Peer) -> None:
        if isinstance(peer, TcpPeer):
            self.admission.remove_connection(peer)
        self.handover.clean_up_closed_connection(peer)

    # -- effects ------------------------------------------------------------------------------------------------

    def perform_effects(self, peer: Peer, effects: list[Effect]) -> None:
        """Perform a session's effects in order.

        If an effect immediately produces further effects, those are performed before the rest of the list.
        """
        place = 0
        while place < len(effects):
            effect, place = effects[place], place + 1
            if follow_ups := self._perform_effect(peer, effect):
                effects[place:place] = follow_ups
        session = peer.session
        if not (session.is_bound or session.closed) and isinstance(peer, TcpPeer):
            if not self.admission.reserve_buffer_or_abort(peer, session.buffered_bytes):
                return
        self.intake.pause_or_resume_reading(peer)

    def _perform_effect(self, peer: Peer, effect: Effect) -> list[Effect]:
        match effect:
            case effects_of.Deliver(events=events):
                self.intake.buffer_events(peer, events)
            case effects_of.MoreWaiting():
                self.intake.schedule_backlog(peer)
            case effects_of.SendMessage(message=message):
                peer.send(message)
            case effects_of.SendClear(data=data):
                peer.send_unencrypted(data)
            case effects_of.AnswerProbe(probe=probe):
                self.admission.respond_to_probe(peer, probe)
            case effects_of.FindAgent():
                return self.admission.look_up_agent(peer, effect)
            case effects_of.ChallengeAgent():
                return peer.session.start_challenge(f"{self._deps.entropy.below(1 << 32):x}")
            case effects_of.Bind(agent=agent):
                return self.admission.bind_agent(peer, agent)
            case effects_of.AdmitAgent():
                self.admission.start_admission_after_hello(peer, effect)
            case effects_of.Close():
                peer.close()
            case _:
                self._perform_report_effect(peer, effect)
        return []

    def _perform_report_effect(self, peer: Peer, effect: Effect) -> None:
        """Perform a session effect that only passes information to the node.

        Examples are keepalives, responses to requests, log lines and counts of dropped datagrams.
        """
        match effect:
            case effects_of.KeepaliveReceived():
                self.reports.acknowledge_and_record_keepalive(
                    peer, effect, is_slowed=peer in self.intake.read_ahead
                )
            case effects_of.Answered():
                self._deliver_response_and_acknowledge(peer, effect)
            case effects_of.AgentEnded(agent=agent):
                self._report_agent_shutdown(peer, agent)
            case effects_of.ReleasedElsewhere():
                self.handover.remove_peer(peer)
            case effects_of.ChannelLogLine(level=level, text=text):
                self.dropped["invalid_events"] += isinstance(effect, effects_of.InvalidEvent)
                self.log_rate_limited(peer.source, level, text)
            case effects_of.DatagramsRefused(count=count):
                self.dropped["refused_datagrams"] += count
            case effects_of.RefusedVersion(agent=agent, code=code):
                self._deps.statuses.record_refusal(agent.id, code)

    def _deliver_response_and_acknowledge(self, peer: Peer, response: effects_of.Answered) -> None:
        ack = self.requests.resolve_pending_request(
            response.agent.id, response.counter, response.body, is_udp=peer.is_udp
        )
        if ack is not None:
            peer.send(ack)

    def _report_agent_shutdown(self, peer: Peer, agent: Agent) -> None:
        self._deps.statuses.record_shutdown(agent.id, self.reports.session_name(peer))
        text = f"ossec: Agent stopped: '{agent.name}->{agent.ip}'.".encode()
        self.intake.buffer_events(peer, make_agent_notice(agent, text, self.unix_time()))
        if peer.is_udp:
            self.handover.remove_peer(peer)
