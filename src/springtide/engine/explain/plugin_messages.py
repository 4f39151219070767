"""Describes rejections by kube-scheduler's filter plugins in detail."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.resource_names import PODS
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.causes import constraint_cause
from springtide.engine.scaleup.shortage import format_amount
from springtide.engine.scheduler.framework.node_resources_fit import TOO_MANY_PODS
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

_SHORT: Final = "Insufficient "


class _RejectedRows(msgspec.Struct, frozen=True):
    pod_class: PodClass
    refusal: Rejection
    ledger: Ledger
    rows: Sequence[int]


def describe_plugin_rejection(
    pod_class: PodClass, refusal: Rejection, ledger: Ledger, rows: Sequence[int]
) -> str:
    """Return the details of a rejection, or an empty string if there are none."""
    formatter = _FORMATTERS.get(refusal.rule)
    if formatter is None:
        return constraint_cause(pod_class.framework.spec, refusal, ledger, rows)
    return formatter(_RejectedRows(pod_class, refusal, ledger, rows))


def _resources(case: _RejectedRows) -> str:
    return "; ".join(_resource(reason, case) for reason in case.refusal.reasons)


def _resource(reason: str, case: _RejectedRows) -> str:
    resources, rows = case.ledger.resources, list(case.rows)
    name = PODS if reason == TOO_MANY_PODS else reason.removeprefix(_SHORT)
    index = resources.known(name)
    if index is None:
        return f"no node has {name}"
    free = int((resources.allocatable[index, rows] - resources.used[index, rows]).max())
    allocatable = int(resources.allocatable[index, rows].max())
    if name == PODS:
        return f"the limit of {allocatable} pods per node is reached"
    requested = dict(case.pod_class.amounts).get(name, 0)
    if not allocatable:
        return f"the node has no {name}, {format_amount(name, requested)} requested"
    return (
        f"{name}: largest free is {format_amount(name, max(free, 0))} of "
        f"{format_amount(name, allocatable)}, {format_amount(name, requested)} requested"
    )


def _cordoned(_case: _RejectedRows) -> str:
    return "the node is cordoned; run kubectl uncordon"


_FORMATTERS: Final[Mapping[str, Callable[[_RejectedRows], str]]] = {
    "NodeResourcesFit": _resources,
    "NodeUnschedulable": _cordoned,
}
