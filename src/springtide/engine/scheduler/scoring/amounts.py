"""Per-row allocatable and requested amounts for resource scoring.

A resource is ignored on nodes that have none of it. Scalar resources count only for pods that
request them.
"""

from collections.abc import Iterable, Iterator

import msgspec
import numpy as np

from springtide.base.resource_names import CPU, MEMORY, is_scalar_resource
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.model.columns import Float64, Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import ResourceSpec
from springtide.model.resources import Amounts

Quantities = Int64 | Float64


class ScoredResource(msgspec.Struct, frozen=True, kw_only=True):
    """One resource's allocatable and used amounts by row, and the pod's request.

    With a column of requests, the scores have a row for each of these.
    """

    allocatable: Quantities
    used: Quantities
    requested: int | Float64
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


def or_one(amounts: Quantities) -> Quantities:
    """Return a safe divisor. Callers ignore the rows where the amount is 0."""
    return np.maximum(amounts, 1)


def quotient(dividend: Quantities, divisor: Quantities) -> Float64:
    """Return what `//` does for dividends below 2**53, several times as fast."""
    result: Float64 = np.floor(dividend / or_one(divisor))
    return result
