"""Decodes the output of an executor's observe command or URL.

It is a bare count, or an object with `replicas` and optional `nodes` (`id`, `index`, `state`).
Members that have exited are omitted.
"""

from collections import Counter
from typing import Final

import msgspec

from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation
from springtide.wire.errors import MalformedObjectError
from springtide.wire.validation import to_object_error

BYTES_MAX: Final = 1 << 20
REPLICAS_MAX: Final = 100_000


class _Node(msgspec.Struct, frozen=True):
    index: int
    id: str = ""
    state: InstanceState = InstanceState.RUNNING


class _Document(msgspec.Struct, frozen=True):
    replicas: int
    nodes: tuple[_Node, ...] = ()


def read_observation(data: bytes) -> MemberObservation:
    """Decode an observation, or raise `MalformedObjectError`."""
    if len(data) > BYTES_MAX:
        raise MalformedObjectError(
            "", f"the output has {len(data)} bytes; the limit is {BYTES_MAX}."
        )
    try:
        value = msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise MalformedObjectError("", "invalid JSON; expected a number or an object.") from error
    if isinstance(value, int) and not isinstance(value, bool):
        value = {"replicas": value}
    try:
        document = msgspec.convert(value, type=_Document)
    except msgspec.ValidationError as error:
        raise to_object_error(error, value) from error
    return _validate(document)


def _validate(document: _Document) -> MemberObservation:
    if not 0 <= document.replicas <= REPLICAS_MAX:
        reason = f"{document.replicas} is out of range; use 0 to {REPLICAS_MAX}."
        raise MalformedObjectError("replicas", reason)
    for position, node in enumerate(document.nodes):
        if node.index < 1:
            raise MalformedObjectError(f"nodes[{position}].index", "indexes start at 1.")
    duplicates = [
        index
        for index, count in Counter(node.index for node in document.nodes).items()
        if count > 1
    ]
    if duplicates:
        raise MalformedObjectError(
            "nodes", f"duplicate index {duplicates[0]}; list each member once."
        )
    if document.nodes and len(document.nodes) != document.replicas:
        reason = (
            f"{len(document.nodes)} nodes are listed, but replicas is {document.replicas}; list all or "
            "none."
        )
        raise MalformedObjectError("nodes", reason)
    nodes = tuple(
        MemberInstance(id=node.id or str(node.index), index=node.index, state=node.state)
        for node in document.nodes
    )
    return MemberObservation(replicas=document.replicas, nodes=nodes)
