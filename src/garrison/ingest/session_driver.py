"""Carries out the effects of sessions in order, and gives them time, counters and log lines."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet
from garrison.core.version import PROTOCOL
from garrison.ingest.admission import AgentAdmission
from garrison.ingest.agent_requests import Requests
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.counter_store import AgentCounters, CounterStore, ReceivedStore
from garrison.ingest.handover import AgentHandover
from garrison.ingest.intake import EventIntake
from garrison.ingest.listener import AgentPort
from garrison.ingest.peer_log_limit import PeerLogLimit
from garrison.ingest.ports import AgentEvent, AgentServerDependencies
from garrison.ingest.protocol import effects as effects_of
from garrison.ingest.protocol.effects import Effect
from garrison.ingest.protocol.message_reader import Rules
from garrison.ingest.sender_budgets import SenderBudgets
from garrison.ingest.status_reporter import StatusReporter
from garrison.ingest.tcp_peer import Peer, TcpPeer
from garrison.registry.model import Agent
from garrison.wire.counters import Counters
from garrison.wire.proxy_header import is_trusted

MAX_RANDOM_NUMBERS = 512
"""Random numbers for message headers that are fetched at once."""

STRICT, QUESTION = 1, 2
"""Values of `remoted.verify_msg_id`; 0 checks no counters."""

NO_ROOM = "events find no room"

log = ProgramAdapter(__name__, "wazuh-remoted")


class SessionDriver:
    """The owner of all agents' sockets, and of the parts that serve them."""

    def __init__(
        self, config: RemoteConfig, options: InternalOptions, deps: AgentServerDependencies, port: AgentPort
    ) -> None:
        self._config = config
        self._options = options
        self._deps = deps
        self._peer_log_limit = PeerLogLimit()
        self._serial = 0
        self._random_numbers: Iterator[int] = iter(())
        self.rules = self._make_rules(is_udp=False)
        self.udp_rules = self._make_rules(is_udp=True)
        self.send_buffer_bytes = options.remoted_send_buffer_size
        self.dropped = Counter(
            {"agent_datagrams": 0, "refused_datagrams": 0, "messages_to_agents": 0, "invalid_events": 0}
        )
        is_shared = deps.claims is not None
        self._sent_counters = CounterStore(deps.counter_file, is_shared=is_shared)
        self.task_set = TaskSet("channel")
        self.requests = Requests(options, deps.clock, deps.entropy)
        self.connections: ConnectionTable[Peer] = ConnectionTable(config.connection_overtake_time_s)
        self.counters = AgentCounters(
            ReceivedStore(deps.counter_file.parent, is_shared=is_shared)
            if options.remoted_verify_msg_id
            else None,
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
            budgets=SenderBudgets(
                "agent", options.garrison_agent_eps, options.garrison_agent_kb_per_s, deps.node_budget
            ),
            peers=lambda: self.handover.peers,
            on_overload=lambda: self.handover.hand_over(NO_ROOM),
            on_recovery=lambda: self.handover.take_agents(NO_ROOM),
        )
        self.handover: AgentHandover = AgentHandover(
            self, deps, port, self.connections, self.counters, self.reports, self.intake, self.requests
        )
        self.admission = AgentAdmission(
            self,
            deps,
            options,
            self.connections,
            self._sent_counters,
            self.counters,
            self.reports,
            self.handover,
            self.task_set,
        )

    def _make_rules(self, *, is_udp: bool) -> Rules:
        return Rules(
            our_version=f"v{PROTOCOL}",
            allow_higher_versions=self._config.allow_higher_versions,
            verify_counters=self._options.remoted_verify_msg_id == STRICT,
            asks_on_old_counters=self._options.remoted_verify_msg_id == QUESTION,
            is_udp=is_udp,
            offers_receipts=self._deps.journal is not None and not is_udp,
        )

    # -- services for sockets -----------------------------------------------------------------------------------

    def now(self) -> float:
        return self._deps.clock.monotonic()

    def at(self) -> float:
        return self._deps.clock.now().timestamp()

    def next_number(self) -> int:
        self._serial += 1
        return self._serial

    def seal_numbers(self) -> tuple[Counters, int]:
        if (number := next(self._random_numbers, None)) is None:
            data = self._deps.entropy.bytes(MAX_RANDOM_NUMBERS * 2)
            self._random_numbers = iter(memoryview(data).cast("H"))
            number = next(self._random_numbers)
        return self._sent_counters.next(), number

    def trusts_proxy(self, source: str) -> bool:
        return self._config.proxy_protocol and is_trusted(source, self._config.proxy_trusted)

    def log_line(self, source: str, level: int, text: str) -> None:
        if self._peer_log_limit.allows(source, text, self.now()):
            log.log(level, "%s", text)

    def log_summaries(self) -> None:
        """Logs how many lines about peers were held back."""
        for text in self._peer_log_limit.summaries(self.now()):
            log.warning("%s", text)

    def close_later(self, peer: TcpPeer) -> None:
        self.handover.linger(peer)

    def lost(self, peer: Peer) -> None:
        if isinstance(peer, TcpPeer):
            self.admission.forget(peer)
        self.handover.lost(peer)

    # -- effects ------------------------------------------------------------------------------------------------

    def perform(self, peer: Peer, effects: list[Effect]) -> None:
        """Carries out the effects in order. Answers that are known at once come before the remaining effects."""
        place = 0
        while place < len(effects):
            effect, place = effects[place], place + 1
            if answers := self._perform_effect(peer, effect):
                effects[place:place] = answers
        session = peer.session
        if not (session.is_bound or session.closed) and isinstance(peer, TcpPeer):
            if not self.admission.check_memory_limit(peer, session.held_bytes):
                return
        self.intake.resume_reading_if_idle(peer)

    def _perform_effect(self, peer: Peer, effect: Effect) -> list[Effect]:
        match effect:
            case effects_of.Deliver(events=events):
                self.intake.deliver(peer, events)
            case effects_of.MoreWaiting():
                self.intake.continue_later(peer)
            case effects_of.SendMessage(message=message):
                peer.send(message)
            case effects_of.SendClear(data=data):
                peer.send_clear(data)
            case effects_of.AnswerProbe(probe=probe):
                self.admission.answer_probe(peer, probe)
            case effects_of.FindAgent():
                return self.admission.find(peer, effect)
            case effects_of.ChallengeAgent():
                return peer.session.challenge(f"{self._deps.entropy.below(1 << 32):x}")
            case effects_of.Bind(agent=agent):
                return self.admission.bind(peer, agent)
            case effects_of.AdmitAgent():
                self.admission.greet(peer, effect)
            case effects_of.Close():
                peer.close()
            case _:
                self._report(peer, effect)
        return []

    def _report(self, peer: Peer, effect: Effect) -> None:
        """Carries out an effect that tells the node about an agent or a loss."""
        match effect:
            case effects_of.KeepaliveReceived():
                self.reports.keepalive(peer, effect)
            case effects_of.Answered():
                self._handle_agent_response(peer, effect)
            case effects_of.AgentEnded(agent=agent):
                self._handle_agent_shutdown(peer, agent)
            case effects_of.ReleasedElsewhere():
                self.handover.forget(peer)
            case effects_of.ChannelLogLine(level=level, text=text):
                self.dropped["invalid_events"] += isinstance(effect, effects_of.InvalidEvent)
                self.log_line(peer.source, level, text)
            case effects_of.DatagramsRefused(count=count):
                self.dropped["refused_datagrams"] += count
            case effects_of.RefusedVersion(agent=agent, code=code):
                self._deps.statuses.record_refusal(agent.id, code)

    def _handle_agent_response(self, peer: Peer, answer: effects_of.Answered) -> None:
        ack = self.requests.take(answer.agent.id, answer.counter, answer.body, is_udp=peer.is_udp)
        if ack is not None:
            peer.send(ack)

    def _handle_agent_shutdown(self, peer: Peer, agent: Agent) -> None:
        self._deps.statuses.record_shutdown(agent.id, self.reports.session_name(peer))
        text = f"ossec: Agent stopped: '{agent.name}->{agent.ip}'.".encode()
        self.intake.deliver(peer, (AgentEvent(agent, "1", b"wazuh-remoted", text, self.at()),))
        if peer.is_udp:
            self.handover.forget(peer)
