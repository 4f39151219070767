"""The step of each rollout at which a report plans: the one that lacks the most room.

The new pods of a rollout are all alike, so whatever lets those of that step start is enough for
the others. Rollouts that are applied together take their steps together.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.trial import Evaluate, EvaluatedT, Trial
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.rollouts import Rollout, RolloutStep, deletion_rank
from springtide.wire.k8s.controllers.template_changes import needs_other_room

_Steps = Mapping[str, RolloutStep]
_OPEN_ORDER: Final = (
    "its rollout sticks if its old pods are deleted in an unlucky order, because a new pod cannot "
    "use the room of each. Raise maxUnavailable in its strategy."
)


def at_hardest_steps(given: DecodedInput, evaluate: Evaluate[EvaluatedT]) -> EvaluatedT:
    """Return the evaluation at those steps. Among equal steps, it is the last."""
    rollouts = [item for item in given.rollouts if item.first_steps and not item.is_paused]
    trials: dict[frozenset[tuple[str, RolloutStep]], Trial[EvaluatedT]] = {}

    def attempt(steps: _Steps) -> Trial[EvaluatedT]:
        if (key := frozenset(steps.items())) not in trials:
            trials[key] = Trial(evaluate(at_steps(given, steps)))
        return trials[key]

    last = attempt({})
    lacking = {item.label: last.lacking(item.new) for item in rollouts}
    chosen: dict[str, RolloutStep] = {}

    def choose(steps: _Steps) -> None:
        for item in (item for item in rollouts if item.label in steps):
            step = steps[item.label]
            if (count := attempt(steps).lacking(item.new[-step.new :])) > lacking[item.label]:
                lacking[item.label], chosen[item.label] = count, step

    for index in range(max((len(item.first_steps) for item in rollouts), default=0)):
        steps = {r.label: r.first_steps[index] for r in rollouts if index < len(r.first_steps)}
        if growing := {name: s._replace(new=s.grown) for name, s in steps.items() if s.grown}:
            # The old ReplicaSet keeps only those of its further pods that find room.
            trial = attempt(growing)
            for item in (item for item in rollouts if item.label in growing):
                grown = len(trial.placed.keys() & item.new)
                steps[item.label] = steps[item.label]._replace(grown=grown)
        choose(steps)
    uneven = [item for item in rollouts if _is_uneven(item, last)]
    start = attempt({item.label: RolloutStep(len(item.old), 1) for item in uneven})
    choose({r.label: step for r in uneven if (step := _tightest_step(r, r.old, start, last))})
    evaluation = attempt(chosen).evaluation
    evaluation.problems += tuple(
        InputProblem(source="", object=item.label, message=_OPEN_ORDER, is_blocking=True)
        for item in uneven
        if not (item.is_fixed or any(lacking[item.label]))
        and _tightest_step(item, _unlucky_order(item, last), start, last)
    )
    return evaluation


def _is_uneven(item: Rollout, last: Trial[EvaluatedT]) -> bool:
    """Otherwise each old pod makes room for one new pod at most, and the ends are the hardest steps."""
    if not item.new or not all(key in last.pending for key in item.new):
        return False
    new = last.pending[item.new[0]].spec
    return any(
        needs_other_room(new, old)
        or needs_other_room(old, new)
        or old.neighbours != new.neighbours
        or not {c.name for c in new.containers} <= {c.name for c in old.containers}
        for old in {pod.spec for pod in item.old}
    )


def _tightest_step(
    item: Rollout, old: Sequence[Pod], start: Trial[EvaluatedT], last: Trial[EvaluatedT]
) -> RolloutStep | None:
    """Delete the `old` pods one by one, and return the step at which the most new ones lack room."""
    first, own, overlay = item.first_steps[-1], set(item.new), start.overlay
    new, waiting = [last.pending[key] for key in reversed(item.new)], list[Pod]()
    created, most, tightest = 0, 0, None
    with overlay.trial():
        start.fill([pod for key, pod in start.pending.items() if key not in own])
        for remaining, pod in zip(range(len(old), 0, -1), old, strict=True):
            if remaining <= first.old:
                count = min(len(new), first.old + first.new - remaining)
                waiting, created = waiting + new[created:count], count
                placed = start.fill(waiting)
                waiting = [item for item in waiting if item.key not in placed]
                if len(waiting) > most:
                    most, tightest = len(waiting), RolloutStep(remaining, count)
            if pod.uid in overlay.ledger.holdings:
                overlay.release(pod.uid)
    return tightest


def _unlucky_order(item: Rollout, last: Trial[EvaluatedT]) -> list[Pod]:
    """Return the old pods in an order that a ReplicaSet may take, and that frees usable room late."""
    new = Counter(last.placed.get(key) for key in item.new)
    old, deleted, freed = Counter(pod.node_name for pod in item.old), Counter[str](), {}
    for pod in item.old:
        node = pod.node_name
        deleted[node] += 1
        freed[pod.key] = new[node] * deleted[node] // old[node]
    return sorted(item.old, key=lambda pod: (deletion_rank(pod), freed[pod.key]))


def at_steps(given: DecodedInput, steps: _Steps) -> DecodedInput:
    """Return the input in which these rollouts, by label, end at these steps."""
    manifests, rollouts = {pod.key: pod for pod in given.manifests}, list[Rollout]()
    admitted = set(given.admission.server_admitted)
    for item in given.rollouts:
        if (step := steps.get(item.label)) is None:
            rollouts.append(replace(item, first_steps=()))
            continue
        new, old = item.new[-step.new :], item.old[-1]
        for key in item.new[: -step.new]:
            del manifests[key]
        for key in new[: step.grown]:
            manifests[key] = replace(manifests[key], spec=old.spec, labels=old.labels)
            admitted.add(key)
        rollouts.append(replace(item, new=new, last_old=step.old, first_steps=()))
    return replace(
        given,
        manifests=tuple(manifests.values()),
        rollouts=tuple(rollouts),
        admission=replace(given.admission, server_admitted=frozenset(admitted)),
    )
