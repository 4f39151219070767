"""Finds what the input leaves unknown about the nodes that could be added.

A pod that the plan cannot place depends on an unknown node only if no known template has the labels,
taints and size for it. Otherwise a quota, a limit or another pod is the obstacle.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Final

from springtide.base.formatting import join_truncated, pluralize
from springtide.base.resource_names import EPHEMERAL_STORAGE
from springtide.base.taints import first_untolerated
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.engine.templates.launch import (
    is_left_to_karpenter,
    launch_rejection,
    pool_rejection,
    unforeseen_exclusion,
)
from springtide.engine.templates.suitability import (
    dra_cards,
    is_suitable,
    may_select,
    required_values,
    shortages,
    unmodelled_division,
)
from springtide.model.accelerators import (
    accelerator_evidence,
    accelerator_family,
    has_accelerators,
)
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_group import is_multi_host_tpu
from springtide.model.node_labels import (
    GKE_COMPUTE_CLASS,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    POOL_LABELS,
    RESERVED,
    ZONE,
)
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.model.template_devices import is_estimated
from springtide.model.volumes import ClaimVolume
from springtide.state.checks.pool_sources import (
    DESCRIBE_GROUP,
    has_auto_provisioned_groups,
    missing_pools,
    unmodelled_provisioner,
    zone_remedy,
)
from springtide.state.reporting.text import join_words
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.cel import CelEvaluator
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.platforms import DEFAULT_COMPUTE_CLASS
from springtide.wire.k8s.unevaluated import RESOURCE_CLAIMS

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.allocator import ClaimAllocator

_ZONE_LABEL: Final = re.compile(r".*/zone(-id)?")


def pool_problems(
    decoded: DecodedInput,
    snapshot: ClusterSnapshot,
    *,
    unplaced: Sequence[Pod],
    scaled_up: Collection[str],
) -> Iterator[InputProblem]:
    """Yield the problems on which a result depends.

    `unplaced` are the pods that fit no existing or new node, and `scaled_up` the names of the
    groups whose new nodes the result relies on.
    """
    for item in snapshot.groups:
        if item.group.name in scaled_up and (
            message := _renamed_devices(item, decoded.nodes)
            or _reserved_capacity(item)
            or _divided_devices(item.template)
        ):
            yield InputProblem(source="", object="", message=message, is_blocking=True)
    if message := _excluded_launch(snapshot, scaled_up):
        yield InputProblem(source="", object="", message=message, is_blocking=True)
    unknowns = _UnknownNodes(decoded, snapshot.groups, scaled_up)
    messages: dict[tuple[PodSpec, str], str] = {}
    affected: defaultdict[str, list[str]] = defaultdict(list)
    for pod in unplaced:
        key = (pod.spec, pod.namespace)
        if key not in messages:
            messages[key] = unknowns.describe(pod)
        if messages[key]:
            affected[messages[key]].append(pod.key)
    for message, keys in affected.items():
        others = f" This also affects {pluralize(len(keys) - 1, 'more pod')}." if keys[1:] else ""
        yield InputProblem(
            source="", object=f"Pod/{min(keys)}", message=message + others, is_blocking=True
        )


def _renamed_devices(item: SizedGroup, nodes: Sequence[Node]) -> str:
    """Describe a catalog estimate whose devices the pool's real nodes offer under other names."""
    template = item.template
    if not isinstance(template, NodeTemplate) or template.source is not TemplateSource.INPUT:
        return ""
    key = next((key for key in POOL_LABELS if key in template.node.labels), "")
    pool = template.node.labels.get(key)
    if not (pool and item.group.instance_type):
        return ""
    siblings = (node for node in nodes if node.labels.get(key) == pool)
    offered = {name for node in siblings for name, amount in node.allocatable if amount.nano}
    for name, _ in template.node.allocatable:
        family = accelerator_family(name)
        others = sorted(other for other in offered if accelerator_family(other) == family)
        if family and others and name not in others:
            return (
                f"A new node of group {item.group.name} is assumed to offer {name}, but the "
                f"existing nodes of {pool} offer {join_words(others)} instead. Request that, or "
                "set template.capacity in the output of `springtide groups`."
            )
    return ""


