"""Whole numbers that a container asks of a family's resources, read or refused.

A limit counts before a request. A quantity that makes no sense (`16Gi` MiB, half a card, a negative
number) is refused with the name of the container and the resource. HAMi lets such pods pass as if
they asked for nothing; then they run into the device plugin, which knows nothing of them.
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
    """Yield what a container says of a resource: its limit, then its request."""
    for resources in (container.limits, container.requests):
        quantity = lookup(resources, name) if name else None
        if quantity is not None:
            yield quantity


def effective_quantity(container: Container, name: str) -> Quantity | None:
    """Return what counts of a resource, or None if the container does not name it."""
    return next(quantities(container, name), None)


def read_amount(
    container: Container, name: str, *, family: str, maximum: int = INT32_MAX
) -> int | Rejection | None:
    """Return how much of a resource is asked; None if nothing, a Refusal if it makes no sense."""
    quantity = effective_quantity(container, name)
    if quantity is None:
        return None
    units, rest = divmod(quantity.nano, NANO)
    if not rest and 0 <= units <= maximum:
        return units
    mib, rest = divmod(quantity.nano, NANO * _MIB)
    reason = (
        f"container {container.name} asks {name}: {quantity}, "
        f"which is not a whole number from 0 to {maximum}"
    )
    return Rejection(
        rule=family,
        reasons=(reason,),
        is_unresolvable=True,
        detail=f"memory is counted in MiB: write {mib}" if mib > 0 and not rest else "",
    )


def read_weights(value: str | None, *, key: str, family: str) -> ScoreWeights | Rejection:
    """Return the weights in the value of this annotation, even ones without it, or a Refusal."""
    if value is None:
        return EQUAL_WEIGHTS
    weights = parse_weights(value)
    if isinstance(weights, ScoreWeights):
        return weights
    return Rejection(
        rule=family,
        reasons=(f'invalid {key} annotation "{value}": {weights}',),
        is_unresolvable=True,
        is_fault=True,
    )


def admit_containers(
    spec: PodSpec, admitted: Callable[[Container], Container | Rejection]
) -> PodSpec | Rejection:
    """Return the spec with every container admitted, the same object if none changes, or a denial."""
    init = _admit_all(spec.init_containers, admitted)
    if isinstance(init, Rejection):
        return init
    app = _admit_all(spec.containers, admitted)
    if isinstance(app, Rejection):
        return app
    if init == spec.init_containers and app == spec.containers:
        return spec
    return structs.replace(spec, init_containers=init, containers=app)


def _admit_all(
    containers: tuple[Container, ...], admitted: Callable[[Container], Container | Rejection]
) -> tuple[Container, ...] | Rejection:
    answers: list[Container] = []
    for container in containers:
        answer = admitted(container)
        if isinstance(answer, Rejection):
            return answer
        answers.append(answer)
    return tuple(answers)


def with_amount(container: Container, name: str, value: int) -> Container:
    """Return the container with this limit, and the request that an extended resource must have."""
    # The API server wants the request of an extended resource to equal its limit.
    return structs.replace(
        container,
        limits=_set(container.limits, name, value),
        requests=_set(container.requests, name, value),
    )


def _set(resources: Resources, name: str, value: int) -> Resources:
    kept = [pair for pair in resources if pair[0] != name]
    return tuple(sorted([*kept, (name, from_int(value))], key=lambda pair: pair[0]))
