"""What ResourceClaims count for in a ResourceQuota, and which claims a pod has yet to get.

The amounts are those of `claimEvaluator` in Kubernetes' quota evaluators.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.quantity import NANO
from springtide.base.resource_names import IMPLICIT_PREFIX
from springtide.base.taints import first_untolerated
from springtide.engine.scheduler.dra.extended_resources import (
    classes_by_resource,
    extended_names,
    extended_requests,
)
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.engine.scheduler.framework.requests import exact_requests, pod_requests
from springtide.engine.scheduler.framework.resource_sums import Nanos, add
from springtide.engine.templates.daemon_sets import selects_node
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.device_requests import may_count_devices
from springtide.model.kubernetes_version import newest_minor
from springtide.model.node import Node
from springtide.model.pod import EXTENDED_CLAIM, Pod, PodSpec
from springtide.model.quotas import NamespaceQuota
from springtide.model.resource_claims import (
    ALL,
    DEVICES_MAX,
    ClaimContent,
    ClaimRequest,
    DraObjects,
    ExactRequest,
    ResourceClaim,
)
from springtide.model.resource_slices import DeviceClass
from springtide.model.resources import amounts

_CLAIM_OBJECTS: Final = "count/resourceclaims.resource.k8s.io"
_CLASS_SUFFIX: Final = ".deviceclass.resource.k8s.io/devices"


class AwaitedClaim(NamedTuple):
    """A claim that is to be created for a pod. Unless it `is_certain`, that depends on the node."""

    description: str
    usage: Nanos
    is_certain: bool = True


class ClaimCharges:
    """The charges for the claims of one cluster. The `nodes` show where a device plugin serves."""

    def __init__(self, objects: DraObjects, nodes: Collection[Node]) -> None:
        self._objects = objects
        self._nodes = nodes
        self._implicit: dict[PodSpec, AwaitedClaim | None] = {}

    @cached_property
    def kubernetes_minor(self) -> int:
        """Return the version that the nodes show, on which some rules of quotas depend."""
        return newest_minor(self._nodes)

    def only_for(self, pod: Pod) -> ClaimCharges:
        """Return the charges in a cluster that has no claims but those that this pod names."""
        named = set(claim_keys(pod))
        claims = {key: claim for key, claim in self._objects.claims.items() if key in named}
        return ClaimCharges(replace(self._objects, claims=claims), self._nodes)

    def limited_namespaces(self, quotas: Iterable[NamespaceQuota]) -> set[str]:
        """Return the namespaces in which a quota may refuse a claim."""
        limited: set[str] = set()
        if self._objects.is_empty:
            return limited
        for quota in quotas:
            if not quota.scopes and any(self._is_charged(name) for name, _ in quota.hard):
                limited.add(quota.namespace)
        return limited

    def stored(self, namespace: str, pods: Mapping[str, Pod], *, without: Container[str]) -> Nanos:
        """Return the usage of a namespace's claims, except those of the pods with these UIDs."""
        total: Nanos = {}
        for claim in self._by_namespace.get(namespace, ()):
            owner = claim.owner.uid if claim.owner else ""
            if _is_stored(claim) and owner not in without:
                add(total, self.of_claim(claim, pods.get(owner)))
        return total

    def manifests(self, namespace: str) -> list[ResourceClaim]:
        """Return a namespace's claims that are yet to be applied, by name."""
        claims = [item for item in self._by_namespace.get(namespace, ()) if not _is_stored(item)]
        return sorted(claims, key=lambda claim: claim.name)

    def owned_by(self, pod: Pod) -> list[ResourceClaim]:
        """Return the claims that are deleted with a pod."""
        return self._by_owner.get(pod.uid, [])

    def of_claim(self, claim: ResourceClaim, owner: Pod | None = None) -> Nanos:
        """Return what a claim counts for beside the pod that owns it."""
        if owner is None or owner.is_finished or not self._is_implicit(claim, owner):
            return self._usage(claim.content.requests)
        return self._usage(claim.content.requests, owner.spec)

    def awaited_by(self, pod: Pod, *, is_new: bool) -> Iterator[AwaitedClaim]:
        """Yield the claims to be created for a pod, in that order. A new pod has none yet."""
        made = {} if is_new else dict(pod.made_claims)
        owned = [] if is_new else self.owned_by(pod)
        # The pod's status names its claims only once all of them exist.
        unnamed = [claim.content for claim in owned if claim.name not in made.values()]
        for name, content in self._templates_of(pod):
            if name in made:
                continue
            if content in unnamed:
                unnamed.remove(content)
            else:
                yield AwaitedClaim(f"its ResourceClaim {name}", self._usage(content.requests))
        has_implicit = any(self._is_implicit(claim, pod) for claim in owned)
        if not has_implicit and (implicit := self._implicit_claim(pod.spec)):
            yield implicit

    def has_claims(self, pod: Pod) -> bool:
        """Return whether a pod names a claim, or requests a resource that a DeviceClass backs."""
        if pod.spec.device_claims:
            return True
        return not extended_names(pod.spec).isdisjoint(self._classes)

    def _is_implicit(self, claim: ResourceClaim, owner: Pod) -> bool:
        """Return whether the scheduler has created a claim, for its owner's extended resources."""
        if name := dict(owner.made_claims).get(EXTENDED_CLAIM):
            return claim.name == name
        if claim.key in claim_keys(owner):
            return False
        return all(claim.content != content for _, content in self._templates_of(owner))

    def _is_charged(self, name: str) -> bool:
        if name == _CLAIM_OBJECTS or name.endswith(_CLASS_SUFFIX):
            return True
        return name.removeprefix("requests.") in self._classes

    def _templates_of(self, pod: Pod) -> Iterator[tuple[str, ClaimContent]]:
        for reference in pod.spec.device_claims:
            if template := self._objects.templates.get(f"{pod.namespace}/{reference.template}"):
                yield reference.name, template.content

    def _usage(self, requests: Iterable[ClaimRequest], paid: PodSpec | None = None) -> Nanos:
        """Return a claim's usage. What a pod has `paid` for as its own request is not counted again."""
        counts: Counter[str] = Counter()
        for request in requests:
            counts.update(_worst_case(request))
        usage = {_CLAIM_OBJECTS: NANO}
        requested = exact_requests(paid) if paid else {}
        for name, count in counts.items():
            usage[name + _CLASS_SUFFIX] = count * NANO
            device_class = self._objects.classes.get(name)
            if device_class is None or not device_class.extended_resource:
                continue
            for resource in (IMPLICIT_PREFIX + name, device_class.extended_resource):
                unpaid = max(0, count * NANO - requested.get(resource, 0))
                add(usage, {f"requests.{resource}": unpaid})
        return usage

    def _implicit_claim(self, spec: PodSpec) -> AwaitedClaim | None:
        if spec not in self._implicit:
            self._implicit[spec] = self._find_implicit_claim(spec)
        return self._implicit[spec]

    def _find_implicit_claim(self, spec: PodSpec) -> AwaitedClaim | None:
        """The scheduler creates it only on a node that does not advertise the resource."""
        classes: dict[str, DeviceClass] = {}
        is_certain = False
        for name in sorted(extended_names(spec).intersection(self._classes)):
            has_plugin = False
            if plugin_nodes := self._advertisers.get(name):
                selected = {node.name: node for node in self._nodes if selects_node(spec, node)}
                if self._driver_nodes.isdisjoint(selected.keys() - plugin_nodes):
                    continue
                usable = (selected[node] for node in plugin_nodes & selected.keys())
                has_plugin = any(_may_serve(node, spec, name) for node in usable)
            classes[name] = self._classes[name]
            is_certain |= not has_plugin
        if not classes:
            return None
        usage = self._usage(extended_requests(spec, classes), spec)
        return AwaitedClaim(f"the ResourceClaim for its {', '.join(classes)}", usage, is_certain)

    @cached_property
    def _classes(self) -> Mapping[str, DeviceClass]:
        return classes_by_resource(self._objects.classes.values())

    @cached_property
    def _advertisers(self) -> Mapping[str, set[str]]:
        """Return the names of the nodes that advertise each resource that a DeviceClass backs."""
        names = defaultdict(set)
        for node in self._nodes:
            for resource, amount in node.allocatable:
                if amount.nano and resource in self._classes:
                    names[resource].add(node.name)
        return names

    @cached_property
    def _driver_nodes(self) -> set[str]:
        """Return the names of the nodes on which a DRA driver may publish accelerators."""
        names = set()
        for name, slices in slices_by_node(self._objects.slices.values()).items():
            if any(may_count_devices(IMPLICIT_PREFIX + item.driver) for item in slices):
                names.add(name)
        return names

    @cached_property
    def _by_namespace(self) -> Mapping[str, list[ResourceClaim]]:
        claims = defaultdict(list)
        for claim in self._objects.claims.values():
            claims[claim.namespace].append(claim)
        return claims

    @cached_property
    def _by_owner(self) -> Mapping[str, list[ResourceClaim]]:
        claims = defaultdict(list)
        for claim in self._objects.claims.values():
            if claim.owner is not None:
                claims[claim.owner.uid].append(claim)
        return claims


def _may_serve(node: Node, spec: PodSpec, resource: str) -> bool:
    """Return False if a node advertises too little for a pod, or has a lasting taint against it."""
    if amounts(node.allocatable)[resource] < pod_requests(spec)[resource]:
        return False
    # Admission may add the toleration of the resource, and a queue those of its flavor.
    lasting = [
        item for item in node.taints if item.key != resource and not is_condition_taint(item)
    ]
    return bool(spec.scheduling_gates) or first_untolerated(lasting, spec.tolerations) is None


def _is_stored(claim: ResourceClaim) -> bool:
    """A hand-written description of a cluster may have no UIDs."""
    return bool(claim.uid or claim.allocation or claim.owner)


def _worst_case(request: ClaimRequest) -> dict[str, int]:
    """Return the most devices of each class that a request may be given."""
    options = (request.request,) if isinstance(request, ExactRequest) else request.alternatives
    counts: dict[str, int] = {}
    for option in options:
        count = DEVICES_MAX if option.mode == ALL else option.count
        counts[option.class_name] = max(count, counts.get(option.class_name, 0))
    return counts
