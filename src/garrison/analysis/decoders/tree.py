"""Builds the decoder trees: links child decoders to their parents, in loading order. Pure.

The starter ruleset and the site each have a forest. A parent's name means a root of the same forest; a site's decoder
finds a starter root only if the site has none of that name.
Source: docs/protocol/decoding.md 4.6.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from garrison.analysis.decoders.file import DecoderText
from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.program import AFTER_REGEX, DecoderForest, DecoderNode
from garrison.analysis.starter import is_starter_ruleset_file
from garrison.wire.audit_event import AUDIT_NAME

MAX_FURTHER_LINKS = 10_000
"""A child stands below each root decoder that has its parent's name. This limits all links but each child's first."""

INTERNAL_NAMES = frozenset(
    [b"rootcheck", b"syscheck_integrity_changed", b"syscheck_new_entry", b"syscheck_deleted"]
    + [
        b"syscheck_registry_%s_%s" % (k, c)
        for k in (b"key", b"value")
        for c in (b"modified", b"added", b"deleted")
    ]
    + [b"hostinfo_new", b"hostinfo_modified", b"syscollector", b"ciscat", b"windows_eventchannel", b"sca"]
    + [AUDIT_NAME]
)


class ForestBuilder:
    """Builds the decoder trees one decoder at a time: first the starter ruleset's decoders, then the site's, in loading
    order.
    """

    def __init__(self) -> None:
        self.site = DecoderForest()
        self.starter = DecoderForest()
        self._further_links = 0
        self._site_roots: dict[bytes, list[DecoderNode]] = {}
        self._starter_roots: dict[bytes, list[DecoderNode]] = {}

    def add_decoder(
        self, decoder: DecoderText, report: DiagnosticReport, missing_parents: Collection[bytes] = ()
    ) -> None:
        """Add `decoder` to the decoder trees, or record an error in `report`.

        An unknown parent is not reported if it is in `missing_parents`, because the error in that parent's file is
        already reported.
        """
        node = decoder.node
        assert node is not None
        node.is_starter = is_starter_ruleset_file(decoder.path)
        forest, roots = (
            (self.starter, self._starter_roots) if node.is_starter else (self.site, self._site_roots)
        )
        if decoder.parent is None:
            (forest.unnamed if node.program_name is None else forest.named).append(node)
            roots.setdefault(node.written_name, []).append(node)
            return
        parents = roots.get(decoder.parent) or self._starter_roots.get(decoder.parent)
        if not parents:
            if decoder.parent in missing_parents:
                return
            report.error(
                decoder.line,
                f"parent {printable_excerpt(decoder.parent)!r} of decoder {printable_excerpt(decoder.name)!r} is unknown",
                "define a decoder of that name above this one, without <parent>",
            )
            return
        if self._further_links + len(parents) - 1 > MAX_FURTHER_LINKS:
            report.error(
                decoder.line,
                f"decoders have more than {MAX_FURTHER_LINKS:,} links to parents that share a name",
                f"merge the {len(parents)} decoders {printable_excerpt(decoder.parent)!r}, or give them different names",
            )
            return
        self._further_links += len(parents) - 1
        if not decoder.uses_own_name:
            node.info = replace(node.info, name=decoder.parent)
        for parent in parents:
            self._add_child(parent, node, decoder, report)

    def _add_child(
        self, parent: DecoderNode, node: DecoderNode, decoder: DecoderText, report: DiagnosticReport
    ) -> None:
        earlier = [child for child in parent.children if child.written_name == node.written_name]
        if node.regex_offset == AFTER_REGEX and not any(e.prematch or e.regex for e in earlier):
            report.error(
                decoder.line,
                "offset after_regex without an earlier decoder of the same name",
                "add such a decoder, or remove the offset",
            )
            return
        if earlier:
            if node.prematch is not None or node.first_seen is not None:
                report.error(
                    decoder.line,
                    f"decoder {printable_excerpt(decoder.name)!r} continues an earlier one and has <prematch> or <fts>",
                    "use only <regex> or <plugin_decoder>, or another name",
                )
                return
            if any(sibling.regex is None and sibling.plugin is None for sibling in (*earlier, node)):
                report.error(
                    decoder.line,
                    f"several decoders {printable_excerpt(decoder.name)!r}, one without <regex>",
                    "add <regex> or <plugin_decoder> to each of them",
                )
                return
            for sibling in earlier:
                sibling.goes_on = True
        parent.children.insert(_child_decoder_insert_index(parent, node, earlier), node)

    def build_merged_forest(self) -> DecoderForest:
        """Return all decoder trees as one `DecoderForest`: first the user's root decoders, then those of the bundled
        starter ruleset.
        """
        site, starter = self.site, self.starter
        return DecoderForest(named=site.named + starter.named, unnamed=site.unnamed + starter.unnamed)


def _child_decoder_insert_index(
    parent: DecoderNode, node: DecoderNode, same_name_siblings: list[DecoderNode]
) -> int:
    """Return the index at which to insert a child decoder among its parent's children.

    Under a parent from the bundled starter ruleset, a user's decoder with `<prematch>` goes before the bundled
    children. A decoder without `<prematch>` goes last, because it matches every log.
    """
    children = parent.children
    if node.is_starter or not parent.is_starter:
        return len(children)
    if same_name_siblings:
        return children.index(same_name_siblings[-1]) + 1
    starters = (index for index, child in enumerate(children) if child.is_starter)
    return len(children) if node.prematch is None else next(starters, len(children))


def decoder_names(roots: Iterable[DecoderNode]) -> frozenset[bytes]:
    """Return all decoder names that a rule's `<decoded_as>` may refer to: those in these decoder trees, and the
    built-in ones.
    """
    return INTERNAL_NAMES | frozenset(node.info.name for node in iter_decoder_nodes(roots))


def iter_decoder_nodes(roots: Iterable[DecoderNode]) -> Iterable[DecoderNode]:
    """Yield each root decoder and its children. A child of several roots is yielded once per root."""
    for root in roots:
        yield root
        yield from root.children
