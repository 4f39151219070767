"""Doubts an update whose result depends on who applies it, where the input does not show that."""

from collections.abc import Hashable
from typing import Final

from msgspec.structs import replace

from springtide.model.problem import InputProblem
from springtide.state.trial import Evaluate, EvaluatedT, Trial
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import object_of

_APPLIED: Final = (
    *("manifests", "admission", "workloads", "rollouts", "suspended_pods", "daemon_sets"),
    *("storage", "pod_groups", "sources"),
)
_UNKNOWN: Final = "the result depends on how it is applied, which the stored object does not show."


def in_all_readings(given: DecodedInput, evaluate: Evaluate[EvaluatedT]) -> EvaluatedT:
    """Return the evaluation of the likeliest reading that can be applied."""
    labels, likeliest = given.unknown_appliers, replace(given, other_readings=())
    trials = [Trial(evaluate(likeliest))]
    for other in given.other_readings:
        problems = [item for item in given.problems if item.object not in labels]
        problems += (item for item in other.problems if item.object in labels)
        applied = {field: getattr(other, field) for field in _APPLIED}
        trials.append(Trial(evaluate(replace(likeliest, problems=tuple(problems), **applied))))
    evaluation = min(
        (trial.evaluation for trial in trials),
        key=lambda item: len(item.decoded.admission.rejections.keys() & labels),
    )
    remedy = (
        "This answer is for client-side apply."
        if given.is_live
        else "Read the cluster itself, or dump it with --show-managed-fields."
    )
    evaluation.problems += tuple(
        InputProblem(source="", object=label, message=_UNKNOWN, remedy=remedy, is_blocking=True)
        for label in labels
        if len({_outcome(trial, label) for trial in trials}) > 1
    )
    return evaluation


def _outcome(trial: Trial[EvaluatedT], label: str) -> Hashable:
    """Return what decides a verdict. Pods that fit do so whatever their spec."""
    decoded = trial.evaluation.decoded
    if label in decoded.admission.rejections:
        return None
    pods = [pod for pod in decoded.manifests if object_of(pod) == label]
    lacking = trial.lacking(pod.key for pod in pods)
    is_doubted = any(
        item.is_blocking and item.object == label for item in trial.evaluation.problems
    )
    return is_doubted, lacking, frozenset(pod.spec for pod in pods if any(lacking))
