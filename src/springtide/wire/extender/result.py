"""Encodes extender responses with all protocol fields under their Go names."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

SCORE_MAX: Final = 10
"""The highest extender score; kube-scheduler does not enforce it."""


class NodesKept(msgspec.Struct, frozen=True):
    """Feasible nodes, unchanged from the request."""

    items: list[msgspec.Raw]
    metadata: Mapping[str, str] = {}


class ExtenderFilterResult(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """The feasible nodes, in the form used by the request, and reasons for the others.

    A non-empty Error means that the request failed.
    """

    nodes: NodesKept | None = None
    node_names: list[str] | None = None
    failed_nodes: Mapping[str, str] | None = None
    failed_and_unresolvable_nodes: Mapping[str, str] | None = None
    error: str = ""


class ExtenderBindingResult(msgspec.Struct, frozen=True, rename="pascal"):
    """The result of a bind request; Error is empty on success."""

    error: str = ""


class HostPriority(msgspec.Struct, frozen=True, rename="pascal"):
    """The score of one node."""

    host: str
    score: int


class MetaPod(msgspec.Struct, frozen=True, rename="upper"):
    """A victim, identified by its UID."""

    uid: str


class MetaVictims(
    msgspec.Struct, frozen=True, rename={"pods": "Pods", "violations": "NumPDBViolations"}
):
    """The pods that kube-scheduler would evict from one node."""

    pods: tuple[MetaPod, ...] = ()
    violations: int = 0


class ExtenderPreemptionResult(msgspec.Struct, frozen=True, rename="pascal"):
    """The nodes that remain candidates for preemption, with their victims."""

    node_name_to_meta_victims: Mapping[str, MetaVictims]


_ENCODER: Final = msgspec.json.Encoder()


def encode_feasible_names(names: Iterable[str]) -> bytes:
    return _ENCODER.encode(ExtenderFilterResult(node_names=list(names)))


def encode_feasible_nodes(objects: Iterable[msgspec.Raw]) -> bytes:
    return _ENCODER.encode(ExtenderFilterResult(nodes=NodesKept(list(objects))))


def encode_failed_nodes(
    failed: Mapping[str, str], *, unresolvable: Mapping[str, str] = {}
) -> bytes:
    """Encode that no node fits; preemption cannot help on `unresolvable` nodes."""
    return _ENCODER.encode(
        ExtenderFilterResult(
            failed_nodes=failed, failed_and_unresolvable_nodes=unresolvable or None
        )
    )


def filter_error(why: str) -> bytes:
    """Encode the response to a failed filter request."""
    return _ENCODER.encode(ExtenderFilterResult(error=why))


def binding_result(error: str = "") -> bytes:
    """Encode a bind response; an empty `error` means success."""
    return _ENCODER.encode(ExtenderBindingResult(error))


def encode_priorities(scores: Mapping[str, int]) -> bytes:
    return _ENCODER.encode([HostPriority(host, score) for host, score in scores.items()])


def preemption_result(victims: Mapping[str, MetaVictims]) -> bytes:
    """Return the response to a preempt call."""
    return _ENCODER.encode(ExtenderPreemptionResult(victims))
