"""Evaluates the pods of manifests together: they are created at once, and compete for the nodes."""

from collections.abc import Iterable, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.why.report import PodWhy
from springtide.engine.gang_planning.allocation import GangAllocation, allocate_gangs
from springtide.engine.gang_planning.target import ExistingNodes, trial
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.assemble import queue_order
from springtide.state.cluster_state import ClusterState
from springtide.wire.documents import DecodedInput

_REMEDY = "'springtide plan' shows the nodes to add."


class Competition(msgspec.Struct, frozen=True):
    """The entries that differ from a pod's own, by pod name, and what remains uncertain."""

    entries: Mapping[str, PodWhy] = {}
    problems: tuple[InputProblem, ...] = ()


def find_competition(
    decoded: DecodedInput, state: ClusterState, new_pods: Sequence[tuple[Pod, PodWhy]]
) -> Competition:
    """Place the new pods together, given the entry of each on its own."""
    # A pod with affinity may fit only beside another new pod.
    pods = [
        pod
        for pod, entry in new_pods
        if (entry.fits or pod.spec.neighbours.affinity) and not (entry.gang and entry.gang.short_by)
    ]
    pods = queue_order(pods, pods)
    individual = {pod.key: entry for pod, entry in new_pods}
    uids = {pod.uid for pod in pods}
    gangs = [gang for gang in state.snapshot.gangs if any(pod.uid in uids for pod in gang.pods)]
    overlay = Overlay(state.tables.ledger)
    if not gangs:
        return (
            _replay(decoded, state, overlay, pods, individual) if len(pods) > 1 else Competition()
        )
    members = {pod.uid for gang in gangs for pod in gang.pods}
    queue = [pod for pod in state.snapshot.pending if pod.uid in uids or pod.uid in members]
    existing = ExistingNodes(state.tables, overlay, state.classifier)
    with trial(existing):
        allocation = allocate_gangs(queue, gangs, existing)
        left_out = (
            pod
            for gang in gangs
            if gang.topology and gang not in allocation.unmet
            for pod in gang.pods
            if pod.uid not in overlay.ledger.holdings
        )
        allocation = replace(allocation, unplaced=(*allocation.unplaced, *left_out))
        entries = _allocation_entries(queue, allocation, individual)
    others = [pod for pod in pods if pod.uid not in members]
    if not others or not all(entry.fits for entry in entries.values()):
        return Competition(entries)
    # As in `plan`, gangs keep their places while the other pods are replayed.
    with trial(existing):
        allocate_gangs([pod for pod in queue if pod.uid in members], gangs, existing)
        replayed = _replay(decoded, state, overlay, others, individual)
    if all(entry.fits for entry in replayed.entries.values()):
        return Competition(entries, replayed.problems)
    return _uncertain(others[0])


def _replay(
    decoded: DecodedInput,
    state: ClusterState,
    overlay: Overlay,
    pods: Sequence[Pod],
    individual: Mapping[str, PodWhy],
) -> Competition:
    # Imported late to keep start-up fast.
    from springtide.engine.placement.prediction import SchedulerPredictor  # noqa: PLC0415
    from springtide.state.prediction import scoring_input  # noqa: PLC0415

    scoring = scoring_input(decoded, state)
    predictor = SchedulerPredictor(state.tables, state.classifier, overlay, scoring)
    outcome = predictor.predict(pods)
    if not outcome.is_complete or (outcome.pending and predictor.find_success(pods)):
        return _uncertain((outcome.pending or pods)[0])
    placed = [pod for pod, _ in outcome.placed]
    return Competition(
        _unplaced_entries(outcome.pending, len(pods), individual)
        | _placed_entries(placed, individual)
    )


def _uncertain(pod: Pod) -> Competition:
    message = (
        f"whether all new pods fit depends on their order and on the scheduler's choices. {_REMEDY}"
    )
    problem = InputProblem(source="", object=f"Pod/{pod.key}", message=message, is_blocking=True)
    return Competition(problems=(problem,))


def _allocation_entries(
    pods: Sequence[Pod], allocation: GangAllocation, individual: Mapping[str, PodWhy]
) -> dict[str, PodWhy]:
    unplaced = [*allocation.unplaced, *(pod for gang in allocation.unmet for pod in gang.pods)]
    entries = _unplaced_entries(unplaced, len(pods), individual)
    for gang in allocation.unmet:
        for key in entries.keys() & {pod.key for pod in gang.pods}:
            text = f"It does not fit beside the other new pods: its gang {gang.key} falls short."
            entries[key] = replace(entries[key], answer=text, chain=f"{text} {_REMEDY}")
    uids = {pod.uid for pod in unplaced}
    return entries | _placed_entries((pod for pod in pods if pod.uid not in uids), individual)


def _unplaced_entries(
    pods: Sequence[Pod], total: int, individual: Mapping[str, PodWhy]
) -> dict[str, PodWhy]:
    text = (
        "It does not fit beside the other new pods: "
        f"only {total - len(pods)} of these {total} fit together."
    )
    return {
        pod.key: replace(entry, fits=False, answer=text, chain=f"{text} {_REMEDY}", remedy=_REMEDY)
        for pod in pods
        if (entry := individual.get(pod.key)) and entry.fits
    }


def _placed_entries(pods: Iterable[Pod], individual: Mapping[str, PodWhy]) -> dict[str, PodWhy]:
    text = "It fits once the new pods that it must be near are scheduled."
    return {
        pod.key: PodWhy(
            pods=(pod.key,), state=entry.state, fits=True, answer=text, chain=text, gang=entry.gang
        )
        for pod in pods
        if (entry := individual.get(pod.key)) and not entry.fits
    }
