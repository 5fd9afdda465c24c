"""An agent's key on a node, where the core opens the messages. Pure."""

from __future__ import annotations

from garrison.analysis.native import Opener
from garrison.wire.agent_message import (
    ChannelKey,
    CipherMethod,
    OpenedMessage,
    OpenFailure,
    derive_channel_key,
)
from garrison.wire.client_keys import KeyEntry
from garrison.wire.counters import Counters

_METHODS = (CipherMethod.BLOWFISH, CipherMethod.AES)
_WRONG_KEY = 1404


class AgentKey(ChannelKey):
    """The cipher keys of one agent."""

    __slots__ = ("opener",)

    def __init__(self, entry: KeyEntry) -> None:
        key = derive_channel_key(entry)
        super().__init__(aes=key.aes, blowfish=key.blowfish)
        self.opener = Opener(key.aes, key.blowfish)

    def decrypt_envelope(self, envelope: bytes) -> OpenedMessage:
        """Return the message in an envelope whose `!id!` prefix is already removed. Raises `OpenFailure`."""
        try:
            message, is_aes, counters, random = self.opener.open(envelope)
        except ValueError as error:
            number, reason = error.args
            raise OpenFailure(number, reason, wrong_key=number == _WRONG_KEY) from None
        return OpenedMessage(message, _METHODS[is_aes], tuple.__new__(Counters, counters), random)
