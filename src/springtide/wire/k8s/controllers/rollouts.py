"""The order in which a Deployment or a StatefulSet replaces its pods."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from springtide.model.pod import Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field

_DEFAULT_FENCEPOST: Final = "25%"
_PERCENT: Final = 100
_FEW_STEPS: Final = 3
"""A ReplicaSet doubles its delay with each denied pod. Over more steps, that comes to minutes."""
_DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
_COST: Final = re.compile(r"-?[0-9]{1,10}")
_FENCEPOST: Final = re.compile(r"([0-9]{1,9})(%?)")


class RolloutStep(NamedTuple):
    """A state that a rollout must reach: `new` pods run beside the last `old` ones.

    An old ReplicaSet that has grown takes the place of up to `grown` of these new pods with its own.
    """

    old: int
    new: int
    grown: int = 0


class Rollout(msgspec.Struct, frozen=True, kw_only=True):
    """An update of the workload `label`, from the `old` pods to those with the keys in `new`.

    The old pods are in the order of their deletion, which only a StatefulSet's `is_fixed`. It
    begins with its `first_steps`, trades old pods for new ones, and ends with `last_old` pods beside
    all new ones. One that `is_paused` does not begin. One of many steps first asks for `surge` pods
    beside all old ones.
    """

    label: str
    old: tuple[Pod, ...]
    new: tuple[str, ...] = ()
    first_steps: tuple[RolloutStep, ...] = ()
    last_old: int = 0
    is_fixed: bool = False
    is_paused: bool = False
    surge: int = 0

    @property
    def deleted(self) -> tuple[Pod, ...]:
        """Return the old pods that are gone before the last new one must start."""
        return self.old[: len(self.old) - self.last_old]


def deployment_rollout(
    label: str, spec: Field, replicas: int, old: Sequence[Pod], current: int
) -> Rollout:
    """Return the rollout while `current` pods are up to date. Raises MalformedObjectError.

    It follows `NewRSNewReplicas` and `reconcileOldReplicaSets` in the Deployment controller.
    """
    crowding = Counter(pod.node_name for pod in old)
    # As a ReplicaSet's `getPodsToDelete`. At equal rank, crowded and then young pods go first.
    ordered = sorted(old, key=lambda pod: (pod.created, pod.name), reverse=True)
    ordered.sort(key=lambda pod: (deletion_rank(pod), -crowding[pod.node_name]))
    unavailable = max_unavailable(spec, replicas)
    needed = replicas - unavailable - current
    surge = max_surge(spec, replicas)
    kept = max(0, min(sum(map(is_ready, old)), needed))
    # A higher count first scales the old ReplicaSet, whose pods then take the free room.
    grown = 0 if current or not kept else min(needed - kept, replicas - len(old))
    first = RolloutStep(kept, needed - kept + 1, max(0, grown))
    last_old = int(kept > 0 and needed + current == replicas)
    return Rollout(
        label=label,
        old=tuple(ordered),
        first_steps=(first,) if kept > last_old or first.grown else (),
        last_old=last_old,
        surge=surge if 0 < _FEW_STEPS * unavailable < replicas else 0,
    )


def deletion_rank(pod: Pod) -> tuple[bool, bool, int]:
    """A ReplicaSet deletes its unbound pods first, then unready ones, then those of lower cost."""
    cost = pod.annotations.get(_DELETION_COST, "")
    return bool(pod.node_name), is_ready(pod), int(cost) if _COST.fullmatch(cost) else 0


def max_surge(spec: Field, replicas: int) -> int:
    """Return how many pods a rolling update may add to the replicas. Raises MalformedObjectError."""
    surge, is_percentage = _fencepost(spec["strategy.rollingUpdate.maxSurge"])
    return -(-surge * replicas // _PERCENT) if is_percentage else surge


def max_unavailable(spec: Field, replicas: int) -> int:
    """Return how many replicas a Deployment's strategy lets go. Raises MalformedObjectError."""
    kind, rolling = spec["strategy.type"], spec["strategy.rollingUpdate"]
    if kind.text() == "Recreate":
        if rolling.value is not None:
            raise MalformedObjectError(rolling.path, "Recreate has no such settings; remove them.")
        return replicas
    if kind.text() not in {"", "RollingUpdate"}:
        raise MalformedObjectError(kind.path, "this is no strategy; use RollingUpdate or Recreate.")
    surge, _ = _fencepost(rolling["maxSurge"])
    unavailable, is_percentage = _fencepost(rolling["maxUnavailable"])
    if not (surge or unavailable):
        raise MalformedObjectError(
            rolling.path, "maxSurge and maxUnavailable are both 0; raise one."
        )
    if is_percentage and unavailable > _PERCENT:
        raise MalformedObjectError(rolling["maxUnavailable"].path, "use at most 100%.")
    if is_percentage:
        unavailable = unavailable * replicas // _PERCENT
    # As `ResolveFenceposts`. The surge is rounded up, so only a literal 0 forbids it.
    return min(replicas, unavailable if surge else max(1, unavailable))


def _fencepost(field: Field) -> tuple[int, bool]:
    """Return a number, and whether it is a percentage."""
    value = _DEFAULT_FENCEPOST if field.value is None else field.value
    parts = _FENCEPOST.fullmatch(str(value))
    if parts is None or bool(parts[2]) != isinstance(value, str):
        raise MalformedObjectError(
            field.path, 'use a number of pods, or a percentage such as "25%".'
        )
    return int(parts[1]), bool(parts[2])


def stateful_set_rollout(
    label: str, spec: Field, replicas: int, pods: Sequence[Pod]
) -> Rollout | None:
    """Return the rollout, which by default replaces one pod at a time. Raises MalformedObjectError.

    It follows `updateStatefulSet` in the StatefulSet controller.
    """
    if spec["updateStrategy.type"].text() == "OnDelete":
        return None
    if spec["updateStrategy.type"].text() == "Recreate":
        # As `recreateDeleteAndWait`: all old pods are gone before the first new one is created.
        return Rollout(label=label, old=tuple(pods), is_fixed=True)
    start = spec["ordinals.start"].count(0)
    partition = spec["updateStrategy.rollingUpdate.partition"].count(0)
    old = [pod for pod in pods if ordinal_of(pod) >= start + min(partition, replicas)]
    remaining = sum(ordinal_of(pod) < start + replicas for pod in old)
    added = max(0, replicas - remaining - (len(pods) - len(old)))
    # The pods of new ordinals must run before the first old one is replaced.
    steps = RolloutStep(remaining, added), RolloutStep(remaining - 1, added + 1)
    return Rollout(
        label=label,
        old=tuple(sorted(old, key=ordinal_of, reverse=True)),
        first_steps=tuple(step for step in steps if step.old > 0 and step.new),
        is_fixed=True,
    )


def ordinal_of(pod: Pod) -> int:
    suffix = pod.name.rpartition("-")[2]
    return int(suffix) if suffix.isascii() and suffix.isdecimal() else 0


def is_ready(pod: Pod) -> bool:
    return bool(pod.node_name) and pod.ready != "False"