def _divided_devices(template: NodeTemplate | Rejection) -> str:
    if isinstance(template, Rejection) or not (setting := unmodelled_division(template)):
        return ""
    return (
        f"Group {template.group.name} has {setting}, so how many devices a new node "
        "offers is unknown. Start one node, or set template.capacity in the output of "
        "`springtide groups`."
    )


def _excluded_launch(snapshot: ClusterSnapshot, scaled_up: Collection[str]) -> str:
    """Describe a node that Karpenter may prefer to the planned one, and that the pod then refuses."""
    templates = [
        item.template
        for item in snapshot.groups
        if item.group.node_pool
        and not item.group.node_pool.has_companion
        and isinstance(item.template, NodeTemplate)
    ]
    planned = [template for template in templates if template.group.name in scaled_up]
    for spec in dict.fromkeys(pod.spec for pod in snapshot.pending) if planned else ():
        if spec.required_node_terms and any(is_suitable(template, spec) for template in planned):
            for template in templates:
                if key := unforeseen_exclusion(template, spec):
                    return (
                        f"Karpenter does not know {key}, so it may launch a node of "
                        f"{template.group.name}, which a pod excludes by that label. Exclude the "
                        "instance type or family instead."
                    )
    return ""


def _reserved_capacity(item: SizedGroup) -> str:
    """Describe a discovered group in a reservation, whose size no Kubernetes object shows."""
    labels = item.template.node.labels if isinstance(item.template, NodeTemplate) else {}
    if not item.group.is_discovered or labels.get(KARPENTER_CAPACITY_TYPE) != RESERVED:
        return ""
    return (
        f"How many reserved instances are left for group {item.group.name} is unknown. Set its "
        "maxSize in the output of `springtide groups`, and pass that file with --groups."
    )


def _dra_gap(decoded: DecodedInput, groups: Sequence[SizedGroup], spec: PodSpec) -> str:
    """Name the empty groups whose devices might satisfy a pod's claims, or return ''."""
    # A template without any device may hide some if it was derived, or no group shows any.
    may_hide = bool(decoded.pool_objects) or not (
        decoded.device_objects.slices
        or any(template.node.device_slices for template in _scalable_templates(groups, spec))
    )
    names = [
        template.group.name
        for template in _scalable_templates(groups, spec)
        if template.source is TemplateSource.INPUT
        and not template.node.device_slices
        # The catalog lists hardware, but a written template lists what a device plugin offers.
        and (
            has_accelerators(template.node)
            if template.group.instance_type
            else may_hide and not has_accelerators(template.node)
        )
        and is_suitable(template, spec)
    ]
    if not names:
        return ""
    return (
        f"its device claims were not evaluated for group {join_truncated(names, limit=3)}, because a group without "
        "nodes has no ResourceSlices. Set template.draDriver in the output of `springtide groups`, "
        "or start one node and add the output of `kubectl get nodes,resourceslices -o json`."
    )


class UnknownDevices:
    """Finds the groups without nodes whose DRA devices would decide on a pod."""

    def __init__(self, decoded: DecodedInput, groups: Sequence[SizedGroup]) -> None:
        self._decoded = decoded
        self._groups = groups

    def describe(self, pod: Pod) -> str:
        """Return what is not known and how to supply it, or ''."""
        spec = pod.spec
        if message := self._unknown_properties(pod):
            return message
        has_claims = bool(spec.device_claims) or RESOURCE_CLAIMS in spec.fields
        return _dra_gap(self._decoded, self._groups, spec) if has_claims else ""

    def _unknown_properties(self, pod: Pod) -> str:
        """Describe what the pod's claims read that a template's DRA devices cannot show."""
        spec = pod.spec
        for template in _scalable_templates(self._groups, spec):
            if (
                is_estimated(template.node.device_slices)
                and is_suitable(template, pod.spec)
                and (names := self._allocator.unknown_properties(pod, template.node))
            ):
                return (
                    f"its device claims depend on {join_words(names)}, which the template of group "
                    f"{template.group.name} does not describe. Start one node of the group, or set "
                    "template.resourceSlices in the output of `springtide groups`."
                )
        return ""

    @cached_property
    def _allocator(self) -> ClaimAllocator:
        from springtide.engine.scheduler.dra.allocator import ClaimAllocator  # noqa: PLC0415

        return ClaimAllocator(self._decoded.device_objects, CelEvaluator())


