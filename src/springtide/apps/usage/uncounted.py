"""Finds the nodes whose devices the report cannot count, or may count wrongly."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from springtide.base.formatting import pluralize
from springtide.model.accelerators import is_unknown_device, labelled_count
from springtide.model.ledger import Holding
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.model.resources import amounts

_GPU: Final = "nvidia.com/gpu"


class CountingGap(msgspec.Struct, frozen=True, gc=False):
    """Why a node's figures are missing or, if not `is_blocking`, in doubt."""

    message: str
    is_blocking: bool


def unknown_resources(
    node: Node, uncharged: Iterable[Holding], *, has_devices: bool
) -> CountingGap | None:
    """Name the device resources of a node without known devices, or of its pods that hold none."""
    names = {name for name, units in node.allocatable if units.nano and is_unknown_device(name)}
    if names and has_devices:
        names &= {name for holding in uncharged for name, units in holding.amounts if units}
    if not names:
        return None
    message = (
        f"its resources {', '.join(sorted(names))} are not counted, because the devices behind "
        "them are not known. `kubectl describe node` shows how much of them is requested."
    )
    return CountingGap(message, is_blocking=True)


def unlabelled_replicas(node: Node, counted: int) -> CountingGap | None:
    """Warn of more GPUs than the labels count. They are shared, or of several models or parts."""
    units, labelled = amounts(node.allocatable).get(_GPU, 0), labelled_count(node, _GPU)
    if not 0 < labelled < units:
        return None
    message = (
        f"it offers {units} {_GPU}, but its labels account for {labelled}, so they count as "
        f"{pluralize(counted, 'device')}. If they are shared, correct the label {_GPU}.replicas."
    )
    return CountingGap(message, is_blocking=False)


def gap_problems(gaps: Iterable[tuple[str, CountingGap]]) -> Iterator[InputProblem]:
    """Yield one problem for each gap, given with the name of each node that has it."""
    nodes = defaultdict(list)
    for name, gap in gaps:
        nodes[gap].append(name)
    for gap, names in nodes.items():
        count = f" This affects {len(names)} nodes." if names[1:] else ""
        yield InputProblem(
            source="",
            object=f"Node/{min(names)}",
            message=gap.message + count,
            is_blocking=gap.is_blocking,
        )
