"""PriorityClass and RuntimeClass admission, applied to manifests.

Stored pods already have the resulting fields. A class that is missing from the input has no effect.
"""

from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.taints import Toleration
from springtide.model.pod import PodSpec
from springtide.model.resources import Resources
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache

NEVER: Final = "Never"


class ClassNames(NamedTuple):
    """The priorityClassName and runtimeClassName of a pod; empty if unset."""

    priority: str
    runtime: str


class ResolvedPriority(NamedTuple):
    """The pod fields set by a PriorityClass."""

    value: int
    may_preempt: bool = True


class ResolvedRuntime(NamedTuple):
    """The pod fields added by a RuntimeClass."""

    overhead: Resources
    node_selector: tuple[tuple[str, str], ...]
    tolerations: tuple[Toleration, ...]


BUILT_IN: Final = {
    "system-cluster-critical": ResolvedPriority(2_000_000_000),
    "system-node-critical": ResolvedPriority(2_000_001_000),
}


def class_names_of(read: schema.PodSpec) -> ClassNames:
    return ClassNames(read.priority_class_name, read.runtime_class_name)


class ClassAdmission:
    """The classes of an input, which may appear after the pods that use them."""

    def __init__(self) -> None:
        self._priorities: dict[str, ResolvedPriority] = {}
        self._default_priority = ResolvedPriority(0)
        self.default_priority_class = ""
        self._runtimes: dict[str, ResolvedRuntime] = {}
        self._admitted: dict[tuple[PodSpec, ClassNames], PodSpec] = {}

    @property
    def priorities(self) -> tuple[tuple[str, int], ...]:
        """Return the name and value of each PriorityClass."""
        return tuple((name, each.value) for name, each in self._priorities.items())

    def add_priority(self, read: schema.PriorityClass) -> bool:
        """Add a PriorityClass and return False for a duplicate."""
        is_new = read.metadata.name not in self._priorities
        priority = ResolvedPriority(read.value, read.preemption_policy != NEVER)
        self._priorities.setdefault(read.metadata.name, priority)
        if read.global_default and is_new:
            self._default_priority = priority
            self.default_priority_class = read.metadata.name
        return is_new

    def add_runtime(self, read: schema.RuntimeClass, parts: DecodeCache) -> bool:
        """Add a RuntimeClass; return False for a duplicate, or raise MalformedObjectError."""
        is_new = read.metadata.name not in self._runtimes
        runtime = ResolvedRuntime(
            overhead=parts.quantities(read.overhead.pod_fixed, "overhead.podFixed"),
            node_selector=tuple(sorted(read.scheduling.node_selector.items())),
            tolerations=read.scheduling.tolerations,
        )
        self._runtimes.setdefault(read.metadata.name, runtime)
        return is_new

    def admitted(self, spec: PodSpec, names: ClassNames) -> PodSpec:
        """Apply the classes to a spec; equal inputs return the same object."""
        key = (spec, names)
        found = self._admitted.get(key)
        if found is None:
            found = self._admitted[key] = self._filled(spec, names)
        return found

    def _filled(self, spec: PodSpec, names: ClassNames) -> PodSpec:
        own = ResolvedPriority(spec.priority) if spec.priority else self._default_priority
        priority = self._priorities.get(names.priority, BUILT_IN.get(names.priority, own))
        may_preempt = spec.may_preempt and priority.may_preempt
        if (priority.value, may_preempt) != (spec.priority, spec.may_preempt):
            spec = replace(spec, priority=priority.value, may_preempt=may_preempt)
        runtime = self._runtimes.get(names.runtime)
        return spec if runtime is None else _apply_runtime(spec, runtime)


def _apply_runtime(spec: PodSpec, runtime: ResolvedRuntime) -> PodSpec:
    selector = {**dict(runtime.node_selector), **dict(spec.node_selector)}
    added = tuple(each for each in runtime.tolerations if each not in spec.tolerations)
    return replace(
        spec,
        overhead=spec.overhead or runtime.overhead,
        node_selector=tuple(sorted(selector.items())),
        tolerations=spec.tolerations + added,
    )