class _UnknownNodes:
    """Finds the missing fact that could make a new node fit a pod."""

    def __init__(
        self, decoded: DecodedInput, groups: Sequence[SizedGroup], scaled_up: Collection[str]
    ) -> None:
        self._decoded = decoded
        self._groups = groups
        self._scaled_up = scaled_up
        self._devices = UnknownDevices(decoded, groups)

    def describe(self, pod: Pod) -> str:
        """Return the fact and how to supply it, or '' if the result does not depend on one."""
        spec = pod.spec
        if pod.is_daemon or not may_select(spec, {}, lambda key: key != HOSTNAME_LABEL):
            return ""
        if message := self._devices.describe(pod):
            return message
        suitable = [
            (item, item.template)
            for item in self._groups
            if isinstance(item.template, NodeTemplate)
            and (item.template.node.device_slices or not spec.device_claims)
            and is_suitable(item.template, spec)
            and not launch_rejection(item.template, spec)
        ]
        if message := self._zone_gap(spec) or self._other_zones(pod):
            return message
        if not suitable or self._is_beyond_zones(pod, [template for _, template in suitable]):
            return (
                self._template_gap(spec)
                or self._undescribed_group(pod, ())
                or self._other_pools(spec)
            )
        if all(
            not _may_scale_up(item) or item.group.name in self._scaled_up for item, _ in suitable
        ):
            exhausted = [template for _, template in suitable]
            # A provisioner respects the maximum of a pool, but creates a pool for each TPU slice.
            are_slices = all(is_multi_host_tpu(template.node) for template in exhausted)
            return self._undescribed_group(pod, exhausted) or (
                self._provisioner if are_slices else ""
            )
        # A provisioner also launches nodes in zones that have none.
        is_zonal = spec.volumes or spec.neighbours.spread
        return self._other_pools(spec) if is_zonal and self._provisioner else ""

    def _is_beyond_zones(self, pod: Pod, templates: Sequence[NodeTemplate]) -> bool:
        """Return whether a volume of the pod is in a zone that none of the templates has."""
        return any(
            may_select(need, {}, _is_zone)
            and not any(may_select(need, item.node.labels, lambda _: False) for item in templates)
            for need in self._volume_needs(pod)
        )

    def _volume_needs(self, pod: Pod) -> list[PodSpec]:
        """Return the node affinity of each bound volume, as that of a pod."""
        storage = self._decoded.storage
        claims = (
            storage.claims.get(f"{pod.namespace}/{volume.claim}")
            for volume in pod.spec.volumes
            if isinstance(volume, ClaimVolume)
        )
        volumes = filter(None, (storage.volumes.get(claim.volume) for claim in claims if claim))
        return [PodSpec(required_node_terms=volume.node_terms) for volume in volumes]

    def _other_pools(self, spec: PodSpec) -> str:
        if self._is_pinned(spec) or has_auto_provisioned_groups(self._decoded, spec):
            return ""
        return self._provisioner or self._missing_pools

    def _is_pinned(self, spec: PodSpec) -> bool:
        """Return whether a pod accepts only known pools by name, so that no other one can help."""
        named = ({(key, value) for value in required_values(spec, key)} for key in POOL_LABELS)
        return any(pools and pools <= self._known_pools for pools in named)

    @cached_property
    def _known_pools(self) -> set[tuple[str, str]]:
        """Return the labels that name a pool of which the input shows all kinds of nodes."""
        # Only its NodePool tells which instance types Karpenter may launch besides the running ones.
        keys = [key for key in POOL_LABELS if not key.startswith("karpenter.sh/")]
        nodes = (*self._decoded.nodes, *(item.group.template for item in self._groups))
        known = {(k, node.labels[k]) for node in nodes if node for k in keys if k in node.labels}
        return known | {
            (KARPENTER_POOL, str(value["metadata"].get("name")))
            for kind, value, _ in self._decoded.pool_objects
            if kind == "NodePool" and isinstance(value.get("metadata"), dict)
        }

    @cached_property
    def _provisioner(self) -> str:
        return unmodelled_provisioner(self._decoded)

    @cached_property
    def _missing_pools(self) -> str:
        return missing_pools(self._decoded)

    def _zone_gap(self, spec: PodSpec) -> str:
        """Describe a discovered group whose definition names no zone, if the pod may need one."""
        rules = spec.neighbours
        keys = [term.topology_key for term in (*rules.affinity, *rules.anti_affinity)]
        keys += [term.topology_key for term in rules.spread if term.is_hard]
        needs_zone = (spec.volumes and self._decoded.storage.claims) or any(map(_is_zone, keys))
        for template in _scalable_templates(self._groups, spec):
            group = template.group
            if (
                group.is_discovered
                and group.instance_type
                and ZONE not in template.node.labels
                and is_suitable(template, spec, is_unknown_label=_is_zone)
                and (needs_zone or not is_suitable(template, spec))
            ):
                return (
                    f"the zone of a new node of group {group.name} is unknown. Set {ZONE} in its "
                    "template.labels in the output of `springtide groups`, and pass that file with "
                    "--groups."
                )
        return ""

    def _other_zones(self, pod: Pod) -> str:
        """Describe a NodePool whose zones are unknown, if the pod needs one that no group has."""
        spec = pod.spec
        needs = [spec, *self._volume_needs(pod)]
        is_alone = any(_is_zone(term.topology_key) for term in spec.neighbours.anti_affinity)
        candidates, reached = set(), set()
        for template in _scalable_templates(self._groups, spec):
            pool, labels = template.group.node_pool, template.node.labels
            if (
                pool
                and pool.has_unknown_zones
                and is_suitable(template, spec, is_unknown_label=_is_zone)
                and all(may_select(need, labels, _is_zone) for need in needs)
            ):
                candidates.add(pool.name)
                if not is_alone and all(
                    may_select(need, labels, lambda _: False) for need in needs
                ):
                    reached.add(pool.name)
        if name := min(candidates - reached, default=""):
            return f"NodePool {name} may also launch nodes in other zones. {zone_remedy(self._decoded)}"
        return ""

    def _template_gap(self, spec: PodSpec) -> str:
        gaps = (
            _catalog_gap(template, spec)
            if template.source is TemplateSource.INPUT
            else _device_plugin_gap(template, spec)
            for template in _scalable_templates(self._groups, spec)
        )
        return next(filter(None, gaps), "")

    def _undescribed_group(self, pod: Pod, exhausted: Sequence[NodeTemplate]) -> str:
        """Describe the groups of unknown size that accept a pod, in pools that are not exhausted."""
        names = []
        for item in filter(_may_scale_up, self._groups):
            node = item.group.template
            if node is None or isinstance(item.template, NodeTemplate):
                continue
            labels = node.labels
            is_exhausted = any(
                labels.items() <= template.node.labels.items() for template in exhausted
            )
            if (labels and is_exhausted) or not _may_accept(node, pod.spec):
                continue
            pool = item.group.node_pool
            if (
                pool
                and is_left_to_karpenter(pool, pod.spec)
                and pool_rejection(pool, pod.spec, labels)
            ):
                continue
            if GKE_COMPUTE_CLASS not in labels:
                names.append(item.group.name)
            elif self._uses_compute_class(pod, labels[GKE_COMPUTE_CLASS]):
                return (
                    f"GKE may create a node of ComputeClass {labels[GKE_COMPUTE_CLASS]} for it, and "
                    f"the size of such a node is unknown. {DESCRIBE_GROUP}"
                )
        if not names:
            return ""
        return (
            f"it was not evaluated on a new node of group {join_truncated(names, limit=3)}, whose size is unknown. "
            f"{DESCRIBE_GROUP}"
        )

    def _uses_compute_class(self, pod: Pod, name: str) -> bool:
        namespace = self._decoded.namespaces.get(pod.namespace, {})
        is_default = name == namespace.get(DEFAULT_COMPUTE_CLASS, "default")
        return is_default or not may_select(pod.spec, {}, lambda key: key != GKE_COMPUTE_CLASS)


