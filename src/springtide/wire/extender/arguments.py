"""Decodes kube-scheduler's requests to an extender.

Node objects stay raw, because the response echoes them; only their names are decoded.
"""

from collections.abc import Generator
from functools import partial
from typing import Final

import msgspec

from springtide.model.pod import Pod
from springtide.wire.errors import DocumentError, MalformedObjectError
from springtide.wire.extender import go_json
from springtide.wire.extender.go_json import is_null
from springtide.wire.extender.json_scanner import Buffer, JsonScanError, JsonScanner
from springtide.wire.extender.result import MetaPod, MetaVictims
from springtide.wire.json_errors import DECODE_ERRORS
from springtide.wire.k8s import DecodeCache, decode_pod

BODY: Final = "the body"
NO_POD: Final = "extender args missing pod"


STEP_BYTES: Final = 1 << 20
"""Scanning this much takes one or two milliseconds."""


class MalformedArgumentsError(DocumentError):
    """An extender request cannot be decoded."""


class FilterArguments(msgspec.Struct, frozen=True, kw_only=True):
    """A pod and the names of its candidate nodes, in request order.

    `objects` holds the raw nodes, or None if only names were sent. `has_nodes` is False if the
    request had neither.
    """

    pod: Pod
    names: tuple[str, ...]
    objects: tuple[msgspec.Raw, ...] | None = None
    has_nodes: bool = True


