"""The part of a pod that filter plugins read.

Equal values give equal filter results, so they serve as cache keys.
"""

from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property

import msgspec

from springtide.base.selectors import MalformedSelectorError, Selector, compile_selector
from springtide.base.selectors.index import SelectorSet
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaims, resolve_claims
from springtide.model.device_model import HAMI_MODEL, DeviceModel
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.pod_label_index import select_labels
from springtide.model.resource_claims import DraObjects
from springtide.model.volumes import ClaimVolume, EphemeralVolume


class PodInfo(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """A pod as filter plugins see it. Identity fields are empty unless a plugin needs them.

    Volume claims need the namespace, and ephemeral volumes also the name and UID.
    `default_selector` is set if the profile's default spread constraints apply. `resolved_claims`
    is None if the pod's DRA claims are unknown.
    """

    spec: PodSpec
    node_name: str = ""
    namespace: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    name: str = ""
    uid: str = ""
    default_selector: Selector | None = None
    resolved_claims: ResolvedClaims | None = None
    device_model: DeviceModel = HAMI_MODEL

    @property
    def has_pod_constraints(self) -> bool:
        """Return whether the pod has inter-pod constraints."""
        return self.default_selector is not None or self.spec.neighbours.may_exclude


def build_pod_info(
    pod: Pod,
    *,
    with_identity: bool = False,
    keys: frozenset[str] | None = None,
    devices: DraObjects | None = None,
    default_selector: Selector | None = None,
    device_model: DeviceModel = HAMI_MODEL,
) -> PodInfo:
    """Build the `PodInfo` of a pod.

    `with_identity` includes the namespace and the labels in `keys` (all labels for None).
    """
    volumes = pod.spec.volumes
    names_claims = bool(volumes) and any(isinstance(volume, ClaimVolume) for volume in volumes)
    owns_claims = bool(volumes) and any(isinstance(volume, EphemeralVolume) for volume in volumes)
    return PodInfo(
        spec=pod.spec,
        node_name=pod.node_name,
        namespace=pod.namespace if with_identity or names_claims or owns_claims else "",
        labels=select_labels(pod, keys) if with_identity else (),
        name=pod.name if owns_claims else "",
        uid=pod.uid if owns_claims else "",
        resolved_claims=resolve_claims(pod, devices)
        if devices is not None and pod.spec.device_claims
        else None,
        default_selector=default_selector,
        device_model=device_model,
    )


def referenced_label_keys(
    specs: Iterable[PodSpec], selectors: Iterable[Selector] = ()
) -> frozenset[str] | None:
    """Return the label keys used by inter-pod constraints, or None without constraints.

    `selectors` are those of default spread constraints.
    """
    selected = {requirement.key for selector in selectors for requirement in selector.requirements}
    excluding = _excluding_constraints(specs)
    if not excluding and not selected:
        return None
    return frozenset(selected.union(key for rules in excluding for key in rules.label_keys()))


def has_inter_pod_constraints(specs: Iterable[PodSpec]) -> bool:
    return bool(_excluding_constraints(specs))


class ConstraintScope:
    """The pods that the inter-pod constraints of some specs concern.

    To the filters, all other pods are the same in any namespace and under any labels.
    """

    def __init__(self, specs: Iterable[PodSpec]) -> None:
        self._constraints = _excluding_constraints(specs)

    def includes(self, pod: Pod) -> bool:
        """Return whether the pod has a constraint, or one of the others may select it."""
        return pod.spec.neighbours.may_exclude or not self._selectors.ignores(pod.labels)

    @cached_property
    def _selectors(self) -> SelectorSet:
        selectors = []
        for rules in self._constraints:
            terms = (*rules.affinity, *rules.anti_affinity)
            for selector in (*(t.selector for t in terms), *(s.selector for s in rules.spread)):
                # A malformed selector rejects its own pod, and selects no other.
                with suppress(MalformedSelectorError):
                    selectors.append(compile_selector(selector))
        return SelectorSet(selectors)


def _excluding_constraints(specs: Iterable[PodSpec]) -> list[InterPodConstraints]:
    constraints = {
        id(spec.neighbours): spec.neighbours
        for spec in specs
        if spec.neighbours is not NO_INTER_POD_CONSTRAINTS
    }
    return [rules for rules in constraints.values() if rules.may_exclude]