def _catalog_gap(template: NodeTemplate, spec: PodSpec) -> str:
    """Describe what the instance catalog does not know, if nothing else excludes the pod."""
    group, node = template.group, template.node
    if not group.instance_type:
        return ""
    devices = list(filter(accelerator_family, shortages(template, spec)))
    divided = _divided_devices(template) if devices else ""
    if divided and is_suitable(template, spec, unknown_resources=devices):
        return divided
    from springtide.wire import catalog  # noqa: PLC0415 - rarely needed

    instance = catalog.instance_type(group.instance_type)
    assert instance is not None, "the group was validated"
    # HAMi's device resources are in the inventory, not in the capacity.
    shared = {name.partition("/")[0] for name, _ in node.capacity} if template.inventories else ()
    resources = [
        name
        for name in pod_requests(spec)
        if "/" in name
        and name.partition("/")[0] not in shared
        and lookup(node.capacity, name) is None
        and name not in dra_cards(node)
        and instance.may_have(name)
    ]
    disk = lookup(node.capacity, EPHEMERAL_STORAGE)
    if disk is not None and disk.value() == instance.default_disk_gib * 2**30:
        resources.append(EPHEMERAL_STORAGE)

    def is_unknown(key: str) -> bool:
        return key not in node.labels and instance.may_have_label(key)

    may_suit = is_suitable(template, spec, unknown_resources=resources, is_unknown_label=is_unknown)
    if not may_suit or is_suitable(template, spec):
        return ""
    lacking = [name for name in shortages(template, spec) if name in resources]
    subject = f"a new {instance.name} node of group {group.name}"
    if lacking == [EPHEMERAL_STORAGE]:
        remedy = (
            "Add the output of `kubectl get ec2nodeclasses -o json` to the input, or set"
            if instance.cloud == catalog.AWS and KARPENTER_POOL in node.labels
            else "Set"
        )
        return (
            f"the disk of {subject} is unknown, and {instance.default_disk_gib} GiB was assumed. "
            f"{remedy} template.capacity in the output of `springtide groups`."
        )
    if group.missing_hami_plugin and any(name.startswith(catalog.GPU) for name in lacking):
        return f"HAMi would not manage {subject}, as {group.missing_hami_plugin}."
    fact, field = (
        (f"how much {join_words(lacking)}", "capacity")
        if lacking
        else ("which of the labels that the pod selects", "labels")
    )
    return (
        f"the instance catalog does not say {fact} {subject} has. Set template.{field} in the output "
        "of `springtide groups`, and pass that file with --groups."
    )


