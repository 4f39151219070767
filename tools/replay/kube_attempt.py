"""Replays recorded scheduling attempts: nominated pods, preemption and events."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Protocol

from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.attempt import (
    AttemptContext,
    AttemptOutcome,
    SchedulingAttempt,
    try_schedule,
)
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.scheduler.framework.nominated import NominatedPod, NominatedPods
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.pod_label_index import to_indexed_pod

Case = Mapping[str, Any]


class AttemptCase(Protocol):
    """A decoded case."""

    pod: Pod
    ask: PodInfo
    framework: Framework
    ledger: Ledger
    pods: list[Pod]
    evictable: EvictablePods


def run_attempt(scene: AttemptCase) -> SchedulingAttempt:
    ledger = scene.ledger
    setting = AttemptContext(
        overlay=Overlay(ledger),
        framework=scene.framework,
        nominations=NominatedPods(_nominees(scene.pods, ledger)),
        evictable=scene.evictable,
    )
    return try_schedule(scene.pod, scene.ask, setting)


def differences(case: Case, made: SchedulingAttempt) -> list[str]:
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
    ours = {
        "outcome": made.outcome,
        "num_all_nodes": len(made.names),
        "event": made.text or None if made.outcome is AttemptOutcome.UNSCHEDULABLE else None,
        "post_filter": _ours(made),
        # Recorded only if another node was feasible too.
        "nominated_node_taken": made.taken is not None and len(made.feasible) > 1,
        "unschedulable_plugins": list(made.unschedulable_plugins),
        "pending_plugins": [],
    }
    return [
        f"{field}: recorded {value!r}, ours {ours[field]!r}"
        for field, value in recorded.items()
        if value != ours[field]
    ]


def is_listed_difference(case: Case, found: Iterable[str]) -> bool:
    """Return whether the mismatch comes from preempting terminating pods.

    PodTopologySpread does not count them, but kube-scheduler subtracts them during the preemption
    dry run.
    """
    pre_filter: Iterable[Case] = case["expect"]["pre_filter"]
    spread = next(each for each in pre_filter if each["plugin"] == "PodTopologySpread")
    is_about_it = all(text.startswith(("post_filter: ", "event: ")) for text in found)
    return spread["code"] == "Success" and is_about_it and any(map(_is_leaving, case["objects"]))


def _is_leaving(raw: Case) -> bool:
    is_placed = raw["kind"] == "Pod" and "nodeName" in raw["spec"]
    return is_placed and "deletionTimestamp" in raw["metadata"]


_FIELDS = ("outcome", "num_all_nodes", "event")


def _post_filter(recorded: Case | None) -> Case | None:
    if recorded is None:
        return None
    return {"nominated_node": "", **recorded}


def _ours(made: SchedulingAttempt) -> Case | None:
    after = made.post_filter
    if after is None:
        return None
    victims = after.preempted.victims if after.preempted else None
    node = made.names[victims.row] if victims else ""
    return {"nominated_node": node, "code": after.code, "message": after.message}


def _nominees(pods: Iterable[Pod], ledger: Ledger) -> Iterator[NominatedPod]:
    for pod in pods:
        row = ledger.rows.get(pod.nominated_node)
        if not pod.node_name and not pod.is_finished and row is not None:
            yield NominatedPod(pod, bound_holding(pod, row, presence=to_indexed_pod(pod)))
