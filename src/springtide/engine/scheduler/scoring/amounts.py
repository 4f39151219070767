"""Per-row allocatable and requested amounts for resource scoring.

A resource is ignored on nodes that have none of it. Scalar resources count only for pods that
request them.
"""

from collections.abc import Iterable, Iterator

import msgspec
import numpy as np

from springtide.base.resource_names import CPU, MEMORY, is_scalar_resource
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import ResourceSpec
from springtide.model.resources import Amounts


class ScoredResource(msgspec.Struct, frozen=True, kw_only=True):
    """One resource's allocatable (`there`) and used amounts, and the pod's request."""

    there: Int64
    used: Int64
    asked: int
    weight: int


def real_amounts(
    resources: Iterable[ResourceSpec], asked: Amounts, ledger: Ledger, selected: RowSelection
) -> Iterator[ScoredResource]:
    """Yield the resources in order, using actual requests."""
    columns, cells = ledger.resources, selected.cells
    for each in resources:
        wanted = asked.get(each.name, 0)
        index = columns.known(each.name)
        if index is None or (not wanted and is_scalar_resource(each.name)):
            continue
        yield ScoredResource(
            there=columns.allocatable[index][cells],
            used=columns.used[index][cells],
            asked=wanted,
            weight=each.weight,
        )


def nonzero_amounts(
    resources: Iterable[ResourceSpec], asked: Amounts, ledger: Ledger, selected: RowSelection
) -> Iterator[ScoredResource]:
    """Yield the resources in order, with non-zero request defaults added to their usage."""
    for each in resources:
        for amount in real_amounts([each], asked, ledger, selected):
            line = _UNSTATED.get(each.name)
            if line is None:
                yield amount
            else:
                used = amount.used + ledger.unstated[line][selected.cells]
                yield msgspec.structs.replace(amount, used=used)


_UNSTATED = {CPU: 0, MEMORY: 1}


def or_one(there: Int64) -> Int64:
    """Return a safe divisor. Callers ignore the rows where the amount is 0."""
    return np.maximum(there, 1)
