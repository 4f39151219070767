"""The pod fields that PriorityClasses and RuntimeClasses set. Stored pods already have them."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.taints import Toleration
from springtide.model.pod import PodSpec
from springtide.model.resources import Resources
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache

NEVER: Final = "Never"


class ResolvedPriority(NamedTuple):
    """The pod fields set by a PriorityClass."""

    value: int
    may_preempt: bool = True
    is_default: bool = False


class ResolvedRuntime(NamedTuple):
    """The pod fields added by a RuntimeClass."""

    overhead: Resources
    node_selector: tuple[tuple[str, str], ...] = ()
    tolerations: tuple[Toleration, ...] = ()


BUILT_IN: Final = {
    "system-cluster-critical": ResolvedPriority(2_000_000_000),
    "system-node-critical": ResolvedPriority(2_000_001_000),
}


def to_priority(obj: schema.PriorityClass) -> ResolvedPriority:
    return ResolvedPriority(obj.value, obj.preemption_policy != NEVER, obj.global_default)


def to_runtime(obj: schema.RuntimeClass, cache: DecodeCache) -> ResolvedRuntime:
    """Convert a RuntimeClass, or raise MalformedObjectError."""
    return ResolvedRuntime(
        overhead=cache.quantities(obj.overhead.pod_fixed, "overhead.podFixed"),
        node_selector=tuple(sorted(obj.scheduling.node_selector.items())),
        tolerations=obj.scheduling.tolerations,
    )


def resolve_priority(
    name: str, priorities: Mapping[str, ResolvedPriority]
) -> tuple[str, ResolvedPriority | None]:
    """Return the name and the class, if known. Without a name, the lowest default applies."""
    if not name:
        defaults = ((entry.value, key) for key, entry in priorities.items() if entry.is_default)
        _, name = min(defaults, default=(0, ""))
    return name, priorities.get(name, BUILT_IN.get(name))


def apply_classes(
    spec: PodSpec, priority: ResolvedPriority | None, runtime: ResolvedRuntime | None
) -> PodSpec:
    """Return the spec with the fields of its classes; those that it sets itself are kept."""
    if priority is not None:
        may_preempt = spec.may_preempt and priority.may_preempt
        spec = replace(spec, priority=spec.priority or priority.value, may_preempt=may_preempt)
    if runtime is None:
        return spec
    selector = {**dict(runtime.node_selector), **dict(spec.node_selector)}
    added = tuple(entry for entry in runtime.tolerations if entry not in spec.tolerations)
    return replace(
        spec,
        overhead=spec.overhead or runtime.overhead,
        node_selector=tuple(sorted(selector.items())),
        tolerations=spec.tolerations + added,
    )
