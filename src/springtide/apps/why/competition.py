"""Evaluates the pods of manifests together: they are created at once, and compete for the nodes."""

from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.why.report import PodWhy
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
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
    """Replay the scheduling of the new pods, given the entry of each on its own."""
    # A pod with affinity may fit only beside another new pod. A gang was evaluated as a whole.
    pods = [
        pod
        for pod, entry in new_pods
        if entry.gang is None and (entry.fits or pod.spec.neighbours.affinity)
    ]
    if len(pods) < 2:  # noqa: PLR2004
        return Competition()
    # Imported late to keep start-up fast.
    from springtide.engine.placement.prediction import SchedulerPredictor  # noqa: PLC0415
    from springtide.state.prediction import scoring_input  # noqa: PLC0415

    overlay, scoring = Overlay(state.tables.ledger), scoring_input(decoded, state)
    predictor = SchedulerPredictor(state.tables, state.classifier, overlay, scoring)
    outcome = predictor.predict(pods)
    if not outcome.is_complete or (outcome.pending and predictor.find_success(pods)):
        message = (
            "whether all new pods fit depends on their order and on the scheduler's choices. "
            f"{_REMEDY}"
        )
        name = f"Pod/{(outcome.pending or pods)[0].key}"
        return Competition(
            problems=(InputProblem(source="", object=name, message=message, is_blocking=True),)
        )
    individual = {pod.key: entry for pod, entry in new_pods}
    headline = f"It does not fit beside the other new pods: only {len(outcome.placed)} of these {len(pods)} fit together."
    entries = {
        pod.key: replace(
            entry,
            fits=False,
            answer=headline,
            chain=f"{headline} {_REMEDY}",
            remedy=_REMEDY,
        )
        for pod in outcome.pending
        if (entry := individual[pod.key]).fits
    }
    for pod, _ in outcome.placed:
        if not individual[pod.key].fits:
            text = "It fits once the new pods that it must be near are scheduled."
            entries[pod.key] = PodWhy(
                pods=(pod.key,), state=individual[pod.key].state, fits=True, answer=text, chain=text
            )
    return Competition(entries)
