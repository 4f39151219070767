"""The desired state of a workload, in one form for all kinds."""

import re
from collections.abc import Mapping, Sequence
from enum import Enum
from typing import Final, NamedTuple

import msgspec

from springtide.base.suggestions import closest_match
from springtide.model.problem import Reach
from springtide.model.topology import GroupTopology
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field

NOT_PLANNED: Final = (
    "the template differs from that of the existing pods, and replacing them is not planned. "
    "To plan for the replacements, give the manifest another name."
)


class Milestone(Enum):
    """What pods must have reached before others are created. The value follows "to"."""

    SCHEDULED = "get a node"
    READY = "become ready"
    COMPLETE = "complete"


class WorkloadRole(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that share a template, which is at `path`. `raw` is its JSON, for a custom workload.

    `label_value` identifies its existing pods; a role without one takes those of no other role.
    `status_count` is the number of pods that exist according to the workload's status.
    One that `waits` is created once others run, and `deadlock` says why they never do.
    Its pods are created only `after` those of some roles, by name, have reached a milestone.
    Each child, such as a Job or group, has `child_size` of them. `claims` are claim templates.
    If the operator assembles the template, `origins` has the user's path for each of its parts.
    """

    count: int
    template: schema.PodTemplate
    path: str
    origins: Mapping[str, str] = {}
    raw: msgspec.Raw = schema.ABSENT
    name: str = ""
    label_value: str = ""
    status_count: int = 0
    gang_minimum: int = 0
    joins_gang: bool = True
    waits: bool = False
    deadlock: str = ""
    after: tuple[tuple[str, Milestone], ...] = ()
    child_size: int = 1
    own_labels: tuple[tuple[str, str], ...] = ()
    claims: tuple[Field, ...] = ()
    claim_suffix: str = ""

    def fill(self, pattern: str, workload: str, index: int) -> str:
        """Return a label's value or a claim's suffix for one pod. A `rank` counts from 1."""
        child, pod = divmod(index, self.child_size)
        return pattern.format(name=workload, role=self.name, child=child, pod=pod, rank=pod + 1)


def as_written(text: str, origins: Mapping[str, str]) -> str:
    """Return a path or a message with the user's paths in place of those of an assembled template."""
    if not origins:
        return text
    paths = "|".join(map(re.escape, sorted(origins, key=len, reverse=True)))
    return re.sub(rf"({paths})(?!\w)", lambda match: origins[match[0]], text)


class Caveat(msgspec.Struct, frozen=True):
    """A reason why the planned pods may differ from the real ones. The flags are `InputProblem`'s."""

    field: str
    message: str
    is_blocking: bool = True
    hides_more_pods: bool = False
    prevents_pods: bool = False
    reach: Reach = Reach()


def unknown_field(path: str) -> Caveat:
    """Report a field that may add pods, remove pods, or rule out nodes."""
    message = (
        f"Springtide does not know its field {path}, which may change its pods or their nodes. "
        "If the name is right, check the effect yourself."
    )
    return Caveat("", message)


class DesiredState(msgspec.Struct, frozen=True, kw_only=True):
    """The roles of a workload, split evenly into `gangs` gangs of at least `gang_minimum` pods.

    With `is_self_grouped`, it uses Springtide's gang scheduler, which needs no PodGroup. With
    `is_staged`, some roles are created only once others run, or with `is_sequential` have ended.
    Its usual controller leaves it to the one that it is `managed_by`. A manifest that `continues`
    the run of a stored custom workload does not repeat what that has finished.
    """

    roles: tuple[WorkloadRole, ...] = ()
    gangs: int = 0
    gang_minimum: int = 0
    queue: str = ""
    is_suspended: bool = False
    caveats: tuple[Caveat, ...] = ()
    is_self_grouped: bool = False
    is_staged: bool = False
    is_sequential: bool = False
    topology: GroupTopology | None = None
    managed_by: str = ""
    continues: bool = False


class JobPhase(NamedTuple):
    """The `roles` that run together once the `completed` ones have ended, and their pods' keys."""

    roles: tuple[str, ...]
    completed: tuple[str, ...]
    pods: frozenset[str]


def phases_of(
    roles: Sequence[WorkloadRole], keys: Mapping[str, Sequence[str]]
) -> tuple[JobPhase, ...]:
    """Return the phases of the roles with these pods, if any of them waits for another to complete."""
    ended: dict[str, frozenset[str]] = {}
    for role in roles:
        own = {name for name, milestone in role.after if milestone is Milestone.COMPLETE}
        ended[role.name] = frozenset(own.union(*(ended.get(name, ()) for name, _ in role.after)))
    phases: dict[tuple[str, ...], JobPhase] = {}
    for done in (*ended.values(), frozenset[str]().union(*ended.values())):
        names = tuple(name for name in keys if name not in done and ended[name] <= done)
        pods = frozenset(key for name in names for key in keys[name])
        if names and names not in phases:
            phases[names] = JobPhase(names, tuple(name for name in ended if name in done), pods)
    return tuple(phases.values()) if len(phases) > 1 else ()


def missing_runtime(
    field: str,
    plurals: str,
    *,
    has_resources: bool,
    name: str,
    others: Sequence[str],
    noun: str = "runtime",
) -> Caveat:
    """Report an absent runtime; this blocks unless the workload states its own resources.

    Where the input shows `others` of its kind, the runtime of this `name` does not exist.
    """
    if name and others:
        similar = closest_match(name, others)
        remedy = f"Did you mean {similar}?" if similar else "Create it, or correct the name."
        return Caveat(field, f"its {noun} {name} does not exist. {remedy}", prevents_pods=True)
    effect = (
        "only the workload's own resources and constraints are used"
        if has_resources
        else "the resources of its pods are unknown"
    )
    message = (
        f"its {f'{noun} {name}'.strip()} is not in the input, so {effect}. "
        f"Add the output of `kubectl get {plurals} -A -o json`."
    )
    return Caveat(field, message, is_blocking=not has_resources, hides_more_pods=not has_resources)
