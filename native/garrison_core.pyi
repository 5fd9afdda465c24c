"""The path of an event through a Garrison manager. The crate in `native/` has the code.

Times are in seconds: `at` since 1970, and `now` monotonic. A method that runs rules raises `CoreFault` for a fault of
the core, except that a batch lists its failed events.
"""

from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, Final, Literal, TypedDict, final, type_check_only

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import RecordSource
from garrison.analysis.event import Arrival, Event, Fact, RuleInfo, Verdict

VERSION: Final[str]
SOURCE_CHECKSUM: Final[str]
"""See `garrison.analysis.native`."""
MASTER_WAIT_S: Final[float]
MEMORY_WAIT_S: Final[float]
"""The longest waits of an event: for the master's decision, and for the stored memory of its agent."""
MAX_ACCUMULATED_AGE_S: Final[int]
MAX_CHECKPOINT_BYTES: Final[int]
MAX_TTL_S: Final[float]
ROW_BYTES: Final[int]
"""The size of one checkpoint, the time for which it is kept, and the storage that it takes besides its data."""
MAX_DIFFERENCE_BYTES: Final[int]
MAX_DYNAMIC_FIELDS: Final[int]
MAX_WORDS: Final[int]
"""The most words in the index of a segment. A segment with more different words gets no index."""
MAX_RECORD_EVENTS: Final[int]
MAX_RECENT_IDS: Final[int]
MAX_TABLES: Final[int]
MAX_STEP_MESSAGES: Final[int]
MAX_STEP_BYTES: Final[int]
"""The limits of one step of a `Channel`. Each event of a batch counts as a message, and a batch is never divided."""

_Reports = list[tuple[Arrival, list[Fact], int | None]]
"""Events with their facts, or with the position of their batch if the master must evaluate them."""
_Matches = list[tuple[list[tuple[int, int]], bool]]
"""The rules of each verdict on an event, by id and level, and True if it raises an alert."""
_Question = tuple[Any, ...]
"""The members of `garrison.correlation.messages.Question`."""

@type_check_only
class LayerRow(TypedDict):
    """The decoders and the rules that one layer tried; see `garrison.analysis.trace`."""

    decoders: list[DecoderRow]
    rules: list[RuleRow]

@type_check_only
class DecoderRow(TypedDict):
    number: int
    option: str
    fits: bool

@type_check_only
class RuleRow(TypedDict):
    number: int
    depth: int
    has_children: bool
    refusal: RefusalRow | None
    earlier_count: int | None

@type_check_only
class RefusalRow(TypedDict):
    option: str
    index: int
    value: bytes | None

@type_check_only
class WrittenBatch(TypedDict):
    """The parts of `garrison.alerts.record.Records`."""

    files: list[bytes]
    spool: list[SpoolRow]
    levels: list[int]
    times: list[float]
    responders: list[list[tuple[Verdict, bytes]]]
    failures: list[FailureRow]

@type_check_only
class SpoolRow(TypedDict):
    first_ms: int
    events: int
    stand_in: int
    body_checksum: int
    body: bytes

@type_check_only
class FailureRow(TypedDict):
    location: bytes
    full_log: bytes
    fault: str

class CoreFault(Exception):
    """A panic of the core. The text names its place in the source."""

def parse_json(text: bytes, make_object: Callable[[list[tuple[str, Any]]], Any]) -> tuple[Any, int, int]:
    """Return the JSON value at the start of `text`, the number of replaced characters, and the position behind it.

    All numbers are floats. Raises `ValueError(reason, position)`.
    """

def release_free_memory() -> None:
    """Return the core's free pages to the system."""

def is_sigma_regex(pattern: str) -> bool:
    """Return True if a Sigma rule may use this expression: it has the syntax of RE2, and is not too large."""

def list_sigma_source_keys() -> dict[str, list[bytes] | None]:
    """Return each Sigma log source, with the normalized names of its fields; None if its events can have any."""

@final
class Opener:
    """Opens the envelopes of one agent. The keys have 32 and 47 bytes."""

    def __new__(cls, aes_key: bytes, blowfish_key: bytes) -> Opener: ...
    def open(self, envelope: bytes) -> tuple[bytes, bool, tuple[int, int], int]:
        """Return the message, True for AES, its counters and its random number. Raises `ValueError(number, reason)`."""

