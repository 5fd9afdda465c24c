"""Decodes a log: selects one root decoder, then one child, then extracts fields. Pure.

Source: docs/protocol/decoding.md 4.7 to 4.13.
"""

from __future__ import annotations

from typing import Final

from garrison.analysis.decoders.fields import MAX_DYNAMIC_FIELDS, add_dynamic
from garrison.analysis.decoders.plugins import PLUGINS
from garrison.analysis.event import Event
from garrison.analysis.patterns.combined_search import CombinedSearch
from garrison.analysis.patterns.pattern import Pattern
from garrison.analysis.patterns.prefilter import NO_PREFILTER
from garrison.analysis.program import (
    AFTER_PARENT,
    AFTER_PREMATCH,
    DecoderForest,
    DecoderNode,
)

MAX_REMEMBERED_PROGRAMS: Final = 4_096
"""Cached program names."""
MAX_REMEMBERED_BYTES: Final = 128
"""Longer program names are not cached, because they do not repeat."""
MAX_UNINDEXED: Final = 2
"""Up to this many roots are tried without the index. More: wasted trials; fewer: lookups that cost more than trials."""

NO_BYTE: Final = -1
"""The first byte of an empty log."""


class Decoding:
    """The decoders of a program, with a bounded cache from program names to matching roots."""

    def __init__(self, forest: DecoderForest) -> None:
        self._forest = forest
        self._by_program: dict[bytes, Roots] = {}
        self._unnamed = Roots(forest.unnamed)

    def decode(self, event: Event, hits: set[int] | None, *, follows_byte: bool) -> DecoderNode | None:
        """Fill `event` and return its decoder; None if no root matches.

        `hits` comes from the prefilter. None tries all decoders, with the same result.
        """
        program = event.program_name
        roots = self._unnamed if program is None else self._matching_roots(program)
        attempt = self.begin(event, hits, follows_byte)
        root = roots.entered(attempt, event.log, hits)
        return None if root is None else attempt.run(root)

    def begin(self, event: Event, hits: set[int] | None, follows_byte: bool) -> DecodeAttempt:
        """Return the decoding of one event. `TracingAnalyzer` overrides this to record each step."""
        return DecodeAttempt(event, hits, follows_byte)

    def _matching_roots(self, program: bytes) -> Roots:
        roots = self._by_program.get(program)
        if roots is None:
            roots = Roots(
                [root for root in self._forest.named if root.program_name and root.program_name.test(program)]
            )
            if len(program) > MAX_REMEMBERED_BYTES:
                return roots
            if len(self._by_program) >= MAX_REMEMBERED_PROGRAMS:
                self._by_program.clear()
            self._by_program[program] = roots
        return roots


class Roots:
    """Roots in the order of trial. The log's prefilter hits and first byte exclude most of them."""

    __slots__ = ("_by_first_byte", "nodes")

    def __init__(self, nodes: list[DecoderNode]) -> None:
        self.nodes = nodes
        self._by_first_byte: dict[int, RootChoice] = {}

    def entered(self, attempt: DecodeAttempt, log: bytes, hits: set[int] | None) -> DecoderNode | None:
        """Return the first root that matches; None if no root does. `hits` None tries all of them."""
        nodes = self.nodes
        if hits is None or len(nodes) <= MAX_UNINDEXED:
            for root in nodes:
                if attempt.enters(root):
                    return root
            return None
        first = log[0] if log else NO_BYTE
        beginning = self._by_first_byte.get(first)
        if beginning is None:
            beginning = self._by_first_byte[first] = RootChoice(nodes, first)
        is_searched = is_excluded = False
        for place in beginning.places(hits):
            if place in beginning.rare:
                if not is_searched:
                    is_searched, is_excluded = True, beginning.combined_search.excludes(log)
                if is_excluded:
                    continue
            if attempt.enters(nodes[place]):
                return nodes[place]
        return None


class RootChoice:
    """The roots that can match logs with a certain first byte, by their positions.

    The prefilter cannot exclude the roots in `rare`; `combined_search` excludes them all at once.
    """

    __slots__ = ("_always", "_by_prefilter_id", "_prefilter_ids", "combined_search", "rare")

    def __init__(self, nodes: list[DecoderNode], byte: int) -> None:
        lowered = byte if byte == NO_BYTE else bytes([byte]).lower()[0]
        self._always: list[int] = []
        self._by_prefilter_id: dict[int, list[int]] = {}
        rare: dict[int, Pattern] = {}
        for place, root in enumerate(nodes):
            if root.first_bytes is not None and lowered not in root.first_bytes:
                continue
            if root.prefilter_id != NO_PREFILTER:
                self._by_prefilter_id.setdefault(root.prefilter_id, []).append(place)
                continue
            self._always.append(place)
            if root.prematch is not None and root.prematch.loose() is not None:
                rare[place] = root.prematch
        self._prefilter_ids = frozenset(self._by_prefilter_id)
        self.rare = frozenset(rare)
        self.combined_search = CombinedSearch(list(rare.values()))

    def places(self, hits: set[int]) -> list[int]:
        """Return the roots for a log with these prefilter hits, in the order of trial."""
        positions = self._always.copy()
        for prefilter_id in self._prefilter_ids & hits:
            positions += self._by_prefilter_id[prefilter_id]
        positions.sort()
        return positions


