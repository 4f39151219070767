"""Splits an input whose new pods do not all run together: a release's hooks, and the phases of a job.

Each stage is an input of its own, with the manifests and pods that exist at one time. Jobs that are
applied together go through their phases together.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.model.pod import PodSpec
from springtide.model.problem import InputProblem
from springtide.state.pod_owners import workload_name
from springtide.state.scope import Scope
from springtide.state.trial import Evaluate, EvaluatedT, Trial
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import CREATED_LATE, object_of, submitted_labels
from springtide.wire.k8s.controllers.desired import JobPhase
from springtide.wire.k8s.helm_hooks import ARGO_PHASES, POST_SYNC, PRE_SYNC, SYNC

_RELEASE: Final = "app.kubernetes.io/instance"


class _InputStage(NamedTuple):
    """The labels of the `absent` manifests, and the keys of the pods of other phases.

    The workloads that are `late` follow the others, once those are rolled out. With `keeps_old`,
    no rollout has freed any room.
    """

    absent: frozenset[str]
    other_phases: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()
    late: frozenset[str] = frozenset()
    keeps_old: bool = False


def stages(given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]) -> list[DecodedInput]:
    """Return the input at each stage, beginning with the release itself."""
    return [_at(given, stage) for stage in _stages(given, scope, evaluate)]


def at_hardest_stage(
    given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]
) -> EvaluatedT:
    """Return an evaluation in which room for all pods is enough for each stage."""
    trials = {key: Trial(evaluate(_at(given, key))) for key in _stages(given, scope, evaluate)}
    hardest: dict[_InputStage, DecodedInput] = {}
    problems: list[InputProblem] = []
    for stage, trial in trials.items():
        own = trial.evaluation.decoded
        keys = [pod.key for pod in own.manifests if not pod.created]
        pending = [trial.pending[key] for key in keys if key in trial.pending]
        problems += trial.evaluation.problems
        doubts = trial.evaluation.check(pending, fitting=pending)
        is_hard = any(trial.lacking(keys)) or any(item.is_blocking for item in doubts)
        if is_hard and not any(_covers(other, own) for other in hardest.values()):
            hardest = {key: other for key, other in hardest.items() if not _covers(own, other)}
            hardest[stage] = own
    evaluation = trials[next(iter(hardest or trials))].evaluation
    if len(hardest) > 1:
        absent, other_phases, _, _, keeps_old = zip(*hardest, strict=True)
        note = "Phases or hooks that lack different room are planned as if they ran together."
        common = frozenset.intersection(*absent), frozenset.intersection(*other_phases)
        evaluation = evaluate(_at(given, _InputStage(*common, (note,), keeps_old=any(keeps_old))))
    evaluation.problems = tuple(dict.fromkeys((*evaluation.problems, *problems)))
    return evaluation


def _covers(stage: DecodedInput, other: DecodedInput) -> bool:
    """Return whether each new pod of the `other` stage can take the place of one of this."""
    if len(stage.pods) < len(other.pods):
        return False  # It has the room of a rollout's old pods.
    places: Counter[PodSpec] = Counter(pod.spec for pod in stage.manifests)
    for spec, count in Counter(pod.spec for pod in other.manifests).items():
        unplaced = count
        for place in sorted(places, key=lambda place: place != spec):
            taken = min(unplaced, places[place]) if _is_within(spec, place) else 0
            places[place], unplaced = places[place] - taken, unplaced - taken
        if unplaced:
            return False
    return True


def _is_within(spec: PodSpec, other: PodSpec) -> bool:
    """Return whether a pod differs from another at most in requesting less."""
    is_smaller = len(spec.containers) == len(other.containers) and all(
        name in (limits := dict(larger.requests)) and amount.nano <= limits[name].nano
        for own, larger in zip(spec.containers, other.containers, strict=True)
        for name, amount in own.requests
    )
    return is_smaller and replace(spec, containers=()) == replace(other, containers=())


def _stages(
    given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]
) -> Iterator[_InputStage]:
    items = {item.label: item for item in given.admission.submitted}
    new = {key.label for key, entry in given.workloads.items() if entry.is_manifest}
    actions = _actions(given, {key for key, item in items.items() if not item.hook})
    before = {PRE_SYNC, *(f"pre-{action}" for action in actions)}
    after = {POST_SYNC, *(f"post-{action}" for action in actions)}
    hooks = {key: item for key, item in items.items() if item.hook & {*before, SYNC, *after}}
    # Both tools wait for these to end. A hook of another kind stays beside the release.
    ending = frozenset(key for key, item in hooks.items() if item.kind in {"Job", "Pod"})
    # A Sync hook is applied together with the release.
    awaited = frozenset(key for key in ending if SYNC not in hooks[key].hook)
    unused = frozenset(key for key, item in items.items() if item.hook and key not in hooks)
    jobs = items.keys() & new.union(*map(submitted_labels, given.manifests))
    if jobs <= unused or any(map(scope.is_named, unused)):
        unused = frozenset()  # They are what is asked about.
    of_argo = frozenset(key for key in unused if items[key].hook & ARGO_PHASES)
    notes = _note(f"`helm {actions[-1]}` does not create these hooks", unused - of_argo)
    notes += _note("A successful sync by Argo CD does not create these", of_argo)
    phases = {key: own for key, own in given.phases.items() if scope.is_named(key) or key in new}
    asked = jobs.union(phases)
    whole = evaluate(_at(given, _InputStage(unused, keeps_old=True))) if phases or ending else None
    pods = [pod for pod in whole.decoded.manifests if object_of(pod) in asked] if whole else []
    if whole and any(map(whole.state.holds, pods)):
        # Kueue admits a job with the quota for all its phases, which another job may then lack.
        phases = {k: v for k, v in phases.items() if v[0].pods.isdisjoint(whole.state.admissions)}
    elif not whole or whole.relevance.is_sure_to_fit(pods):
        yield _InputStage(
            unused, notes=notes
        )  # With room for all at once, the order does not matter.
        return
    # Argo CD creates the hooks of a wave together, but one that lacks room gets that of another.
    of_argo = frozenset(key for key in awaited if items[key].hook & ARGO_PHASES)
    notes += _note("These hooks run one at a time, and then free their room", awaited - of_argo)
    notes += _note("These hooks free their room, so each was checked on its own", of_argo)
    release = _InputStage(unused | awaited, notes=notes)
    first, *later = _with_phases(release, phases)
    if not awaited or jobs - release.absent:
        yield from (first, *later)
    for label in sorted(ending):
        if before & hooks[label].hook:
            yield _InputStage(unused | jobs - {label}, notes=notes, keeps_old=True)
        if after & hooks[label].hook:
            yield _InputStage(
                (unused | ending) - {label}, first.other_phases, notes, frozenset({label})
            )


def _note(text: str, labels: frozenset[str]) -> tuple[str, ...]:
    return (f"{text}: {join_truncated(sorted(labels))}.",) if labels else ()


def _actions(given: DecodedInput, labels: set[str]) -> tuple[str, ...]:
    """Return Helm's action. Argo CD leaves no mark of Helm, and runs the hooks of both."""
    patches = [item for label, item in given.admission.patches.items() if label in labels]
    if any(item.is_by_helm for item in patches):
        return ("upgrade",)
    releases = {(pod.namespace, pod.labels.get(_RELEASE, "?")) for pod in given.manifests}
    is_stored = patches or any(
        workload_name(pod) in labels or (pod.namespace, pod.labels.get(_RELEASE)) in releases
        for pod in given.pods
    )
    return ("install", "upgrade") if is_stored else ("install",)


