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
    """One resource's allocatable and used amounts, and the pod's request."""

    allocatable: Int64
    used: Int64
    requested: int | Int64
    weight: int


def actual_amounts(
    resources: Iterable[ResourceSpec], requests: Amounts, ledger: Ledger, selected: RowSelection
) -> Iterator[ScoredResource]:
    """Yield the resources in order, using actual requests."""
    columns, cells = ledger.resources, selected.cells
    for resource in resources:
        requested = requests.get(resource.name, 0)
        index = columns.find(resource.name)
        if index is None or (not requested and is_scalar_resource(resource.name)):
            continue
        yield ScoredResource(
            allocatable=columns.allocatable[index][cells],
            used=columns.used[index][cells],
            requested=requested,
            weight=resource.weight,
        )


def nonzero_amounts(
    resources: Iterable[ResourceSpec], requests: Amounts, ledger: Ledger, selected: RowSelection
) -> Iterator[ScoredResource]:
    """Yield the resources in order, with non-zero request defaults added to their usage."""
    for resource in resources:
        for amount in actual_amounts([resource], requests, ledger, selected):
            index = _DEFAULT_REQUEST_INDEX.get(resource.name)
            if index is None:
                yield amount
            else:
                used = amount.used + ledger.default_requests[index][selected.cells]
                yield msgspec.structs.replace(amount, used=used)


_DEFAULT_REQUEST_INDEX = {CPU: 0, MEMORY: 1}


def or_one(amounts: Int64) -> Int64:
    """Return a safe divisor. Callers ignore the rows where the amount is 0."""
    return np.maximum(amounts, 1)
