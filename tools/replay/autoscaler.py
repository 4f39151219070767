"""Replays recorded Cluster Autoscaler estimates and schedulability checks.

Cases use the production decoder and engine. In an estimate, each pending pod entry is one batch.
Replay functions return a list of differences, empty on a match.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, zip_longest
from typing import Any, Final

import msgspec
from msgspec import structs

from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaleup.batch_packer import NOT_SIMULATED
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NewNode, NodeEstimate, estimate
from springtide.engine.scaleup.limits import (
    EstimationLimiter,
    EstimationThreshold,
    cluster_threshold,
    group_threshold,
)
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import DecodeCache, decode_node, decode_pod

Case = Mapping[str, Any]

_UNSUPPORTED_FIELDS: Final = frozenset(
    {"volumes.persistentVolumeClaim", "volumes.disk", "resourceClaims"}
)


class FrozenClock:
    """A stopped clock: no recorded case approached its time limit."""

    def monotonic_s(self) -> float:
        return 0.0


def skip_reason(case: Case) -> str | None:
    """Return the unsupported features that the case needs, or None."""
    inputs, cache = case["input"], DecodeCache()
    needed = _fields(_pods(inputs), cache) & _UNSUPPORTED_FIELDS
    return f"not built yet: {', '.join(sorted(needed))}" if needed else None


def replay_estimate(case: Case) -> list[str]:
    """Return where our estimate differs from the recorded one."""
    return _differences(case["result"], to_recorded(_run_estimate(case["input"], DecodeCache())))


def replay_schedulable(case: Case) -> list[str]:
    """Return where our placement on existing nodes differs from the recorded one."""
    inputs, cache = case["input"], DecodeCache()
    state = state_of(inputs, cache)
    overlay = Overlay(state.snapshot.ledger)
    with overlay.trial():
        filled = fill_nodes(pending_of(inputs, cache), state.tables, overlay, state.classifier)
    actual = {
        "schedulable": {pod.name: node for pod, node in filled.placed},
        "remaining": [pod.name for pod in filled.unplaced],
    }
    return _differences(case["result"], actual)


REPLAYS: Final[Mapping[str, Callable[[Case], list[str]]]] = {
    "estimate": replay_estimate,
    "filter-out-schedulable": replay_schedulable,
}
"""Replay function by case kind."""


def to_recorded(result: NodeEstimate) -> dict[str, Any]:
    """Return an estimate in the form of a recorded result."""
    # Cluster Autoscaler also counts existing nodes that received a pod.
    return {
        "nodeCount": result.node_count + len(result.on_existing),
        "scheduled": [pod.name for pod in result.placed],
        "unscheduled": [pod.name for pod in result.unplaced],
        "placements": dict(_placements((*result.nodes, *result.on_existing))),
    }


def _run_estimate(inputs: Case, cache: DecodeCache) -> NodeEstimate:
    template = _template(inputs, cache)
    state = state_of(inputs, cache)
    batches = []
    for entry in inputs["pendingPods"]:
        pods = tuple(copies_of(entry["pod"], range(entry["count"]), cache))
        batches.append(PodBatch(state.classifier.classify(pods[0]), pods))
    overlay = Overlay(state.snapshot.ledger)
    context = prepare_estimate(
        template, state.tables, overlay, [batch.pod_class for batch in batches]
    )
    with overlay.trial():
        return estimate(batches, context, _limiter(inputs), fastpath=inputs["options"]["fastpath"])


def _pods(inputs: Case) -> list[Case]:
    """Return every pod of a case, replicas once."""
    pods = [entry["pod"] for entry in (*inputs.get("pods", ()), *inputs.get("pendingPods", ()))]
    return [*pods, *inputs.get("template", {}).get("pods", ())]


def pending_of(inputs: Case, cache: DecodeCache) -> list[Pod]:
    """Return the pending pods of a case, in order."""
    lists = [
        copies_of(entry["pod"], range(entry["count"]), cache) for entry in inputs["pendingPods"]
    ]
    if not inputs.get("interleave"):
        return list(chain.from_iterable(lists))
    return [pod for pods in zip_longest(*lists) for pod in pods if pod is not None]


def _limiter(inputs: Case) -> EstimationLimiter:
    options = inputs["options"]
    groups = [inputs["nodeGroup"], *inputs.get("similarNodeGroups", ())]
    return EstimationLimiter(
        (
            EstimationThreshold(options["maxNodesPerScaleUp"]),
            group_threshold([(group["maxSize"], group["targetSize"]) for group in groups]),
            cluster_threshold(options["maxNodesTotal"], options["currentNodeCount"]),
        ),
        FrozenClock(),
    )


def _template(inputs: Case, cache: DecodeCache) -> NodeTemplate:
    template = inputs["template"]
    return NodeTemplate(
        group=NodeGroup(name=inputs["nodeGroup"]["id"], max_size=inputs["nodeGroup"]["maxSize"]),
        node=node_of(template["node"], cache),
        source=TemplateSource.INPUT,
        pods=tuple(pod_of(raw, cache) for raw in template["pods"]),
    )


def state_of(inputs: Case, cache: DecodeCache) -> ClusterState:
    """Return the cluster state of a case. Use `pending_of` for the recorded order of pending pods."""
    nodes = tuple(node_of(entry["node"], cache) for entry in inputs["nodes"])
    # One pod of each kind registers the labels that affinity terms and spread constraints read.
    unbound = [
        *(entry["pod"] for entry in inputs["pendingPods"]),
        *inputs.get("template", {}).get("pods", ()),
    ]
    pods = [structs.replace(pod_of(raw, cache), node_name="", nominated_node="") for raw in unbound]
    for entry in inputs["pods"]:
        copies = copies_of(entry["pod"], range(len(entry["on"])), cache)
        for pod, node in zip(copies, entry["on"], strict=True):
            pods.append(structs.replace(pod, node_name=node))
    return build_cluster_state(
        DecodedInput(nodes=nodes, pods=tuple(pods)),
        policies=PlacementPolicies(device_model="plain"),
    )


def copies_of(raw: Case, indices: Iterable[int], cache: DecodeCache) -> Iterator[Pod]:
    """Yield one copy of the pod per index."""
    first = pod_of(raw, cache)
    for index in indices:
        name = f"{first.name}-{index}"
        yield structs.replace(first, name=name, uid=f"{first.namespace}/{name}")


def pod_of(raw: Case, cache: DecodeCache) -> Pod:
    return decode_pod(msgspec.json.encode(raw), cache)


def node_of(raw: Case, cache: DecodeCache) -> Node:
    return decode_node(msgspec.json.encode(raw), cache)


def _fields(pods: Iterable[Case], cache: DecodeCache) -> set[str]:
    return {field for raw in pods for field in pod_of(raw, cache).spec.fields}


def _placements(nodes: Sequence[NewNode]) -> Iterator[tuple[str, list[str]]]:
    """Yield the pods of each node; nodes that were merely counted are named after the last one."""
    last, counted = "", 0
    for node in nodes:
        if node.name.startswith(NOT_SIMULATED):
            counted += 1
            yield f"{last}-fake-{counted}", [NOT_SIMULATED]
        else:
            last = node.name
            yield node.name, sorted(pod.name for pod in node.pods)


def _differences(recorded: Case, actual: Case) -> list[str]:
    return [
        f"{name}: recorded {_brief(recorded[name])}, ours {_brief(value)}"
        for name, value in actual.items()
        if value != recorded[name]
    ]


def _brief(value: object, *, length_max: int = 300) -> str:
    text = repr(value)
    return text if len(text) <= length_max else f"{text[:length_max]}…"
