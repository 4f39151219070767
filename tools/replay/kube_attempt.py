"""Replays recorded scheduling attempts: nominated pods, preemption and events."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Protocol

from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.nominated import NominatedPod, NominatedPods
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.pod_label_index import to_indexed_pod
from tools.replay.attempt import AttemptContext, AttemptOutcome, SchedulingAttempt, try_schedule

Case = Mapping[str, Any]


class AttemptCase(Protocol):
    """A decoded case."""

    pod: Pod
    ask: PodInfo
    framework: Framework
    ledger: Ledger
    pods: list[Pod]
    evictable: EvictablePods


def run_attempt(case: AttemptCase) -> SchedulingAttempt:
    ledger = case.ledger
    context = AttemptContext(
        overlay=Overlay(ledger),
        framework=case.framework,
        nominations=NominatedPods(_nominees(case.pods, ledger)),
        evictable=case.evictable,
    )
    return try_schedule(case.pod, case.ask, context)


def differences(case: Case, attempt: SchedulingAttempt) -> list[str]:
    """Return where the attempt ended differently from the recorded one."""
    expected = case["expect"]
    recorded = {field: expected.get(field) for field in _FIELDS} | {
        "post_filter": _post_filter(expected.get("post_filter")),
        "nominated_node_taken": bool(expected.get("nominated_node_taken")),
        "unschedulable_plugins": expected.get("unschedulable_plugins", []),
        "pending_plugins": expected.get("pending_plugins", []),
    }
    # The attempt ends before scoring, so it cannot reproduce PreScore errors.
    if expected.get("fit_error", "").startswith("running PreScore plugin"):
        recorded["outcome"] = AttemptOutcome.SCHEDULABLE
    actual = {
        "outcome": attempt.outcome,
        "num_all_nodes": len(attempt.names),
        "event": attempt.text or None if attempt.outcome is AttemptOutcome.UNSCHEDULABLE else None,
        "post_filter": _actual_post_filter(attempt),
        # Recorded only if another node was feasible too.
        "nominated_node_taken": attempt.taken is not None and len(attempt.feasible) > 1,
        "unschedulable_plugins": list(attempt.unschedulable_plugins),
        "pending_plugins": [],
    }
    return [
        f"{field}: recorded {value!r}, ours {actual[field]!r}"
        for field, value in recorded.items()
        if value != actual[field]
    ]


def is_listed_difference(case: Case, mismatches: Iterable[str]) -> bool:
    """Return whether the mismatch comes from preempting terminating pods.

    PodTopologySpread does not count them, but kube-scheduler subtracts them during the preemption
    dry run.
    """
    pre_filter: Iterable[Case] = case["expect"]["pre_filter"]
    spread = next(entry for entry in pre_filter if entry["plugin"] == "PodTopologySpread")
    is_preemption = all(text.startswith(("post_filter: ", "event: ")) for text in mismatches)
    return (
        spread["code"] == "Success" and is_preemption and any(map(_is_terminating, case["objects"]))
    )


def _is_terminating(raw: Case) -> bool:
    is_placed = raw["kind"] == "Pod" and "nodeName" in raw["spec"]
    return is_placed and "deletionTimestamp" in raw["metadata"]


_FIELDS = ("outcome", "num_all_nodes", "event")


def _post_filter(recorded: Case | None) -> Case | None:
    if recorded is None:
        return None
    return {"nominated_node": "", **recorded}


def _actual_post_filter(attempt: SchedulingAttempt) -> Case | None:
    result = attempt.post_filter
    if result is None:
        return None
    victims = result.preempted.victims if result.preempted else None
    node = attempt.names[victims.row] if victims else ""
    return {"nominated_node": node, "code": result.code, "message": result.message}


def _nominees(pods: Iterable[Pod], ledger: Ledger) -> Iterator[NominatedPod]:
    for pod in pods:
        row = ledger.rows.get(pod.nominated_node)
        if not pod.node_name and not pod.is_finished and row is not None:
            yield NominatedPod(pod, bound_holding(pod, row, indexed_pod=to_indexed_pod(pod)))
