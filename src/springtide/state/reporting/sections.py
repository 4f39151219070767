"""Report sections shared by `plan`, `why`, `headroom`, `replay` and `profile`."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, Literal

import msgspec
from msgspec import UNSET, UnsetType

from springtide.base.formatting import pluralize
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.topology import ChosenDomain

# Unevaluated pod fields, and the kube-scheduler plugin that reads each.
_RULES: Final = {
    "topologySpreadConstraints.preferred": "PodTopologySpread",
    "affinity.preferred": "NodeAffinity, InterPodAffinity",
    "volumes.persistentVolumeClaim": "VolumeBinding",
    "volumes.disk": "NodeVolumeLimits",
    "resourceClaims": "DynamicResources",
}

_CLAIM_FIELDS: Final = frozenset({"volumes.persistentVolumeClaim", "resourceClaims"})
"""Evaluated unless the input lacks the objects that they refer to."""


class GroupVerdict(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Why a node group rejects a pod."""

    group: str
    reason: str
    detail: str = ""


class GangPlaces(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """How many pods of a gang fit the existing nodes, ignoring other pending pods.

    If `short_by` is positive, none of them starts. `constraint` is the reason of a gang policy or a
    topology constraint, and `domains` are those that such a constraint would take.

    `constraint` also names the queue or the preemption that the gang waits for.
    """

    name: str
    minimum: int
    running: int
    short_by: int
    constraint: str = ""
    domains: tuple[ChosenDomain, ...] = ()


class ApartPod(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """An unscheduled pod that is blocked by something other than capacity.

    If `is_denied`, the API server would not create it. If `is_queued`, its queue holds it back.
    """

    pod: str
    reason: str
    is_denied: bool = False
    is_queued: bool = False


class NotEvaluated(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A scheduling field that was not evaluated, and the number of pods that use it.

    `rule` is the scheduler plugin that reads it. If `is_required`, the scheduler may reject a node
    that the result relies on; otherwise it only affects scores.
    """

    field: str
    rule: str
    is_required: bool
    pods: int

    @property
    def text(self) -> str:
        pods = pluralize(self.pods, "pod")
        effect = (
            "the scheduler may reject a node that this result relies on"
            if self.is_required
            else "it only affects node scores"
        )
        field = self.field.removesuffix(".preferred")
        prefix = "" if self.is_required else "preferences in "
        rule = self.rule or "the corresponding plugin"
        why = (
            f"The input lacks claims that {rule} needs"
            if self.field in _CLAIM_FIELDS
            else f"This version does not apply {rule}"
        )
        return f"Not evaluated: {prefix}{field} of {pods}. {why}; {effect}."


class ExtenderReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A scheduler extender that manages pods of the plan, and how it was handled.

    `Called` extenders received `calls` requests. `failures` counts the failed ones, `unanswered`
    those without a usable response, and `error` is the first error. `Assumed` extenders are assumed
    to accept every node. Springtide's device rules replace `Simulated` ones.
    """

    extender: str
    treatment: Literal["Called", "Assumed", "Simulated"]
    is_ignorable: bool = False
    calls: int = 0
    failures: int = 0
    unanswered: int = 0
    error: str = ""

    @property
    def is_missing(self) -> bool:
        """Return whether a non-ignorable extender failed, making the plan incomplete."""
        return bool(self.unanswered) and not self.is_ignorable


class ProblemReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A problem in the input, with its remedy.

    If `is_blocking`, the result is incomplete.
    `lacks_objects` means that the remedy is to add objects to the input.
    """

    source: str
    object: str
    field: str
    message: str
    is_blocking: bool = False
    lacks_objects: bool | UnsetType = UNSET


class InputReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Object counts of the input. `notes` describe assumptions and deliberate omissions.

    `used_notes` has those on which the result depends, unless that is true of all.
    """

    objects: int
    kinds: dict[str, int]
    nodes: int
    pods: int
    skipped: int
    notes: tuple[str, ...] = ()
    used_notes: tuple[str, ...] | UnsetType = UNSET

    @property
    def shown_notes(self) -> tuple[str, ...]:
        return self.notes if self.used_notes is UNSET else self.used_notes

    def with_notes(self, notes: Sequence[str]) -> InputReport:
        """Return the summary with more notes on which the result depends."""
        used = self.used_notes if self.used_notes is UNSET else (*self.used_notes, *notes)
        return msgspec.structs.replace(self, notes=(*self.notes, *notes), used_notes=used)


def problem_reports(problems: Iterable[InputProblem]) -> tuple[ProblemReport, ...]:
    return tuple(
        ProblemReport(
            source=item.source,
            object=item.object,
            field=item.field,
            message=item.message,
            is_blocking=item.is_blocking,
            lacks_objects=item.lacks_objects or UNSET,
        )
        for item in problems
    )


def not_evaluated(pods: Sequence[Pod]) -> tuple[NotEvaluated, ...]:
    """Return the scheduling fields of these pods that were not evaluated."""
    counts = Counter(field for pod in pods for field in pod.spec.fields)
    return tuple(
        NotEvaluated(
            field=field,
            rule=_RULES.get(field, ""),
            is_required=not field.endswith(".preferred"),
            pods=count,
        )
        for field, count in sorted(counts.items())
    )
