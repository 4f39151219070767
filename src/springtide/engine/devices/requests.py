"""Parses and validates a container's device resource requests.

Limits override requests. Invalid quantities (`16Gi` for a resource in MiB, fractions, negative
numbers) are rejected with the container and resource name. HAMi treats them as no request, and the
pod then fails in the device plugin.
"""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import structs

from springtide.base.quantity import NANO, Quantity, from_int
from springtide.engine.devices.score import EQUAL_WEIGHTS, ScoreWeights, parse_weights
from springtide.model.pod import Container, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources, lookup

INT32_MAX: Final = 2**31 - 1
_MIB: Final = 2**20


def quantities(container: Container, name: str) -> Iterator[Quantity]:
    """Yield a container's limit and request for a resource, if set."""
    for resources in (container.limits, container.requests):
        quantity = lookup(resources, name) if name else None
        if quantity is not None:
            yield quantity


def effective_quantity(container: Container, name: str) -> Quantity | None:
    """Return the limit, else the request, else None."""
    return next(quantities(container, name), None)


def read_amount(
    container: Container, name: str, *, family: str, maximum: int = INT32_MAX
) -> int | Rejection | None:
    """Return the requested integer, None if unset, or a rejection if invalid."""
    quantity = effective_quantity(container, name)
    if quantity is None:
        return None
    units, rest = divmod(quantity.nano, NANO)
    if not rest and 0 <= units <= maximum:
        return units
    mib, rest = divmod(quantity.nano, NANO * _MIB)
    reason = (
        f"container {container.name} requests {name}: {quantity}; expected an integer from 0 "
        f"to {maximum}"
    )
    return Rejection(
        rule=family,
        reasons=(reason,),
        is_unresolvable=True,
        detail=f"the unit is MiB; use {mib}" if mib > 0 and not rest else "",
    )


def read_weights(value: str | None, *, key: str, family: str) -> ScoreWeights | Rejection:
    """Parse a weights annotation; without one, all weights are equal."""
    if value is None:
        return EQUAL_WEIGHTS
    weights = parse_weights(value)
    if isinstance(weights, ScoreWeights):
        return weights
    return Rejection(
        rule=family,
        reasons=(f'invalid {key} annotation "{value}": {weights}',),
        is_unresolvable=True,
        is_error=True,
    )


def admit_containers(
    spec: PodSpec, admit: Callable[[Container], Container | Rejection]
) -> PodSpec | Rejection:
    """Admit every container. Return the same spec object if nothing changes."""
    init = _admit_all(spec.init_containers, admit)
    if isinstance(init, Rejection):
        return init
    app = _admit_all(spec.containers, admit)
    if isinstance(app, Rejection):
        return app
    if init == spec.init_containers and app == spec.containers:
        return spec
    return structs.replace(spec, init_containers=init, containers=app)


def _admit_all(
    containers: tuple[Container, ...], admit: Callable[[Container], Container | Rejection]
) -> tuple[Container, ...] | Rejection:
    results: list[Container] = []
    for container in containers:
        result = admit(container)
        if isinstance(result, Rejection):
            return result
        results.append(result)
    return tuple(results)


def with_amount(container: Container, name: str, value: int) -> Container:
    """Return the container with this limit and an equal request."""
    if not name:
        return container
    # The API server requires request and limit of an extended resource to be equal.
    return structs.replace(
        container,
        limits=_set(container.limits, name, value),
        requests=_set(container.requests, name, value),
    )


def _set(resources: Resources, name: str, value: int) -> Resources:
    others = [pair for pair in resources if pair[0] != name]
    return tuple(sorted([*others, (name, from_int(value))], key=lambda pair: pair[0]))
