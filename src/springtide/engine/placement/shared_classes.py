"""Lets classes share a table if they differ only in names, labels and preferences that no filter reads.

One inter-pod constraint anywhere gives every workload of a cluster a class of its own, although
most of them have the same few requests.
"""

from typing import Final

from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.context import PlacementContext
from springtide.engine.scheduler.framework.inter_pod_affinity import affinity_errors
from springtide.model.pod import Container
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS

CLASSES_MAX: Final = 65_536


class SharedClasses:
    """Maps each class to the one whose table has its results."""

    def __init__(self, context: PlacementContext) -> None:
        self._context = context
        self._terms = context.ledger.pod_index.anti_affinity_terms.values
        self._term_count = 0
        self._shared: dict[PodClass, PodClass] = {}
        self._local: dict[PodClass, PodClass] = {}

    def of(self, pod_class: PodClass) -> PodClass:
        """Return the shared class. It is valid until a pod with a new anti-affinity term is held."""
        if self._term_count != len(self._terms) or len(self._shared) >= CLASSES_MAX:
            self._term_count = len(self._terms)
            self._shared.clear()
            self._local.clear()
        shared = self._shared.get(pod_class)
        if shared is None:
            shared = self._shared[pod_class] = self._find(pod_class)
        return shared

    def local(self, pod_class: PodClass) -> PodClass:
        """Like `of`, but without inter-pod rules, unless the class cannot do without its identity."""
        shared = self.of(pod_class)
        if shared is not pod_class:
            return shared
        local = self._local.get(pod_class)
        if local is None:
            local = self._local[pod_class] = self._anonymous(pod_class)
        return local

    def _find(self, pod_class: PodClass) -> PodClass:
        info = pod_class.info
        has_rules = info.has_pod_constraints or affinity_errors(info.spec.neighbours)
        return pod_class if has_rules or self._is_avoided(pod_class) else self._anonymous(pod_class)

    def _anonymous(self, pod_class: PodClass) -> PodClass:
        info, spec = pod_class.info, pod_class.info.spec
        if spec.volumes or pod_class.extender_key:
            return pod_class
        spec = replace(
            spec,
            containers=_unnamed(spec.containers),
            init_containers=_unnamed(spec.init_containers),
            neighbours=NO_INTER_POD_CONSTRAINTS,
            device_claims=(),  # The filter reads `resolved_claims`, which has no template's name.
        )
        info = replace(info, spec=spec, namespace="", labels=(), default_selector=None)
        shared = replace(pod_class, info=info, indexed_pod=None)
        # Equal classes that are one object compare faster.
        return pod_class if self._is_avoided(shared) else self._shared.setdefault(shared, shared)

    def _is_avoided(self, pod_class: PodClass) -> bool:
        info, ledger = pod_class.info, self._context.ledger
        return bool(ledger.anti_affinity_against(info.namespace, info.labels))


def _unnamed(containers: tuple[Container, ...]) -> tuple[Container, ...]:
    return tuple([replace(container, name="") for container in containers])
