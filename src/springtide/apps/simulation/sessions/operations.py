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
    call: requests.Change,
    reading: RequestDecoder,
    make_room: Callable[[int], None],
) -> OperationResult:
    """Apply an operation atomically: if it raises, the session is unchanged."""
    match call:
        case requests.Place():
            return _place(session, call, reading)
        case requests.Remove():
            return _remove(session, call, reading)
        case requests.AddNodes():
            nodes = reading.nodes(call.nodes, call.copies)
            make_room(len(nodes))
            session.add(nodes)
        case requests.RemoveNodes():
            gone = session.remove_nodes(call.nodes)
            return OperationResult(RemoveAnswer, {"removed": tuple(map(_placed, gone))})
        case _:
            {"fork": session.fork, "revert": session.revert, "commit": session.commit}[verb]()
    return OperationResult()


def evaluate_pod(
    session: SessionState, pod: Pod, names: Sequence[str] | None, *, allocations: bool
) -> PodEvaluation:
    """Return the nodes that fit a pod, and the reasons for the others."""
    found = session.evaluate(pod, names)
    return PodEvaluation(
        pod=pod.key,
        uid=pod.uid,
        feasible=found.fitting,
        refused=tuple(
            Refused(reason=each.reason, unresolvable=each.is_unresolvable, nodes=each.nodes)
            for each in found.refused
        ),
        allocations={name: session.annotations(pod, name) for name in found.fitting}
        if allocations
        else {},
    )


def operation_stats(change: OperationResult) -> RequestStats:
    results: Sequence[PlaceResult] = change.fields.get("results", ())
    if not results:
        return NO_STATS
    reasons = Counter(each.reason for each in results if not each.placed)
    return RequestStats(pods=len(results), nodes=1, reasons=reasons)


def evaluation_stats(evaluations: Sequence[PodEvaluation]) -> RequestStats:
    """Return the statistics of evaluations that cover the same nodes."""
    reasons: Counter[str] = Counter()
    for each in evaluations:
        for refused in each.refused:
            reasons[refused.reason] += len(refused.nodes)
    first = evaluations[0]
    return RequestStats(
        pod=first.pod if len(evaluations) == 1 else "",
        pods=len(evaluations),
        nodes=len(first.feasible) + sum(len(each.nodes) for each in first.refused),
        reasons=reasons,
    )


def contents(session: SessionState) -> tuple[NodeContent, ...]:
    """Return the pods on each node."""
    return tuple(
        NodeContent(name=name, pods=tuple(map(_placed, pods)))
        for name, pods in session.content().items()
    )


def _place(session: SessionState, call: requests.Place, reading: RequestDecoder) -> OperationResult:
    pods = reading.pods([each.pod for each in call.pods], "pods[{}].pod")
    with session.together():
        results = [
            _result(pod, each.node, session.place(pod, each.node))
            for pod, each in zip(pods, call.pods, strict=True)
        ]
        if call.all_or_nothing and not all(each.placed for each in results):
            session.take_back()
            results = [_rolled_back(each) for each in results]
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
    session: SessionState, call: requests.Remove, reading: RequestDecoder
) -> OperationResult:
    reading.must_be_one_batch(len(call.pods), "pods")
    with session.together():
        gone = tuple(session.remove(uid) for uid in call.pods)
    return OperationResult(RemoveAnswer, {"removed": tuple(map(_placed, gone))})


def _placed(pod: SessionPod) -> PlacedPod:
    return PlacedPod(
        namespace=pod.namespace,
        name=pod.name,
        uid=pod.uid,
        node=pod.node,
        allocations=pod.annotations,
    )
