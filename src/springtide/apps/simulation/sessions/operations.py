"""The calls that change a session, and those that look at it: records of the wire to steps of the engine."""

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
"""Every call that changes a session."""

NOT_ALL_FIT: Final = "not placed, because another pod of the call does not fit"


class OperationResult(msgspec.Struct, frozen=True):
    """What a change is answered beside the state of the session."""

    kind: type[SessionAnswer] = SessionAnswer
    fields: Mapping[str, Any] = {}


def apply_operation(
    session: SessionState,
    verb: str,
    call: requests.Change,
    reading: RequestDecoder,
    make_room: Callable[[int], None],
) -> OperationResult:
    """Make a change, and return what to answer. If it raises, nothing has happened."""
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
    """Return which nodes take a pod."""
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
    """Return what is worth counting about a change."""
    results: Sequence[PlaceResult] = change.fields.get("results", ())
    if not results:
        return NO_STATS
    reasons = Counter(each.reason for each in results if not each.placed)
    return RequestStats(pods=len(results), nodes=1, reasons=reasons)


def evaluation_stats(evaluations: Sequence[PodEvaluation]) -> RequestStats:
    """Return what is worth counting about evaluations, all of which are of the same nodes."""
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
    """Return what is placed where."""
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


def _result(pod: Pod, node: str, answer: SessionPod | Rejection) -> PlaceResult:
    if isinstance(answer, SessionPod):
        return PlaceResult(uid=pod.uid, node=node, placed=True, allocations=answer.annotations)
    return PlaceResult(
        uid=pod.uid,
        node=node,
        placed=False,
        reason=answer.text,
        unresolvable=answer.is_unresolvable,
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