class BindingArguments(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    namespace: str
    uid: str
    node: str


class PreemptionArguments(msgspec.Struct, frozen=True, kw_only=True):
    """A preemptor, and the victims that kube-scheduler proposes on each node."""

    pod: Pod
    victims: dict[str, MetaVictims]


class _Metadata(msgspec.Struct, frozen=True, gc=False):
    name: str = ""


class _Node(msgspec.Struct, frozen=True, gc=False):
    metadata: _Metadata = _Metadata()


_NODE: Final = msgspec.json.Decoder(_Node)
_Named = list[tuple[str, msgspec.Raw]]

_value: Final = partial(go_json.decode_member, make_error=MalformedArgumentsError)


def read_filter_arguments(data: Buffer, parts: DecodeCache) -> FilterArguments:
    """Decode a filter or prioritize request, or raise MalformedArgumentsError."""
    steps = read_filter_incrementally(data, parts)
    while True:
        try:
            next(steps)
        except StopIteration as done:
            arguments: FilterArguments = done.value
            return arguments


def read_filter_incrementally(
    data: Buffer, parts: DecodeCache, *, step_bytes: int = STEP_BYTES
) -> Generator[None, None, FilterArguments]:
    """Like `read_filter_arguments`, but yield regularly so that other tasks can run."""
    if len(data) > step_bytes:
        try:
            return (yield from _scan(data, parts, step_bytes))
        except (JsonScanError, MalformedArgumentsError, *DECODE_ERRORS):
            pass  # The full decode below reports the error.
    return _read_at_once(data, parts)


def _scan(
    data: Buffer, cache: DecodeCache, step_bytes: int
) -> Generator[None, None, FilterArguments]:
    scanner = JsonScanner(data)
    members: dict[str, msgspec.Raw] = {}
    named: _Named | None = None
    for key in scanner.members():
        if key != "nodes":
            members[key] = scanner.value()
        else:
            named = None if scanner.accept_null() else (yield from _nodes(scanner, step_bytes))
        yield
    names = members.get("nodenames")
    if named is None or (names is not None and not is_null(names)):
        raise JsonScanError("only requests with node objects are scanned")
    pod = members.get("pod")
    has_pod = pod is not None and not is_null(pod)
    return FilterArguments(
        pod=_pod(pod if has_pod else None, cache),
        names=tuple(name for name, _ in named),
        objects=tuple(raw for _, raw in named),
    )


def _nodes(scanner: JsonScanner, step_bytes: int) -> Generator[None, None, _Named]:
    """Scan a NodeList; if `items` is repeated, the last one wins."""
    named: _Named = []
    for key in scanner.members():
        if key != "items":
            scanner.value()
            continue
        named, start = [], scanner.position
        if scanner.accept_null():
            continue
        for raw in scanner.elements():
            named.append((_name(raw), raw))
            if scanner.position - start > step_bytes:
                start = scanner.position
                yield
    return named


def _read_at_once(data: Buffer, cache: DecodeCache) -> FilterArguments:
    members = _members(data)
    pod = _pod(members.get("pod"), cache)
    nodes, names = members.get("nodes"), _value(members, "NodeNames", tuple[str, ...])
    if nodes is not None and names is not None:
        raise MalformedArgumentsError(
            "Nodes and NodeNames are mutually exclusive: send one of them"
        )
    if nodes is None:
        return FilterArguments(pod=pod, names=names or (), has_nodes=names is not None)
    objects = _objects(nodes)
    return FilterArguments(pod=pod, names=tuple(_name(raw) for raw in objects), objects=objects)


def read_binding(data: bytes) -> BindingArguments:
    """Decode a bind request, or raise MalformedArgumentsError."""
    members = _members(data)
    values = {key: _value(members, key, str) or "" for key in ("PodName", "PodNamespace", "Node")}
    for key, text in values.items():
        if not text:
            raise MalformedArgumentsError(f"extender binding args missing {key}")
    return BindingArguments(
        name=values["PodName"],
        namespace=values["PodNamespace"],
        uid=_value(members, "PodUID", str) or "",
        node=values["Node"],
    )


def read_preemption(data: Buffer, cache: DecodeCache) -> PreemptionArguments:
    """Return the arguments of a preempt call, or raise MalformedArgumentsError."""
    members = _members(data)
    victims = {
        node: _victims(raw)
        for key in ("NodeNameToVictims", "NodeNameToMetaVictims")
        for node, raw in (_value(members, key, dict[str, msgspec.Raw]) or {}).items()
    }
    return PreemptionArguments(pod=_pod(members.get("pod"), cache), victims=victims)


def _victims(raw: msgspec.Raw) -> MetaVictims:
    members = go_json.decode_object(raw, "a node's victim list", make_error=MalformedArgumentsError)
    pods = _value(members, "Pods", tuple[msgspec.Raw, ...]) or ()
    return MetaVictims(tuple(map(_victim, pods)), _value(members, "NumPDBViolations", int) or 0)


def _victim(raw: msgspec.Raw) -> MetaPod:
    """Read a victim, which is sent as a UID or as a whole pod."""
    members = go_json.decode_object(raw, "a victim", make_error=MalformedArgumentsError)
    if "metadata" in members:
        members = go_json.decode_object(
            members["metadata"], "metadata", make_error=MalformedArgumentsError
        )
    uid = _value(members, "UID", str)
    if not uid:
        raise MalformedArgumentsError("a victim in Pods has no UID")
    return MetaPod(uid)


def _members(data: Buffer) -> dict[str, msgspec.Raw]:
    try:
        return go_json.decode_object(data, BODY, make_error=MalformedArgumentsError)
    except MalformedArgumentsError:
        # Bodies may be large, so check for trailing data only after a failure.
        first = go_json.first_value(data, BODY, make_error=_syntax_error)
        return go_json.decode_object(first, BODY, make_error=MalformedArgumentsError)


def _syntax_error(reason: str) -> MalformedArgumentsError:
    """Add the EOF prefixes that HAMi reports, which users search for."""
    if reason.endswith("is empty"):
        return MalformedArgumentsError(f"EOF: {reason}")
    if "truncated" in reason:
        return MalformedArgumentsError(f"unexpected EOF: {reason}")
    return MalformedArgumentsError(reason)


def _pod(raw: msgspec.Raw | None, cache: DecodeCache) -> Pod:
    if raw is None:
        raise MalformedArgumentsError(NO_POD)
    try:
        return decode_pod(raw, cache)
    except (MalformedObjectError, *DECODE_ERRORS) as error:
        raise MalformedArgumentsError(f"Pod cannot be read: {error}") from error


def _objects(nodes: msgspec.Raw) -> tuple[msgspec.Raw, ...]:
    node_list = go_json.decode_object(nodes, "Nodes", make_error=MalformedArgumentsError)
    return _value(node_list, "items", tuple[msgspec.Raw, ...]) or ()


def _name(node: msgspec.Raw) -> str:
    try:
        name = _NODE.decode(node).metadata.name
    except DECODE_ERRORS as error:
        raise MalformedArgumentsError(f"a node in Nodes cannot be read: {error}") from error
    if not name:
        raise MalformedArgumentsError("a node in Nodes has no name")
    return name
