"""Converts a CSV trace to replay input."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.bench.trace_objects import node_of, pods_of
from springtide.model.pod import Pod
from springtide.model.trace import TraceNode, TracePod
from springtide.state.inputs import InvalidInputError
from springtide.wire.documents import DecodedInput

NAMESPACE: Final = "trace"

NOTE: Final = (
    "Each GPU of the trace is modelled as a card of 1,000 MiB, so 1 MiB is one milli-GPU. Creation "
    "times are seconds into the trace."
)
_NO_CREATION_TIME: Final = "pod {} has no creation_time; add it, or omit --with-departures."

PodLifetime = tuple[float, float | None]
"""Creation and deletion time in seconds; the latter is None if it was never deleted."""


def as_input(nodes: Sequence[TraceNode], pods: Sequence[TracePod]) -> DecodedInput:
    """Return the trace as the input of a replay; no pod has a node yet."""
    return DecodedInput(
        nodes=tuple(map(node_of, nodes)),
        pods=tuple(_trace_pods(pods)),
        notes=(NOTE,),
        counts={"Node": len(nodes), "Pod": len(pods)},
    )


def pod_lifetimes(pods: Sequence[TracePod], *, source: str) -> dict[str, PodLifetime]:
    """Return the lifetimes by pod key. Raises `InvalidInputError` if one is missing."""
    lifetimes: dict[str, PodLifetime] = {}
    for pod in pods:
        if pod.created_s is None:
            raise InvalidInputError(f"{source}: {_NO_CREATION_TIME.format(pod.name)}")
        lifetimes[f"{NAMESPACE}/{pod.name}"] = (pod.created_s, pod.deleted_s)
    return lifetimes


def _trace_pods(pods: Sequence[TracePod]) -> Iterator[Pod]:
    """Yield the pods with their names and creation times from the trace."""
    for recorded, pod in zip(pods, pods_of(pods, range(len(pods))), strict=True):
        # Zero-padded, so that string order equals time order.
        created = "" if recorded.created_s is None else f"{recorded.created_s:010}"
        named = replace(pod, namespace=NAMESPACE, name=recorded.name, uid=recorded.name)
        yield replace(named, created=created)
