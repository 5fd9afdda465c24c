"""Decodes a log: selects one root decoder, then one child, then extracts fields. Pure.

Source: docs/protocol/decoding.md 4.7 to 4.13.
"""

from __future__ import annotations

from garrison.analysis.patterns import PCRE2, Pattern
from garrison.analysis.program import (
    AFTER_PARENT,
    AFTER_PREMATCH,
    DecoderForest,
    DecoderNode,
)
from tests.oracle.analysis.fields import MAX_DYNAMIC_FIELDS, Event, add_dynamic_field
from tests.oracle.analysis.patterns import matches, search
from tests.oracle.analysis.plugins import PLUGINS


def decode_log(forest: DecoderForest, event: Event, *, follows_byte: bool) -> DecoderNode | None:
    """Extract the event's fields in place, and return the decoder that matched."""
    attempt, program = DecodeAttempt(event, follows_byte), event.program_name
    for root in forest.unnamed if program is None else forest.named:
        is_for_program = program is None or (root.program_name and matches(root.program_name, program))
        if is_for_program and attempt.match_root(root):
            return attempt.decode_from_root(root)
    return None


class DecodeAttempt:
    """The state of decoding one event, from matching the root decoder to extracting fields.

    Positions are offsets into the log.

    `_left_over` holds the captures of the last PCRE2 pattern. A later PCRE2 `<regex>` without capture groups reuses
    those captures, as in Wazuh.
    """

    def __init__(self, event: Event, follows_byte: bool) -> None:
        self._event = event
        self._log = event.log
        self._follows_byte = follows_byte
        self._left_over: tuple[bytes, ...] = ()
        self._after_parent: int | None = None
        self._after_prematch: int | None = None

    def match_root(self, root: DecoderNode) -> bool:
        """Return True if the root decoder's prematch matches the log, and remember where that match ends."""
        position = 0
        program = root.program_name
        if program is not None and program.language == PCRE2:
            match = search(program, self._event.program_name or b"")
            self._left_over = match.captures if match is not None else ()
        if root.prematch is not None:
            end = self._find_match_end(root.prematch, 0)
            if end is None:
                return False
            position = end
        self._after_prematch = position
        return True

    def decode_from_root(self, root: DecoderNode) -> DecoderNode:
        """Select a child of the matched root decoder, extract the fields, and return the decoder that the event is
        attributed to.
        """
        event = self._event
        owner = root
        after_root = self._after_prematch or 0
        if not root.children:
            event.decoder, event.category = root.info, root.category
            if root.regex is not None or root.plugin is not None:
                self._extract_fields([root], 0, root, after_root, None)
            return root
        child_index, after_child = self._find_matching_child_decoder(root, after_root)
        if child_index is not None and root.children[child_index].prematch is not None:
            owner = root.children[child_index]
            self._after_parent = after_root
            self._after_prematch = after_child
        event.decoder, event.category = owner.info, owner.category
        if child_index is not None:
            self._extract_fields(root.children, child_index, owner, after_root, after_child)
        return owner

    def _find_match_end(self, pattern: Pattern, start: int) -> int | None:
        """Match `pattern` against the log from offset `start`, and return the offset after the match, or None if it
        does not match.
        """
        subject = self._log[start:] if start else self._log
        if pattern.language == PCRE2:
            match = search(pattern, subject)
            if match is None:
                return None
            if match.captures:
                self._left_over = match.captures
            return self._log_offset_after_match(match.last, start, len(subject))
        self._left_over = ()
        match = search(pattern, subject, wants_captures=False)
        return None if match is None else self._log_offset_after_match(match.last, start, len(subject))

    def _log_offset_after_match(self, last_matched_index: int, start: int, subject_length: int) -> int:
        if last_matched_index < 0 and start == 0:
            return 0 if self._follows_byte else subject_length
        return start + last_matched_index + (1 if last_matched_index < subject_length else 0)

    def _find_matching_child_decoder(
        self, root: DecoderNode, root_match_end: int
    ) -> tuple[int | None, int | None]:
        """Return the index of the first child decoder that matches, and the log offset after its prematch; (None, None)
        if no child matches.
        """
        children = root.children
        index = 0
        while index < len(children):
            child = children[index]
            if child.prematch is None:
                return index, root_match_end
            end = self._find_match_end(
                child.prematch, root_match_end if child.prematch_is_after_parent else 0
            )
            if end is not None:
                return index, end
            index += 1
            if child.goes_on:
                while index < len(children) and children[index].goes_on:
                    index += 1
                index += 1
        return None, None

    def _extract_fields(
        self,
        decoders: list[DecoderNode],
        start_index: int,
        matched_decoder: DecoderNode,
        parent_match_end: int,
        prematch_end: int | None,
    ) -> None:
        event = self._event
        previous: int | None = None
        for node in decoders[start_index:]:
            if node.plugin is not None:
                PLUGINS[node.plugin](
                    event, self._log_text_for_plugin_decoder(matched_decoder), matched_decoder
                )
            elif node.regex is None:
                return
            elif len(event.dynamic) >= MAX_DYNAMIC_FIELDS:
                event.lacks_fields = True
                return
            else:
                start = 0
                if node.regex_offset is not None:
                    if node.regex_offset == AFTER_PARENT:
                        start = parent_match_end
                    elif node.regex_offset == AFTER_PREMATCH or previous is None:
                        start = prematch_end or 0
                    else:
                        start = previous
                end = self.extract_regex_fields(node, start)
                if end is not None:
                    previous = end
            if not node.goes_on:
                return

    def _log_text_for_plugin_decoder(self, matched_decoder: DecoderNode) -> bytes | None:
        if matched_decoder.plugin_offset is None:
            return self._log
        start = self._after_prematch if matched_decoder.plugin_offset == AFTER_PREMATCH else None
        if matched_decoder.plugin_offset == AFTER_PARENT:
            start = self._after_parent
        return None if start is None else self._log[start:]

    def extract_regex_fields(self, node: DecoderNode, start: int) -> int | None:
        """Run a decoder's regex from `start`, and store its captures in the fields named by `<order>`.

        Returns the log offset after the match, or None.
        """
        pattern = node.regex
        assert pattern is not None
        subject = self._log[start:] if start else self._log
        match = search(pattern, subject)
        if pattern.language != PCRE2:
            self._left_over = ()
        if match is None:
            return None
        captures = match.captures
        if pattern.language == PCRE2:
            captures = captures or self._left_over
            self._left_over = ()
        event = self._event
        for order_field, value in zip(node.order, captures, strict=False):
            if order_field.static is not None:
                event.static[order_field.static] = value
            else:
                add_dynamic_field(event, order_field.name, value)
        return self._log_offset_after_match(match.last, start, len(subject))