def encode_wal_records(reads: Sequence[tuple[str, Sequence[bytes]]], at: float, is_sealed: bool) -> bytes:
    """Return a record of `garrison.ingest.wal` for each source and its messages."""

@final
class Arrivals:
    """A batch of events, which stays in the core. Its analysis leaves it empty."""

    def __new__(cls, arrivals: Sequence[tuple[str, bytes, bytes, float, bytes, float]] = ...) -> Arrivals: ...
    def __len__(self) -> int: ...
    def measure_bytes(self) -> int:
        """Return the size of all locations and messages."""

    def take_from(self, other: Arrivals) -> None:
        """Move the events of another batch to the end of this one."""

    def to_list(self) -> list[Arrival]: ...
    def select(self, queues: str, location_end: bytes | None = None) -> list[Arrival]:
        """Return the events that have one of these queues, or a location with this end."""

    def replace(self, queues: str, events: Sequence[Decoded | None]) -> None:
        """Replace the events of these queues in their order. None removes one."""

@final
class RecentIds:
    """The ids of at least the last MAX_RECENT_IDS events that had one."""

    def __new__(cls) -> RecentIds: ...
    def drop_repeats(self, arrivals: Arrivals) -> None:
        """Remove the events with a known id, and remember the other ids."""

    def add_fatal(self, id: bytes) -> None:
        """Treat this id as known for good."""

    def restore(self, ids: Sequence[bytes]) -> None: ...
    def list_changed(self) -> list[bytes]:
        """Return all ids, newer ones first; none if no id was added."""

@final
class Channel:
    """The envelopes of one session that wait, and what the opened ones have shown. See `native/src/intake/channel.rs`."""

    counters: tuple[int, int] | None
    """The counters of the last opened message."""

    def __new__(cls, *, verifies_counters: bool = False) -> Channel: ...
    def bind(self, agent_id: str, origin: bytes) -> None:
        """Name the agent. `origin` is the start of each of its locations."""

    def agree(self, *, has_receipts: bool, has_batches: bool) -> None: ...
    def set_opener(self, opener: Opener | None) -> None:
        """Let the core read the agent's valid events with this key. With None, each envelope needs the session."""

    def split_frames(self, data: bytes) -> list[bytes]:
        """Return the envelopes that this part of a TCP stream completes."""

    def add_envelopes(self, envelopes: Sequence[bytes]) -> None: ...
    def list_envelopes(self) -> list[bytes]: ...
    def take_envelopes(self) -> list[bytes]: ...
    def begin_step(self) -> None: ...
    def read_events(self, now: float, at: float, arrivals: Arrivals) -> bytes | None:
        """Add the waiting events to `arrivals`. Remove and return the next other envelope; None if the step has ended."""

    def read_message(
        self, message: bytes, sealed_bytes: int, at: float, arrivals: Arrivals
    ) -> tuple[bytes | None, str | None]:
        """Add the valid events of an opened message. Return its first part that is no event, and the fault of its batch."""

    def note_opened(self, counters: tuple[int, int], is_aes: bool, size_bytes: int, now: float) -> None:
        """Count a message that the session has opened."""

    def note_keepalive(self, message: bytes | None) -> None:
        """Only count the repeats of this keepalive from now on. With None, each keepalive needs the session."""

    def take_keepalive_repeats(self) -> int: ...
    def take_last_number(self) -> int | None:
        """Return the number that the next receipt confirms; None if no numbered event came since the last call."""

    def take_unbilled(self) -> tuple[int, int]:
        """Return the events and their bytes since the last call."""

    @property
    def is_broken(self) -> bool:
        """True after the header of an oversized frame. The stream ends there."""

    @property
    def incomplete_bytes(self) -> int: ...
    @property
    def has_backlog(self) -> bool: ...
    @property
    def step(self) -> tuple[int, int]:
        """The messages of the present step, and their size."""

    @property
    def is_blowfish(self) -> bool: ...
    @property
    def last_valid_at(self) -> float: ...
    @property
    def opened_count(self) -> int: ...
    @property
    def event_count(self) -> int: ...