def _with_phases(
    release: _InputStage, phases: Mapping[str, Sequence[JobPhase]]
) -> Iterator[_InputStage]:
    keys = frozenset(key for own in phases.values() for phase in own for key in phase.pods)
    for index in range(max(map(len, phases.values()), default=1)):
        current = {label: own[min(index, len(own) - 1)] for label, own in phases.items()}
        notes = (_describe(label, phase) for label, phase in current.items())
        others = keys.difference(*(phase.pods for phase in current.values()))
        yield _InputStage(
            release.absent, others, (*release.notes, *notes), frozenset(phases if index else ())
        )


def _describe(label: str, phase: JobPhase) -> str:
    after = f", which starts after {join_truncated([*phase.completed])}" * bool(phase.completed)
    return f"{label} was checked phase by phase. This answer is for {join_truncated([*phase.roles])}{after}."


def _at(given: DecodedInput, stage: _InputStage) -> DecodedInput:
    absent, admission = stage.absent, given.admission
    manifests = (
        replace(pod, annotations={**pod.annotations, CREATED_LATE: ""})
        if stage.late & labels
        else pod
        for pod in given.manifests
        if not absent & (labels := {*submitted_labels(pod)}) and pod.key not in stage.other_phases
    )
    rollouts = [item for item in given.rollouts if item.label not in absent]
    if stage.late or stage.keeps_old:
        rollouts = [
            replace(r, first_steps=(), last_old=len(r.old) * stage.keeps_old) for r in rollouts
        ]
    submitted = (item for item in admission.submitted if item.label not in absent)
    admission = replace(
        admission,
        submitted=tuple(replace(item, hook=frozenset()) for item in submitted),
        problems=tuple(item for item in admission.problems if item.object not in absent),
    )
    return replace(
        given,
        manifests=tuple(manifests),
        rollouts=tuple(rollouts),
        phases={},
        admission=admission,
        problems=tuple(item for item in given.problems if item.object not in absent),
        notes=(*given.notes, *stage.notes),
        other_readings=tuple(_at(other, stage) for other in given.other_readings),
    )
