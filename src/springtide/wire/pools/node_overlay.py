"""Reads a Karpenter NodeOverlay, which adds resources to what Karpenter expects of instance types."""

import msgspec

from springtide.wire import strict
from springtide.wire.config.nodegroups import to_resources
from springtide.wire.origin import Origin
from springtide.wire.pools.karpenter import RequirementEntry, to_requirements
from springtide.wire.pools.node_classes import READY, Status
from springtide.wire.pools.spec import Metadata, NodeOverlay, Schema, describe_blocker


class _Spec(Schema, frozen=True):
    requirements: tuple[RequirementEntry, ...] = ()
    capacity: dict[str, str | int | float] = msgspec.field(default_factory=dict)
    price: str = ""
    price_adjustment: str = ""
    weight: int = 0


class _NodeOverlay(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec = _Spec()
    status: Status = Status()


def read_node_overlay(value: object, origin: Origin) -> NodeOverlay:
    """Return the overlay, or raise InvalidDocumentError."""
    overlay = strict.read(value, _NodeOverlay, origin=origin)
    metadata, spec, conditions = overlay.metadata, overlay.spec, overlay.status.conditions
    to_resources(spec.capacity, origin=origin, path=("spec", "capacity"))
    ignored_because = describe_blocker("NodeOverlay", metadata, conditions, expected=READY)
    if metadata.generation and not conditions:
        ignored_because = f"NodeOverlay {metadata.name} has no status, so its feature gate is off"
    return NodeOverlay(
        name=metadata.name,
        weight=spec.weight,
        requirements=to_requirements(spec.requirements, origin, ("spec", "requirements")),
        capacity=spec.capacity,
        has_price=bool(spec.price or spec.price_adjustment),
        ignored_because=ignored_because,
    )
