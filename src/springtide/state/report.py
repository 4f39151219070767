"""Report sections shared by `plan`, `why`, `headroom`, `replay` and `profile`."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, Literal

import msgspec

from springtide.model.pod import Pod
from springtide.model.problem import InputProblem

# Pod fields that no rule here reads yet, to kube-scheduler's plugin that does.
_RULES: Final = {
    "topologySpreadConstraints.preferred": "PodTopologySpread",
    "affinity.preferred": "NodeAffinity, InterPodAffinity",
    "volumes.persistentVolumeClaim": "VolumeBinding",
    "volumes.disk": "NodeVolumeLimits",
    "resourceClaims": "DynamicResources",
}


class GroupVerdict(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Why one group does not take a pod."""

    group: str
    reason: str
    detail: str = ""


class GangPlaces(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A gang placed alone on the nodes that are there: how many of its pods would run.

    If it is `short_by` any, none of its pods is started.
    """

    name: str
    minimum: int
    running: int
    short_by: int


class ApartPod(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod without a node that no node would help, and what it waits for."""

    pod: str
    reason: str


class NotEvaluated(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod field that takes part in scheduling but was not looked at, and how many pods use it.

    `rule` is the scheduler's plugin that reads the field. If `is_required` the scheduler may refuse
    a node that the plan counts on; if not, it only orders the nodes that would do.
    """

    field: str
    rule: str
    is_required: bool
    pods: int


class ExtenderReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A scheduler extender that has a say in pods of the plan, and how it was heard.

    `Called` ones were asked, `calls` times; `failures` counts the questions that went wrong, and
    `unanswered` those of them to which it gave no usable answer at all; `error` is the first of them.
    `Assumed` ones are taken to agree, and for `Simulated` ones Springtide's own rules answer.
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
        """Return whether it had to agree and gave no usable answer, so that the plan is not whole."""
        return bool(self.unanswered) and not self.is_ignorable


class ProblemReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Something in the input that was left out or closed, and what to do about it.

    A problem that `is_blocking` makes the result incomplete.
    """

    source: str
    object: str
    field: str
    message: str
    is_blocking: bool = False


class InputReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What was read: objects by kind, and pods and nodes that took part.

    `notes` are sentences about what was left out on purpose.
    """

    objects: int
    kinds: dict[str, int]
    nodes: int
    pods: int
    skipped: int
    notes: tuple[str, ...] = ()


def problem_reports(problems: Iterable[InputProblem]) -> tuple[ProblemReport, ...]:
    """Return the problems of the input as the answer has them."""
    return tuple(
        ProblemReport(
            source=item.source,
            object=item.object,
            field=item.field,
            message=item.message,
            is_blocking=item.is_blocking,
        )
        for item in problems
    )


def not_evaluated(pods: Sequence[Pod]) -> tuple[NotEvaluated, ...]:
    """Return the fields of these pods that take part in scheduling but were not looked at."""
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