@final
class Reader:
    """Reads the sockets of bound agents. A channel stops for its budget at `max_unbilled` events or bytes.

    A negative descriptor is the token of a socket in a further table. Failed system calls raise `OSError`.
    """

    def __new__(cls, max_unbilled: tuple[int, int], max_threads: int) -> Reader: ...
    def add(self, descriptor: int, channel: Channel) -> None:
        """Read a socket from now on. One of a further table also joins the epoll set."""

    def remove(self, descriptor: int) -> None: ...
    def read(
        self, ready: Sequence[tuple[int, int]], now: float, at: float, arrivals: Arrivals
    ) -> tuple[bytes, bool, list[list[int]]]:
        """Read the sockets of a poll without the GIL. Return the members of `Round` in `intake/reader.rs`."""

    def read_socket(self, descriptor: int, max_bytes: int) -> bytes | None:
        """Return the data that waits in a socket, or None. It is empty if the connection has ended or failed."""

    def add_table(self, link: int, epoll: int) -> None:
        """Start a further table, which gets its sockets through the Unix socket `link`."""

    def adopt(self, table: int) -> int:
        """Take the socket that waits in a table's link, and return its token."""

    def write(self, texts: Sequence[tuple[int, bytes]]) -> list[int | None]:
        """Return the bytes that the kernel has taken for each token; None if its connection has failed."""

    def half_close(self, token: int) -> None: ...
    def limit_unsent(self, token: int, max_bytes: int) -> None: ...
    def count_unacknowledged(self, token: int) -> int: ...
    def close_socket(self, token: int) -> None: ...

@final
class Pattern:
    """A pattern in the language `osmatch`, `osregex`, `pcre2` or `string`. An invalid one raises `ValueError`."""

    def __new__(cls, source: bytes, language: str) -> Pattern: ...
    @property
    def source(self) -> bytes: ...
    @property
    def language(self) -> str: ...
    @property
    def is_linear(self) -> bool:
        """True for a PCRE2 pattern that an engine with linear time searches in long subjects."""

    def test(self, subject: bytes) -> bool:
        """Return True for a match. A search that reaches a limit is none."""

    def search(self, subject: bytes, *, wants_captures: bool = True) -> tuple[int, list[bytes]] | None:
        """Return the index of the last matched byte and the captures; None without a match."""

@final
class Ruleset:
    """The tables of `garrison.analysis.tables`. Verdicts name the objects in `rule_infos`: XML rules, then Sigma rules."""

    def __new__(cls, tables: bytes, rule_infos: Sequence[RuleInfo]) -> Ruleset: ...

@final
class Memory:
    """The memory of detection, which may use about `max_bytes`. Analyzers of several rulesets use it in turn."""

    def __new__(cls, max_bytes: int) -> Memory: ...
    def set_limit(self, max_bytes: int) -> None: ...
    def measure(self) -> tuple[int, int]:
        """Return the number of entries, and their estimated bytes."""

    def count_evicted(self) -> dict[str, int]:
        """Return the entries of each kind that were dropped before their expiry."""

    def list_cuts(self) -> list[tuple[bytes, str, bytes, int, float]]:
        """Return the members of each `garrison.analysis.state.Cut`."""

    @property
    def unfinished(self) -> int:
        """The events for which a pattern's search was stopped at a limit."""

    @property
    def lacking_fields(self) -> int: ...
    @property
    def undecoded(self) -> int: ...
    @property
    def unknown_rules(self) -> int:
        """The facts that named a rule which the ruleset lacks."""

    @property
    def last_refusal(self) -> tuple[bytes, str]:
        """The location of the last undecoded message, and the reason."""

    def note_refusal(self, location: bytes, reason: str) -> None: ...
    def has_line(self, line: bytes) -> bool: ...
    def add_line(self, line: bytes, sender: bytes, at: float) -> bool:
        """Store a first-seen line, which has no line break. Return True if it is new."""

    def list_lines(self) -> list[tuple[bytes, bytes]]:
        """Return the sender and the text of each first-seen line, oldest first within each sender."""

    def restore_log(self, host: bytes, rule_id: int, log: bytes, at: float) -> None:
        """Load a `check_diff` log of an earlier run."""

    def track_changes(self) -> None:
        """Collect the changes for `take_new_lines` and `take_changed_logs` from now on."""

    def take_new_lines(self) -> list[tuple[bytes, bytes]]: ...
    def take_changed_logs(self) -> list[tuple[tuple[bytes, int], bytes | None]]:
        """Return the `check_diff` logs that changed, by host and rule id. An evicted log is None."""

