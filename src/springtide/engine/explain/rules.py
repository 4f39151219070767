"""The numbers and names behind the refusals of the scheduler's own rules, as sentences."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.names import PODS
from springtide.engine.capacity.causes import constraint_cause
from springtide.engine.capacity.shortage import shown
from springtide.engine.framework.node_resources_fit import TOO_MANY_PODS
from springtide.engine.placement.classes import PodClass
from springtide.model.ledger import Ledger
from springtide.model.refusal import Refusal

_SHORT: Final = "Insufficient "


class _Case(msgspec.Struct, frozen=True):
    """Rows that refuse a class in the same words."""

    pod_class: PodClass
    refusal: Refusal
    ledger: Ledger
    rows: Sequence[int]


def rule_sentence(
    pod_class: PodClass, refusal: Refusal, ledger: Ledger, rows: Sequence[int]
) -> str:
    """Return what these rows lack by the scheduler's rules, empty where the reason says it all."""
    tell = _SENTENCES.get(refusal.rule)
    if tell is None:
        return constraint_cause(pod_class.framework.spec, refusal, ledger, rows)
    return tell(_Case(pod_class, refusal, ledger, rows))


def _resources(case: _Case) -> str:
    return "; ".join(_resource(reason, case) for reason in case.refusal.reasons)


def _resource(reason: str, case: _Case) -> str:
    resources, rows = case.ledger.resources, list(case.rows)
    name = PODS if reason == TOO_MANY_PODS else reason.removeprefix(_SHORT)
    index = resources.known(name)
    if index is None:
        return f"no node has {name}"
    free = int((resources.allocatable[index, rows] - resources.used[index, rows]).max())
    most = int(resources.allocatable[index, rows].max())
    if name == PODS:
        return f"no room for another pod: {most} may run on a node, and as many do"
    asked = dict(case.pod_class.amounts).get(name, 0)
    if not most:
        return f"the node has no {name}, {shown(name, asked)} asked"
    return (
        f"{name}: largest free is {shown(name, max(free, 0))} of {shown(name, most)}, "
        f"{shown(name, asked)} asked"
    )


def _cordoned(_case: _Case) -> str:
    return "the node is cordoned; kubectl uncordon undoes that"


_SENTENCES: Final[Mapping[str, Callable[[_Case], str]]] = {
    "NodeResourcesFit": _resources,
    "NodeUnschedulable": _cordoned,
}