class DecodeAttempt:
    """The decoding of one event. Positions are offsets into the log.

    `_left_over` holds the captures of the last PCRE2 pattern. A PCRE2 regex without own groups uses these, as
    specified.
    """

    __slots__ = (
        "_after_parent",
        "_after_prematch",
        "_event",
        "_follows_byte",
        "_hits",
        "_left_over",
        "_log",
    )

    def __init__(self, event: Event, hits: set[int] | None, follows_byte: bool) -> None:
        self._event = event
        self._log = event.log
        self._hits = hits
        self._follows_byte = follows_byte
        self._left_over: tuple[bytes, ...] = ()
        self._after_parent: int | None = None
        self._after_prematch: int | None = None

    def enters(self, root: DecoderNode) -> bool:
        """Return True if `root` matches, and remember the end of its prematch."""
        position = 0
        program = root.program_name
        if program is not None and program.is_pcre2:
            match = program.extract(self._event.program_name or b"")
            self._left_over = match.captures if match is not None else ()
        if root.prematch is not None:
            if not self._passes_prefilter(root):
                return False
            end = self._after_match(root.prematch, 0)
            if end is None:
                return False
            position = end
        self._after_prematch = position
        return True

    def run(self, root: DecoderNode) -> DecoderNode:
        """Extract all fields and return the event's decoder."""
        event = self._event
        owner = root
        after_root = self._after_prematch or 0
        if not root.children:
            event.decoder, event.category = root.info, root.category
            if root.regex is not None or root.plugin is not None:
                self._extract_fields([root], 0, root, after_root, None)
            return root
        place, after_child = self._choose_child(root, after_root)
        if place is not None and root.children[place].prematch is not None:
            owner = root.children[place]
            self._after_parent = after_root
            self._after_prematch = after_child
        event.decoder, event.category = owner.info, owner.category
        if place is not None:
            self._extract_fields(root.children, place, owner, after_root, after_child)
        return owner

    def _passes_prefilter(self, node: DecoderNode) -> bool:
        return self._hits is None or node.prefilter_id == NO_PREFILTER or node.prefilter_id in self._hits

    def _after_match(self, pattern: Pattern, start: int) -> int | None:
        """Return the position after a match of `pattern` in the log from `start`; None without a match."""
        subject = self._log[start:] if start else self._log
        if pattern.is_pcre2:
            match = pattern.extract(subject)
            if match is None:
                return None
            if match.captures:
                self._left_over = match.captures
            return self._offset_after(match.last, start, len(subject))
        self._left_over = ()
        last = pattern.find(subject)
        return None if last is None else self._offset_after(last, start, len(subject))

    def _offset_after(self, last: int, start: int, length: int) -> int:
        if last < 0 and start == 0:
            return 0 if self._follows_byte else length
        return start + last + (1 if last < length else 0)

    def _choose_child(self, root: DecoderNode, after_root: int) -> tuple[int | None, int | None]:
        """Return (position of the selected child, offset after its prematch)."""
        children = root.children
        place = 0
        while place < len(children):
            child = children[place]
            if child.prematch is None:
                return place, after_root
            end = self.child_end(child, child.prematch, after_root)
            if end is not None:
                return place, end
            place += 1
            if child.goes_on:
                while place < len(children) and children[place].goes_on:
                    place += 1
                place += 1
        return None, None

    def child_end(self, child: DecoderNode, prematch: Pattern, after_root: int) -> int | None:
        """Return the offset after the prematch of `child`; None without a match."""
        if not prematch.is_pcre2:
            self._left_over = ()
        if not self._passes_prefilter(child):
            return None
        return self._after_match(prematch, after_root if child.prematch_is_after_parent else 0)

    def _extract_fields(
        self,
        nodes: list[DecoderNode],
        place: int,
        owner: DecoderNode,
        after_parent: int,
        after_prematch: int | None,
    ) -> None:
        previous: int | None = None
        while place < len(nodes):
            node = nodes[place]
            if node.plugin is not None:
                PLUGINS[node.plugin](self._event, self._plugin_input(owner), owner)
            elif node.regex is not None:
                if len(self._event.dynamic) >= MAX_DYNAMIC_FIELDS:
                    self._event.lacks_fields = True
                    return
                start = 0
                if node.regex_offset is not None:
                    if node.regex_offset == AFTER_PARENT:
                        start = after_parent
                    elif node.regex_offset == AFTER_PREMATCH or previous is None:
                        start = after_prematch or 0
                    else:
                        start = previous
                end = self.assign(node, start)
                if end is not None:
                    previous = end
            else:
                return
            if not node.goes_on:
                return
            place += 1

    def _plugin_input(self, owner: DecoderNode) -> bytes | None:
        if owner.plugin_offset is None:
            return self._log
        start = self._after_prematch if owner.plugin_offset == AFTER_PREMATCH else None
        if owner.plugin_offset == AFTER_PARENT:
            start = self._after_parent
        return None if start is None else self._log[start:]

    def assign(self, node: DecoderNode, start: int) -> int | None:
        """Run the regex of `node` and return the offset after it; None without a match."""
        pattern = node.regex
        assert pattern is not None
        if (
            self._hits is not None
            and node.regex_prefilter_id != NO_PREFILTER
            and node.regex_prefilter_id not in self._hits
        ):
            if not pattern.is_pcre2:
                self._left_over = ()
            return None
        subject = self._log[start:] if start else self._log
        match = pattern.extract(subject)
        if not pattern.is_pcre2:
            self._left_over = ()
        if match is None:
            return None
        captures = match.captures
        if pattern.is_pcre2:
            captures = captures or self._left_over
            self._left_over = ()
        event = self._event
        order = node.order
        for place in range(min(len(order), len(captures))):
            word = order[place]
            if word.static is not None:
                event.static[word.static] = captures[place]
            else:
                add_dynamic(event, word.name, captures[place])
        return self._offset_after(match.last, start, len(subject))