def _device_plugin_gap(template: NodeTemplate, spec: PodSpec) -> str:
    """Describe a copied node that has the requested kind of device, but does not advertise any."""
    node = template.node
    if has_accelerators(node) or template.inventories:
        return ""
    families = (accelerator_family(name) for name in shortages(template, spec))
    family = next((name for name in families if name and accelerator_evidence(node, name)), "")
    devices = list(filter(accelerator_family, pod_requests(spec)))
    if not family or not is_suitable(template, spec, unknown_resources=devices):
        return ""
    return (
        f"the number of {family} devices on a new node of group {template.group.name} is unknown, "
        f"because node {template.origin} advertises none. Repair its device plugin, or give the group "
        "a template in the output of `springtide groups`."
    )


def _may_accept(node: Node, spec: PodSpec) -> bool:
    """Return whether a pod may run on a node of which only the taints and some labels are known."""
    return first_untolerated(node.taints, spec.tolerations) is None and may_select(
        spec, node.labels, lambda key: key not in node.labels
    )


def _is_zone(key: str) -> bool:
    return _ZONE_LABEL.fullmatch(key) is not None


def _may_scale_up(item: SizedGroup) -> bool:
    return item.blocked_by is None and item.size < item.group.max_size


def _scalable_templates(groups: Sequence[SizedGroup], spec: PodSpec) -> Iterator[NodeTemplate]:
    for item in filter(_may_scale_up, groups):
        if isinstance(item.template, NodeTemplate) and not launch_rejection(item.template, spec):
            yield item.template
