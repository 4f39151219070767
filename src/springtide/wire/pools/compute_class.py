"""Reads a GKE ComputeClass."""

from springtide.model.node_labels import GKE_COMPUTE_CLASS
from springtide.wire import strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import Metadata, PoolSpec, Schema


class _Feature(Schema, frozen=True):
    enabled: bool = False


class _Spec(Schema, frozen=True):
    node_pool_auto_creation: _Feature = _Feature()
    autopilot: _Feature = _Feature()


class _ComputeClass(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec = _Spec()


def read_compute_class(value: object, origin: Origin) -> PoolSpec | None:
    """Return the pool for the nodes that GKE creates, or None if the class uses existing pools.

    Raises InvalidDocumentError.
    """
    compute_class = strict.read(value, _ComputeClass, origin=origin)
    if not (
        compute_class.spec.node_pool_auto_creation.enabled or compute_class.spec.autopilot.enabled
    ):
        return None
    name = compute_class.metadata.name
    return PoolSpec(
        name=name,
        source="ComputeClasses",
        label=(GKE_COMPUTE_CLASS, name),
        template=TemplateEntry(labels={GKE_COMPUTE_CLASS: name}),
    )
