"""Splits an input whose new pods do not all run together: Helm's hooks, and the steps of a job.

Each stage is an input of its own, with the manifests and pods that exist at one time. Jobs that are
applied together take their steps together.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from typing import NamedTuple

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.model.pod import Pod, PodSpec
from springtide.state.scope import Scope
from springtide.state.trial import Evaluate, EvaluatedT, Trial
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import submitted_labels
from springtide.wire.k8s.controllers.order import Step
from springtide.wire.k8s.helm_hooks import HOOK


class _Stage(NamedTuple):
    """The labels of the `absent` manifests, and the keys of the pods of other steps.

    The hook `last` follows the rest of its release.
    """

    absent: frozenset[str]
    other_steps: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()
    last: str = ""


def stages(given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]) -> list[DecodedInput]:
    """Return the input at each stage, beginning with the release itself."""
    return [_at(given, stage) for stage in _stages(given, scope, evaluate)]


def at_hardest_stage(
    given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]
) -> EvaluatedT:
    """Return an evaluation in which room for all pods is enough for each stage."""
    trials = {key: Trial(evaluate(_at(given, key))) for key in _stages(given, scope, evaluate)}
    hardest: dict[_Stage, Sequence[Pod]] = {}
    for stage, trial in trials.items():
        pods = trial.evaluation.decoded.manifests
        lacks_room = any(trial.lacking(pod.key for pod in pods if not pod.created))
        if lacks_room and not any(_covers(other, pods) for other in hardest.values()):
            hardest = {key: other for key, other in hardest.items() if not _covers(pods, other)}
            hardest[stage] = pods
    if len(hardest) <= 1:
        return trials[next(iter(hardest or trials))].evaluation
    absent = reduce(frozenset.intersection, (stage.absent for stage in hardest))
    other_steps = reduce(frozenset.intersection, (stage.other_steps for stage in hardest))
    note = "Steps or hooks that lack different room are planned as if they ran together."
    return evaluate(_at(given, _Stage(absent, other_steps, (note,))))


def _covers(pods: Sequence[Pod], others: Sequence[Pod]) -> bool:
    """Return whether each of the `others` can take the place of one of the `pods`."""
    places: Counter[PodSpec] = Counter(pod.spec for pod in pods)
    for spec, count in Counter(pod.spec for pod in others).items():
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


def _stages(given: DecodedInput, scope: Scope, evaluate: Evaluate[EvaluatedT]) -> Iterator[_Stage]:
    items = {item.label: item for item in given.admission.submitted}
    new = {key.label: entry for key, entry in given.workloads.items() if entry.is_manifest}
    is_stored = any(new[key].uid for key in new.keys() & items if not items[key].hook)
    action = "upgrade" if is_stored or given.rollouts else "install"
    before, after = f"pre-{action}", f"post-{action}"
    hooks = {key: item for key, item in items.items() if item.hook & {before, after}}
    # Helm waits for these to end. A hook of another kind stays beside the release.
    awaited = frozenset(key for key, item in hooks.items() if item.kind in {"Job", "Pod"})
    unused = frozenset(key for key, item in items.items() if item.hook and key not in hooks)
    jobs = {label for pod in given.manifests for label in submitted_labels(pod)}.union(new) & {
        *items
    }
    if jobs <= unused:
        unused = frozenset()  # Nothing else is asked about.
    remarks = {
        f"`helm {action}` does not create these hooks": unused,
        "These hooks run one at a time, and then free their room": awaited,
    }
    notes = tuple(f"{text}: {join_truncated(sorted(v))}." for text, v in remarks.items() if v)
    release = _Stage(unused | awaited, notes=notes)
    steps = {key: own for key, own in given.steps.items() if scope.is_named(key) or key in new}
    if steps and given.kueue:
        # Kueue admits a job with the quota for all its steps.
        held = {pod.key for pod in evaluate(_at(given, release)).state.held_pods()}
        steps = {label: own for label, own in steps.items() if held.isdisjoint(own[0].pods)}
    first, *later = _with_steps(release, steps)
    if not awaited or jobs - release.absent:
        yield from (first, *later)
    for label in sorted(awaited):
        if before in hooks[label].hook:
            yield _Stage(unused | jobs - {label}, notes=notes)
        if after in hooks[label].hook:
            yield _Stage(release.absent - {label}, first.other_steps, notes, label)


def _with_steps(release: _Stage, steps: Mapping[str, Sequence[Step]]) -> Iterator[_Stage]:
    keys = frozenset(key for own in steps.values() for step in own for key in step.pods)
    for index in range(max(map(len, steps.values()), default=1)):
        current = {label: own[min(index, len(own) - 1)] for label, own in steps.items()}
        notes = (_describe(label, step) for label, step in current.items())
        others = keys.difference(*(step.pods for step in current.values()))
        yield _Stage(release.absent, others, (*release.notes, *notes))


def _describe(label: str, step: Step) -> str:
    text = f"{label} runs in steps. This answer is for {join_truncated([*step.roles])}"
    if not step.completed:
        return f"{text}, and no later step fares worse."
    return f"{text}, which starts after {join_truncated([*step.completed])}."


def _at(given: DecodedInput, stage: _Stage) -> DecodedInput:
    absent, admission = stage.absent, given.admission
    manifests = (
        # The mark puts the pod behind the others in the scheduler's queue.
        replace(pod, annotations={**pod.annotations, HOOK: ""}) if stage.last in labels else pod
        for pod in given.manifests
        if absent.isdisjoint(labels := submitted_labels(pod)) and pod.key not in stage.other_steps
    )
    rollouts = (
        replace(item, first_steps=(), last_old=0) if stage.last else item
        for item in given.rollouts
        if item.label not in absent
    )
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
        steps={},
        admission=admission,
        problems=tuple(item for item in given.problems if item.object not in absent),
        notes=(*given.notes, *stage.notes),
        other_readings=tuple(_at(other, stage) for other in given.other_readings),
    )