@final
class Roster:
    """The customer, groups and labels of each agent. Analyzers see a change with their next event, in any thread."""

    def __new__(cls) -> Roster: ...
    def set(
        self, agent_id: bytes, customer: bytes, groups: Sequence[bytes], labels: Sequence[tuple[bytes, bytes]]
    ) -> None:
        """Replace the entry of an agent. The `customer` is empty for the site itself."""

@final
class Decoded:
    """An event that no rule has seen yet."""

    @property
    def event(self) -> Event:
        """A copy of it."""

@final
class Verdicts:
    """The verdicts of a batch, which stay in the core. That of a count across agents has no arrival."""

    def __new__(cls, outcomes: Sequence[tuple[Arrival | None, Verdict]]) -> Verdicts: ...
    def __len__(self) -> int: ...
    def to_list(self) -> list[tuple[Arrival | None, Verdict]]: ...
    def list_failures(self) -> list[tuple[Arrival, str]]:
        """Return the events that a fault of the core has cost their verdict, each with its message."""

def normalize_indicator(text: bytes, kind: str = "") -> tuple[str, bytes] | None:
    """Return the kind and the one spelling of an indicator; None if the text is none, or not of `kind`.

    The kinds are address, network, domain, url, md5, sha1 and sha256. Without one, the text decides. A URL loses its
    scheme. The caller undoes defanging, and converts international names. Raises `ValueError` for another kind.
    """

@final
class IndicatorFeed:
    """The values of a feed, at 24 bytes each. `native/src/intel/feed.rs` shows the lines of a segment."""

    def __new__(cls, name: str, segments: Iterable[bytes], lines: int = 0, customer: str = "") -> IndicatorFeed:
        """Read the segments, oldest first, without the GIL. Raises `ValueError` with the place of a wrong line.

        The number of all `lines` lowers the peak of the memory. With a `customer`, only its events hit the feed.
        """

    def __len__(self) -> int: ...

