"""Adapt A2A replies for kagent's own agents, when they call ours as remote agents.

Our requests for approval add fields to those of kagent's human-in-the-loop extension, and our manual promises
them. The Python client of kagent 1.1.1 discards a request that has any such field. It identifies itself with
a header, so only its replies lose them. What we store does not change.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Final

from a2a.types import a2a_pb2
from google.protobuf.message import Message

from kagent_runtime.protocol.approvals import remove_own_fields

SOURCE_HEADER: Final = "x-kagent-source"


def adapt_for_kagent(reply: Message) -> Message:
    """Return a copy of a response or event whose requests for approval have only kagent's fields."""
    adapted = copy.deepcopy(reply)  # Other subscribers get the same object.
    for message in _find_messages(adapted):
        remove_own_fields(message)
    return adapted


def _find_messages(value: Message) -> Iterator[a2a_pb2.Message]:
    """Yield the A2A messages anywhere in a reply, such as in a task's status and in its history."""
    if isinstance(value, a2a_pb2.Message):
        yield value
        return
    for field, content in value.ListFields():
        if field.message_type is None or field.message_type.file != a2a_pb2.DESCRIPTOR:
            continue
        if field.message_type.GetOptions().map_entry:  # Only agent cards have maps, and they hold no message.
            continue
        children = [content] if isinstance(content, Message) else content
        for child in children:
            yield from _find_messages(child)
