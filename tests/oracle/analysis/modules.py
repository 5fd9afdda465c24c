"""The decoders of agent modules. The oracle has its own for those that the core decodes."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from garrison.analysis.event import LOCAL_AGENT, DecoderInfo
from garrison.analysis.modules import dispatch
from garrison.analysis.modules.dispatch import ModuleMemory
from garrison.analysis.modules.module_json import NoEvent, get_member, parse_json_object
from garrison.analysis.program import DecoderNode
from garrison.wire.audit_event import AUDIT_NAME, AUDIT_QUEUE
from tests.oracle.analysis import windows_event
from tests.oracle.analysis.fields import Event
from tests.oracle.analysis.plugins import decode_json

Decode = Callable[[Event, ModuleMemory], None]

_CISCAT = DecoderInfo(name=b"ciscat")


_CISCAT_NODE = DecoderNode(info=_CISCAT, written_name=_CISCAT.name)


_CISCAT_LOCATION = b"wodle_cis-cat"


_AUDIT_NODE = DecoderNode(info=DecoderInfo(name=AUDIT_NAME), written_name=AUDIT_NAME)


def _decode_ciscat(event: Event, memory: ModuleMemory) -> None:
    if event.location.rpartition(b"->")[2] != _CISCAT_LOCATION:
        raise NoEvent("not from the CIS-CAT module")
    if not isinstance(get_member(parse_json_object(event), "type"), str):
        raise NoEvent("no type")
    event.decoder, event.category = _CISCAT, "ossec"
    decode_json(event, event.log, _CISCAT_NODE)


def _decode_audit_event(event: Event, memory: ModuleMemory) -> None:
    if event.agent_id != LOCAL_AGENT:
        raise NoEvent("only a node makes audit events")
    event.decoder, event.category = _AUDIT_NODE.info, "ossec"
    decode_json(event, event.full_log, _AUDIT_NODE)


MODULES: Mapping[str, Decode] = {
    **dispatch.DECODERS,
    "e": _decode_ciscat,
    "f": lambda event, memory: windows_event.decode(event),
    AUDIT_QUEUE: _decode_audit_event,
}
