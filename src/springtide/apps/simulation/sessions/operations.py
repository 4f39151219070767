"""Session operations: translates wire requests into calls on the engine's session."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec

from springtide.apps.simulation.sessions.decoder import RequestDecoder
from springtide.apps.simulation.sessions.responses import NO_STATS, RequestStats
from springtide.engine.simulation.placements import SessionPod
from springtide.engine.simulation.session import SessionState
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.wire.simulation import requests
from springtide.wire.simulation.responses import (
    NodeContent,
    PlaceAnswer,
    PlacedPod,
    PlaceResult,
    PodEvaluation,
    Refused,
    RemoveAnswer,
    SessionAnswer,
)

VERBS: Final[Mapping[str, type[requests.Change]]] = {
    "place": requests.Place,
    "remove": requests.Remove,
    "addNodes": requests.AddNodes,
    "removeNodes": requests.RemoveNodes,
    "fork": requests.Change,
    "revert": requests.Change,
    "commit": requests.Change,
}
"""The request type of each mutating verb."""

NOT_ALL_FIT: Final = "not placed, because another pod in the request does not fit"


class OperationResult(msgspec.Struct, frozen=True):
    """The response type of an operation, and its fields beyond the session state."""

    kind: type[SessionAnswer] = SessionAnswer
    fields: Mapping[str, Any] = {}


def apply_operation(
    session: SessionState,
    verb: str,
    request: requests.Change,
    decoder: RequestDecoder,
    check_capacity: Callable[[int], None],
) -> OperationResult:
    """Apply an operation atomically: if it raises, the session is unchanged."""
    match request:
        case requests.Place():
            return _place(session, request, decoder)
        case requests.Remove():
            return _remove(session, request, decoder)
        case requests.AddNodes():
            nodes = decoder.nodes(request.nodes, request.copies)
            check_capacity(len(nodes))
            session.add(nodes)
        case requests.RemoveNodes():
            removed = session.remove_nodes(request.nodes)
            return OperationResult(RemoveAnswer, {"removed": tuple(map(_placed, removed))})
        case _:
            {"fork": session.fork, "revert": session.revert, "commit": session.commit}[verb]()
    return OperationResult()


def evaluate_pod(
    session: SessionState, pod: Pod, names: Sequence[str] | None, *, allocations: bool
) -> PodEvaluation:
    """Return the nodes that fit a pod, and the reasons for the others."""
    evaluation = session.evaluate(pod, names)
    return PodEvaluation(
        pod=pod.key,
        uid=pod.uid,
        feasible=evaluation.feasible,
        refused=tuple(
            Refused(
                reason=rejection.reason,
                unresolvable=rejection.is_unresolvable,
                nodes=rejection.nodes,
            )
            for rejection in evaluation.rejected
        ),
        allocations={name: session.annotations(pod, name) for name in evaluation.feasible}
        if allocations
        else {},
    )


def operation_stats(operation: OperationResult) -> RequestStats:
    results: Sequence[PlaceResult] = operation.fields.get("results", ())
    if not results:
        return NO_STATS
    reasons = Counter(result.reason for result in results if not result.placed)
    return RequestStats(pods=len(results), nodes=1, reasons=reasons)


def evaluation_stats(evaluations: Sequence[PodEvaluation]) -> RequestStats:
    """Return the statistics of evaluations that cover the same nodes."""
    reasons: Counter[str] = Counter()
    for evaluation in evaluations:
        for rejection in evaluation.refused:
            reasons[rejection.reason] += len(rejection.nodes)
    first = evaluations[0]
    return RequestStats(
        pod=first.pod if len(evaluations) == 1 else "",
        pods=len(evaluations),
        nodes=len(first.feasible) + sum(len(rejection.nodes) for rejection in first.refused),
        reasons=reasons,
    )


def contents(session: SessionState) -> tuple[NodeContent, ...]:
    """Return the pods on each node."""
    return tuple(
        NodeContent(name=name, pods=tuple(map(_placed, pods)))
        for name, pods in session.pods_by_node().items()
    )


def _place(
    session: SessionState, request: requests.Place, decoder: RequestDecoder
) -> OperationResult:
    pods = decoder.pods([entry.pod for entry in request.pods], "pods[{}].pod")
    with session.transaction():
        results = [
            _result(pod, entry.node, session.place(pod, entry.node))
            for pod, entry in zip(pods, request.pods, strict=True)
        ]
        if request.all_or_nothing and not all(result.placed for result in results):
            session.rollback()
            results = [_rolled_back(result) for result in results]
    return OperationResult(PlaceAnswer, {"results": tuple(results)})


def _result(pod: Pod, node: str, result: SessionPod | Rejection) -> PlaceResult:
    if isinstance(result, SessionPod):
        return PlaceResult(uid=pod.uid, node=node, placed=True, allocations=result.annotations)
    return PlaceResult(
        uid=pod.uid,
        node=node,
        placed=False,
        reason=result.text,
        unresolvable=result.is_unresolvable,
    )


def _rolled_back(result: PlaceResult) -> PlaceResult:
    if not result.placed:
        return result
    return PlaceResult(uid=result.uid, node=result.node, placed=False, reason=NOT_ALL_FIT)


def _remove(
    session: SessionState, request: requests.Remove, decoder: RequestDecoder
) -> OperationResult:
    decoder.check_batch_size(len(request.pods), "pods")
    with session.transaction():
        removed = tuple(session.remove(uid) for uid in request.pods)
    return OperationResult(RemoveAnswer, {"removed": tuple(map(_placed, removed))})


def _placed(pod: SessionPod) -> PlacedPod:
    return PlacedPod(
        namespace=pod.namespace,
        name=pod.name,
        uid=pod.uid,
        node=pod.node,
        allocations=pod.annotations,
    )