@final
class CandidateFinder:
    """Finds the raw logs that may hold one of many values. See `native/src/intel/candidates.rs`."""

    def __new__(cls, segments: Iterable[bytes]) -> CandidateFinder:
        """Read segments that remove no value, as `IndicatorFeed` does."""

    @property
    def has_hashes(self) -> bool: ...
    def occurs_in(self, log: bytes) -> bool: ...
    def select_rows(self, rows: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
        """Return the rows whose first member, in bytes, may hold a value."""

@final
class PlaceDatabase:
    """A MaxMind DB file, mapped into memory. The file may be deleted, but must never change."""

    def __new__(cls, path: str) -> PlaceDatabase:
        """Raises `ValueError` if the file is unreadable or has another format."""

    @property
    def database_type(self) -> str: ...
    @property
    def built_at(self) -> int: ...
    def verify(self) -> None:
        """Read the whole file without the GIL. Raises `ValueError` if it is damaged or has an unknown layout."""

@final
class Intel:
    """The feeds and the databases that analyzers use now. No event waits for a change."""

    def set_feeds(self, feeds: list[IndicatorFeed]) -> None: ...
    def set_places(self, databases: list[PlaceDatabase]) -> None:
        """Replace the databases. The first that knows an address's country, city or owner counts for each."""

    @property
    def has_feeds(self) -> bool: ...
    @property
    def has_places(self) -> bool: ...
    def describe(self, value: bytes, at: float) -> bytes | None:
        """Return JSON with `kind`, `value`, and the `indicators` and the `place` that an alert of this time would have.

        Return None for a text that is no indicator.
        """

    def count_hits(self) -> dict[str, int]:
        """Return the number of written events with a hit for each present feed, since its name was first set."""

@final
class Enrichment:
    """The hits and the places of one event. Its alert shows them."""

    def list_weighed_hits(self) -> list[tuple[str, bytes]]:
        """Return the role and the listed value of each hit that its verdict of the layer `intel` has weighed."""

@final
class Analyzer:
    """See `garrison.analysis.run.Analyzer`. `analyze`, `work_ahead` and `analyze_batch` work without the GIL."""

    def __new__(
        cls,
        ruleset: Ruleset,
        memory: Memory,
        intel: Intel,
        roster: Roster,
        *,
        short_name: bytes,
        shares: bool,
        is_log_test: bool,
        tries_all: bool,
        ignores_each_sender: bool,
        max_search_s: float,
    ) -> Analyzer: ...
    def build_event(self, arrival: Arrival) -> Event | None:
        """Return the event without fields, for a module's decoder; None if its location is unreadable."""

    def adopt(self, arrival: Arrival, event: Event) -> Decoded:
        """Return the event that a module's decoder has finished."""

    def decode(self, arrival: Arrival) -> Decoded | None: ...
    def analyze(
        self, event: Arrival | Decoded, *, is_traced: bool = False
    ) -> tuple[Verdict | None, list[LayerRow]]: ...
    def work_ahead(self, arrivals: Arrivals) -> None:
        """Decode a batch, and judge the events that need no memory. Any thread may call this, also several at once."""

    def analyze_batch(self, arrivals: Arrivals) -> Verdicts: ...
    def count_fact(self, fact: Fact, token: int = 0, scope: str | None = None) -> Verdict | None:
        """Count a fact in a scope, and return the verdict of a shared rule if one fires."""

    def retrace(self, arrival: Arrival, verdict: Verdict, path: set[int]) -> list[LayerRow]:
        """Return the trace of another analyzer's verdict. `path` has the numbers of its rule and those above it."""

    def list_sigma_sources(self, event: Event) -> list[str]:
        """Return the event's Sigma log sources, as far as the readers for the loaded rules know them."""

    def count_earlier_events(self, rule_number: int, event: Event) -> int:
        """Return the events that a composite rule counts for the event that was evaluated last."""

@final
class Detector:
    """See `garrison.history.rehearsal.detector.Detector`. The memory `decisions` decides `ignore` and `if_fts`."""

    def __new__(cls, sender: Analyzer, decisions: Memory, counting: Analyzer) -> Detector: ...
    def detect(self, decoded: Decoded) -> list[Verdict]:
        """Return the verdict of the rule tree, followed by the further verdicts on the event."""

@final
class Tally:
    """Counts past events from `since` on, by their day and their matches with two rulesets.

    The first `max_samples` events of each count may become samples, if their matches differ or have a watched rule.
    Set `decodes_once` only if both rulesets have the same decoders.
    """

    def __new__(
        cls, since: float, max_samples: int, watched_ids: set[int], *, decodes_once: bool
    ) -> Tally: ...
    def replay(
        self,
        detectors: Sequence[Detector],
        arrivals: Sequence[Arrival],
        prepared: dict[int, list[Decoded | None]],
        access: Literal["open", "refused", "counted"],
        on_sample: Callable[[int, _Matches, _Matches, list[Verdict]], None],
    ) -> list[int]:
        """Count a batch without the GIL. Return the places of the events that need the memory, if that is refused.

        `prepared` has the events that Python has decoded for each detector, by their place. None skips one.
        `on_sample` gets an event's place, its matches and the second detector's verdicts, before the next event counts.
        """

    def list_counts(self) -> list[tuple[tuple[int, _Matches, _Matches], int]]: ...

@final
class SignalPlan:
    """The members of an alert that make a signal."""

    def __new__(cls, fields: bytes) -> SignalPlan:
        """`fields` is a `SignalFields` as MessagePack. Raises `ValueError` if it is none."""

@final
class SignalSums:
    """The signals of alert lines, in the order of their first alerts. One thread at a time may use it."""

    def __new__(cls, plan: SignalPlan) -> SignalSums: ...
    def __len__(self) -> int: ...
    def add_lines(self, lines: bytes) -> tuple[int, int, str] | None:
        """Count whole lines, without the GIL. Return the number of malformed ones, and the first one's offset and fault."""

    def pack(self) -> bytes:
        """Return the `list[Signal]` as MessagePack."""

@final
class HistoryWriter:
    """Writes a Parquet file of alerts or events, without the GIL. An `OSError` or `CoreFault` closes it."""

    def __new__(
        cls,
        path: Path,
        kind: str,
        columns: Sequence[tuple[str, str, tuple[str, ...]]],
        *,
        required_texts: Sequence[bytes] | None = None,
        in_background: bool = False,
    ) -> HistoryWriter:
        """Create or empty the file. `in_background` gives the work to the core's thread of low priority.

        With `required_texts` the file serves one search: it is hardly compressed, keeps the order of the lines, and gets
        no index. Lines that lack one of these lowercase texts are left out.
        """

    def add(self, block: bytes) -> None:
        """Add lines of alerts.json, or records of the spool. Damaged ones are counted."""

    def finish(self) -> tuple[int, int, list[int], bytes | None, bytes | None]:
        """Complete the file, and return the members of a `WrittenFile`."""

@final
class RecordWriter:
    """See `garrison.alerts.record.RecordFormatter`. `names` are those of the manager, the cluster and the node.

    `columns` has the decoded fields of each column of the spool, and last those with hashes.
    """

    def __new__(
        cls,
        outputs: SinkPlan,
        names: tuple[bytes, bytes | None, bytes | None],
        columns: Sequence[Sequence[bytes]],
        source: RecordSource,
    ) -> RecordWriter: ...
    def write(
        self, verdicts: Verdicts, offset: int, can_respond: Callable[[RuleInfo], bool] | None
    ) -> WrittenBatch: ...
    def forget_agent(self, agent_id: bytes) -> None:
        """Ask the source again for the address and the labels of this agent."""

    def format_alert(self, verdict: Verdict, alert_id: str) -> bytes: ...

@final
class Loader:
    """The stored checkpoints of one scope on their way into the memory."""

    def __new__(cls, checkpoints: Sequence[bytes], agent_name: bytes) -> Loader: ...

@final
class Session:
    """The events that wait for other nodes, and the scopes that this node owns. `own_host` names its own scope."""

    analyzer: Analyzer
    """Set this to go on with another ruleset on the same memory."""

    def __new__(cls, analyzer: Analyzer, own_host: str, first_serial: int) -> Session: ...
    def set_time(self, now: float, at: float) -> None: ...
    def set_standing(
        self,
        *,
        is_master: bool,
        is_alone: bool,
        is_restricted: bool,
        counts_network_here: bool,
        question_room: int,
    ) -> None: ...
    def expect_replay(self, until: float) -> None:
        """Test the events that arrived before this time against the loaded checkpoints."""

    def evaluate(self, position: int, arrivals: Arrivals) -> tuple[Verdicts, _Reports]:
        """Evaluate a batch without the GIL, and hold the events that must wait."""

    def resume(self, is_patient: bool) -> tuple[Verdicts, _Reports]:
        """Evaluate the held events that can go on. Unless `is_patient`, all go on without what they wait for."""

    def evaluate_in_scope(self, decoded: Decoded, scope: str) -> tuple[Verdict, list[Fact]] | None:
        """Return the verdict and the facts of an event without an agent; None for any other event."""

    def measure_held(self) -> tuple[int, int | None]:
        """Return the number of held events, and the position of the oldest."""

    def is_holding(self, sender: bytes) -> bool: ...
    def take_requests(self) -> tuple[list[str], list[_Question]]:
        """Return the new scopes whose stored memory is needed, and the new questions for the master."""

    def decide(self, question: _Question, scope: str, offset_s: float) -> tuple[bool, int]:
        """Return the members of a `Decision` by this node's memory. `offset_s` is added to the question's time."""

    def apply_decision(self, question: _Question, is_first: bool) -> None: ...
    def has_shared_token(self, token: int) -> bool:
        """Return True if the loaded checkpoints of the shared scope have counted this fact."""

    def note_shared_token(self, token: int) -> None: ...
    def count_faults(self) -> tuple[int, int, int]:
        """Return the events that counted without their memory, the damaged checkpoints, and the unsaved entries."""

    def load_step(self, scope: str, loader: Loader, max_entries: int) -> bool:
        """Read or merge about `max_entries` entries. Return True when the scope is loaded."""

    def request_rewrite(self, scope: str | None = None) -> None:
        """Save all entries of a scope again, by default of each."""

    def take_checkpoints(
        self, released: Sequence[str], max_bytes: int
    ) -> tuple[list[tuple[str, bytes, float, bool, bool]], bool]:
        """Return the members of some `Checkpoint`s, and True if changes are left. Without `released`, all scopes count."""

    def forget(self, scope: str) -> None:
        """Give up a scope that another node owns now."""

    def drop_own_counts(self) -> None:
        """Forget the counts across agents that this node has kept without the master."""
