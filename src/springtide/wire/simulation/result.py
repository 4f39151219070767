"""Encodes simulated filter responses: an extended `ExtenderFilterResult`.

Feasible nodes are echoed byte for byte. Standard clients ignore the additional `allocations` and
`contract` fields.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final

import msgspec

CONTRACT: Final = "v1"
EMPTY_OBJECT: Final = msgspec.Raw(b"{}")


class ErrorClass(StrEnum):
    """The category of a failed request. Public API: `Error` starts with it."""

    MALFORMED = "Malformed"
    INVALID = "Invalid"
    TOO_LARGE = "TooLarge"
    OVERLOADED = "Overloaded"
    DEADLINE_EXCEEDED = "DeadlineExceeded"
    DENIED = "Denied"


class AnnotationTemplate(msgspec.Struct, frozen=True, kw_only=True):
    """Annotations that several nodes share, with `marker` as a placeholder.

    `nodes` pairs each node name with its replacement for the marker.
    """

    annotations: Mapping[str, str]
    nodes: Sequence[tuple[str, str]]
    marker: str


class _Rest(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    rename={
        "node_names": "NodeNames",
        "failed_nodes": "FailedNodes",
        "failed_and_unresolvable_nodes": "FailedAndUnresolvableNodes",
        "error": "Error",
    },
):
    """All fields except the nodes, which may be tens of megabytes and are spliced in."""

    node_names: None = None
    failed_nodes: Mapping[str, str] | None = None
    failed_and_unresolvable_nodes: Mapping[str, str] | None = None
    error: str = ""
    allocations: msgspec.Raw = EMPTY_OBJECT
    contract: str = CONTRACT


_ENCODER: Final = msgspec.json.Encoder()

ResponseChunks = list[bytes | memoryview]
"""Chunks that concatenate to a JSON response."""


def simulation_result(
    fitting: Iterable[msgspec.Raw],
    *,
    failed: Mapping[str, str],
    unresolvable: Mapping[str, str],
    allocations: Iterable[AnnotationTemplate] = (),
) -> ResponseChunks:
    """Encode a response as chunks that reference the request's nodes without copying."""
    rest = _Rest(
        failed_nodes=failed,
        failed_and_unresolvable_nodes=unresolvable,
        allocations=_by_node(allocations),
    )
    chunks: ResponseChunks = [b'{"Nodes":{"metadata":{},"items":[']
    for node in fitting:
        chunks += (memoryview(node), b",")
    if len(chunks) > 1:
        chunks.pop()
    chunks += (b"]},", _ENCODER.encode(rest)[1:])
    return chunks


def simulation_error(kind: ErrorClass, why: str) -> ResponseChunks:
    """Encode the response to a failed request."""
    return [b'{"Nodes":null,', _ENCODER.encode(_Rest(error=f"{kind}: {why}"))[1:]]


def _by_node(allocations: Iterable[AnnotationTemplate]) -> msgspec.Raw:
    """Encode annotations by node, encoding each template only once."""
    chunks = []
    for template in allocations:
        text, marker = _ENCODER.encode(template.annotations), template.marker.encode()
        chunks += [
            _ENCODER.encode(name) + b":" + text.replace(marker, replacement.encode())
            for name, replacement in template.nodes
        ]
    return msgspec.Raw(b"{" + b",".join(chunks) + b"}")
