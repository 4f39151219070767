"""Variants of a pool that have no node yet, built from its definition and the instance catalog.

A NodePool can allow thousands of combinations of instance type, zone and capacity type. Only those
that differ in size, or in a label that a pending pod depends on, become node groups.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from itertools import count, islice, product
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups import node_setup
from springtide.apps.groups.assumptions import ON_DEMAND, TOLERATED, Assumptions
from springtide.apps.groups.karpenter import is_offered, overlay_capacity
from springtide.apps.groups.membership import DiscoveredPool
from springtide.apps.groups.variants import Variant, selected_labels
from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.base.selectors import Operator, Requirement
from springtide.base.taints import Taint, first_untolerated
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS, sanitize_node
from springtide.model.accelerators import accelerator_family
from springtide.model.node import Node
from springtide.model.node_group import TPU, tpu_slice_hosts
from springtide.model.node_labels import (
    ARCH,
    EKS_COMPUTE_TYPE,
    GKE_COMPUTE_CLASS,
    GKE_POOL,
    GKE_PROVISIONING,
    GKE_TPU_TOPOLOGY,
    HAMI_LABELS,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    OS,
    REGION,
    RESERVED,
    ZONE,
)
from springtide.wire import catalog
from springtide.wire.catalog.prices import list_price
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry, template_entry
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.platforms import AUTO_CREATED_POOL_PREFIX
from springtide.wire.pools.spec import PoolSpec

_COMBINATIONS_MAX: Final = 12
_SLICES_MAX: Final = 64
_AKS_MEMORY_MIB_MIN: Final = 3584
_FAMILY_ATTRIBUTES: Final = frozenset({"family", "series"})
_RULE_LABELS: Final = ("cloud.google.com/gke-accelerator", GKE_TPU_TOPOLOGY, GKE_PROVISIONING)
"""What distinguishes the nodes of a ComputeClass's rules, besides their type."""
_GENERAL_PURPOSE_MIB_PER_CPU: Final = 4096


class Offerings:
    """Builds the variants without nodes for the pools of one input."""

    def __init__(self, decoded: DecodedInput, assumptions: Assumptions) -> None:
        self._assumptions = assumptions
        self._nodes = decoded.nodes
        self._pending = Counter(
            pod.spec for pod in (*decoded.pods, *decoded.manifests) if not pod.node_name
        )
        self._selected = selected_labels(decoded)
        self._requested = {name for spec in self._pending for name in resource_names(spec)}
        self._has_device_claims = any(spec.device_claims for spec in self._pending)
        self._locations = {
            key: sorted({node.labels[key] for node in decoded.nodes if key in node.labels})
            for key in (ZONE, REGION)
        }
        self._cluster_labels = node_setup.cluster_labels(decoded.nodes)
        self._stored = {pod.spec for pod in decoded.pods if not pod.node_name}

    def variants(self, pool: DiscoveredPool, running: Sequence[Variant]) -> Iterator[Variant]:
        """Yield the variants that the pool can launch in addition to the running ones."""
        spec = pool.spec
        if not spec.rules:
            yield from self._variants(spec, pool.nodes, [variant.nodes[0] for variant in running])
            return
        # The nodes that GKE has created for a class are in pools of their own, which can grow.
        created = [
            node
            for node in self._nodes
            if node.labels.get(GKE_COMPUTE_CLASS) == spec.name
            and node.labels.get(GKE_POOL, "").startswith(AUTO_CREATED_POOL_PREFIX)
        ]
        numbers = count(1)
        for rule in spec.rules:
            for variant in self._variants(rule, (), created):
                ranked = replace(variant, priority=rule.priority)
                yield from self._slices(spec, ranked, numbers) if ranked.slice_hosts else [ranked]

    def described(self, spec: PoolSpec, variant: Variant, *, has_hami: bool) -> Variant:
        """Return a running variant with what describes its next node once it has none."""
        node = variant.nodes[0]
        instance = catalog.instance_type(variant.labels.get(INSTANCE_TYPE, ""))
        if instance is None or not (has_hami or _has_catalog_devices(node, instance)):
            return variant
        if spec.cloud:
            template = self._new_node(spec, instance, spec.template, variant.labels)
        else:
            template = _seen_template(spec, variant)
        return replace(variant, instance_type=instance.name, template=template)

    def _variants(
        self, spec: PoolSpec, members: Sequence[Node], samples: Sequence[Node]
    ) -> Iterator[Variant]:
        template = spec.template
        if not spec.cloud:
            if {CPU, MEMORY} <= template.capacity.keys():
                yield Variant(labels={}, template=template)
            return
        # On AWS, the number of pods depends on the type.
        shared = (catalog.STORAGE,) if spec.cloud == catalog.AWS else (catalog.STORAGE, PODS)
        amounts = members[0].allocatable if members else ()
        seen = {name: str(amount) for name, amount in amounts if name in shared}
        template = replace(template, capacity={**seen, **template.capacity})
        for instance, chosen in product(self._instance_types(spec), self._combinations(spec)):
            labels = {INSTANCE_TYPE: instance.name}
            if not is_offered(spec, labels | chosen):
                continue
            labels |= {key: chosen[key] for key in chosen if self._is_split_by(spec, key)}
            labels |= {key: template.labels[key] for key in _RULE_LABELS if key in template.labels}
            new_node = self._new_node(spec, instance, template, chosen)
            hosts = tpu_slice_hosts(labels.get(GKE_TPU_TOPOLOGY, ""), instance.tpus)
            needs_new_pool = hosts > 1 and spec.chooses_type
            if needs_new_pool or not any(_is_like(n, spec, labels, new_node) for n in samples):
                yield Variant(
                    labels=labels,
                    instance_type=instance.name,
                    template=new_node,
                    slice_hosts=hosts if hosts > 1 else 0,
                )

    def _slices(self, spec: PoolSpec, variant: Variant, numbers: Iterator[int]) -> list[Variant]:
        """Return as many slices, each a new node pool, as the pending pods could fill."""
        template = variant.template or TemplateEntry()
        pods = sum(number for pod, number in self._pending.items() if TPU in resource_names(pod))
        needed = max(1, math.ceil(pods / variant.slice_hosts))
        if needed > _SLICES_MAX:
            self._assumptions.add(f"Only {_SLICES_MAX} new TPU slices are evaluated", spec.name)
        pools = ({GKE_POOL: f"slice-{n}"} for n in islice(numbers, min(needed, _SLICES_MAX)))
        return [
            replace(
                variant,
                labels={**variant.labels, **pool},
                template=replace(template, labels=template.labels | pool),
            )
            for pool in pools
        ]

    def _new_node(
        self,
        spec: PoolSpec,
        instance: catalog.InstanceType,
        template: TemplateEntry,
        chosen: Mapping[str, str],
    ) -> TemplateEntry:
        """Return what a new node has besides the defaults of its instance type."""
        labels = {**self._cluster_labels, **chosen, **template.labels}
        capacity = dict(template.capacity)
        if spec.overlays:
            capacity |= overlay_capacity(spec, instance.labels(labels))
        if spec.uses_instance_store and instance.instance_store_gb:
            disk_gib = instance.instance_store_gb * 10**9 // 2**30
            capacity[catalog.STORAGE] = catalog.allocatable_storage(disk_gib)
        if catalog.EFA in self._requested and instance.efas:
            capacity.setdefault(catalog.EFA, instance.efas if spec.attaches_efa else 0)
        taints = node_setup.automatic_taints(spec, instance, template)
        template = replace(
            template,
            labels=node_setup.priority_labels(spec.cloud, labels) | labels,
            taints=(*template.taints, *(taint for taint in taints if self._is_used(spec, taint))),
            capacity=capacity,
        )
        return node_setup.with_reservations(spec, instance, template)

    def _is_used(self, spec: PoolSpec, entry: TaintEntry) -> bool:
        """Return False for an automatic taint if stored pods lack its equally automatic toleration.

        GKE adds the two together, so such pods were written by hand or trimmed.
        """
        taints = [Taint(key=entry.key, value=entry.value, effect=entry.effect)]
        if spec.label and spec.label[0] == KARPENTER_POOL:
            return True
        for pod in self._stored:
            is_meant = (
                entry.key in resource_names(pod) or (entry.key, entry.value) in pod.node_selector
            )
            if is_meant and first_untolerated(taints, pod.tolerations) is not None:
                self._assumptions.add(TOLERATED.format(entry.key), spec.name)
                return False
        return True

    def has_unknown_types(self, spec: PoolSpec, running: Sequence[Variant]) -> bool:
        """Return whether a pool may choose a type that neither a node nor the catalog describes."""
        if spec.rules:
            return not all(rule.cloud for rule in spec.rules)
        seen = {variant.labels.get(INSTANCE_TYPE, "") for variant in running}
        if listed := spec.listed(INSTANCE_TYPE):
            return any(
                name not in seen and not (spec.cloud and catalog.instance_type(name))
                for name in listed
            )
        if not spec.cloud:
            return True
        for term in spec.requirements:
            if catalog.type_attribute(term.key) in _FAMILY_ATTRIBUTES and spec.listed(term.key):
                types = catalog.instance_types(spec.cloud).values()
                known = {instance.labels(spec.template.labels).get(term.key) for instance in types}
                known |= {name.partition(".")[0] for name in seen}
                return not known.issuperset(spec.listed(term.key))
        return any(accelerator_family(name) == "Intel" for name in self._requested)

    def counted_types(self, spec: PoolSpec) -> list[str]:
        """Return the types among which Karpenter counts a pool's `minValues`."""
        types = self.allowed_types(spec) if spec.min_values and spec.cloud else ()
        return [instance.name for instance in types]

    def allowed_types(self, spec: PoolSpec) -> list[catalog.InstanceType]:
        """Return all types of the catalog that a pool may launch."""
        listed = spec.listed(INSTANCE_TYPE)
        unknown = (name for name in listed if catalog.instance_type(name) is None)
        self._assumptions.add("Instance types that are not in the catalog", *unknown)
        names = listed or spec.candidate_types or catalog.instance_types(spec.cloud)
        allowed = [
            instance
            for instance in filter(None, map(catalog.instance_type, dict.fromkeys(names)))
            if (listed or _may_be_chosen(instance, spec)) and _is_supported(instance, spec)
        ]
        requirements = list(self._type_requirements(spec, allowed[0])) if allowed else []
        labeled = ((instance, instance.labels(spec.template.labels)) for instance in allowed)
        return [
            instance
            for instance, labels in labeled
            if all(requirement.matches(labels) for requirement in requirements)
        ]

    def _instance_types(self, spec: PoolSpec) -> list[catalog.InstanceType]:
        """Return the allowed types, or a sample of them if the pool does not list them."""
        reserved = {name for name, _ in spec.reservations or ()}
        classes: defaultdict[Hashable, list[catalog.InstanceType]] = defaultdict(list)
        for instance in sorted(self.allowed_types(spec), key=_preference):
            labels = instance.labels(spec.template.labels) if self._selected else {}
            selected = [
                (key, labels[key])
                for key, values in self._selected.items()
                if labels.get(key) in values
            ]
            devices = (
                instance.gpus,
                instance.gpu_vendor,
                instance.gpu_memory_mib,
                instance.is_neuron,
                instance.neurons,
                instance.neuron_cores,
            )
            efas = instance.efas if catalog.EFA in self._requested else 0
            reservation = instance.name if instance.name in reserved else ""
            classes[instance.arch, devices, efas, reservation, *selected].append(instance)
        if spec.listed(INSTANCE_TYPE):
            return [instance for similar in classes.values() for instance in similar]
        types = [instance for similar in classes.values() for instance in _representatives(similar)]
        return [instance for instance in types if self._is_wanted(instance)] or types

    def _is_wanted(self, instance: catalog.InstanceType) -> bool:
        """Return False for Neuron and AMD types if no pending pod can use their devices."""
        if instance.is_neuron:
            return any(name.startswith(catalog.NEURON) for name in self._requested)
        if instance.gpu_resource == catalog.AMD_GPU:
            return self._has_device_claims or catalog.AMD_GPU in self._requested
        return True

    def _type_requirements(
        self, spec: PoolSpec, sample: catalog.InstanceType
    ) -> Iterator[Requirement]:
        for term in filter(_depends_on_type, spec.requirements):
            attribute = catalog.type_attribute(term.key)
            if attribute and attribute not in sample.attributes():
                statement = f"The requirement on {term.key} is assumed to be met"
                self._assumptions.add(statement, spec.name)
            else:
                yield term

    def _is_split_by(self, spec: PoolSpec, key: str) -> bool:
        return key in self._selected or (key == ZONE and (spec.is_zonal or bool(spec.reservations)))

    def zones(self, spec: PoolSpec) -> list[str]:
        """Return the zones that a pool's definition names."""
        if not spec.zone_numbers:
            return list(spec.listed(ZONE))
        regions = self._locations[REGION][:1]
        return [f"{region}-{n}" for region in regions for n in sorted(spec.zone_numbers)]

    def _combinations(self, spec: PoolSpec) -> list[dict[str, str]]:
        """Return the combinations of the labels that do not depend on the instance type."""
        choices = {key: values for key, values in self._locations.items() if values}
        if spec.zone_numbers:
            choices[ZONE] = self.zones(spec)
        if spec.has_unknown_zones or not choices.get(ZONE):
            choices.pop(ZONE, None)
        if KARPENTER_POOL in spec.template.labels:
            capacity_types = ["on-demand", "spot", *([RESERVED] if spec.reservations else [])]
            choices |= {KARPENTER_CAPACITY_TYPE: capacity_types, OS: ["linux"]}
        requirements = [term for term in spec.requirements if not _depends_on_type(term)]
        for term in requirements:
            if term.operator is Operator.IN:
                # A reservation may be used up, so it is the last choice.
                choices[term.key] = sorted(set(term.values), key=lambda v: (v == RESERVED, v))
            elif term.operator in {Operator.EXISTS, Operator.NOT_IN} and term.key in self._selected:
                # Karpenter makes up a value if the pod names none.
                choices.setdefault(term.key, [*sorted(self._selected[term.key]), "any"])
        axes = []
        for key in sorted(choices.keys() - spec.template.labels.keys()):
            allowed = [(key, value) for value in choices[key] if spec.allows(key, value)]
            axes.append(allowed if self._is_split_by(spec, key) else allowed[:1])
            if spec.listed(key) and (KARPENTER_CAPACITY_TYPE, "spot") in allowed[len(axes[-1]) :]:
                self._assumptions.add(ON_DEMAND, spec.name)
        combinations = [dict(pairs) for pairs in islice(product(*axes), _COMBINATIONS_MAX + 1)]
        if len(combinations) > _COMBINATIONS_MAX:
            statement = f"Only {_COMBINATIONS_MAX} combinations of zones and labels are evaluated"
            self._assumptions.add(statement, spec.name)
        return combinations[:_COMBINATIONS_MAX]


def _has_catalog_devices(node: Node, instance: catalog.InstanceType) -> bool:
    """Return False for a node with partitions or time slices, which its type does not tell of."""
    listed = {name: int(n) for name, n in instance.capacity().items() if accelerator_family(name)}
    return listed == {
        name: amount.value()
        for name, amount in node.capacity
        if amount.nano and accelerator_family(name)
    }


def _seen_template(spec: PoolSpec, variant: Variant) -> TemplateEntry:
    """Add the taints and HAMi's labels that all nodes have to what the pool defines."""
    nodes = variant.nodes
    labels = {
        key: value for key, value in HAMI_LABELS if all(n.labels.get(key) == value for n in nodes)
    }
    sample = sanitize_node(nodes[0], "", ignored_taints=(*TRANSIENT_TAINTS, *spec.startup_taints))
    shared = tuple(taint for taint in sample.taints if all(taint in n.taints for n in nodes))
    return TemplateEntry(
        labels={**labels, **variant.labels, **spec.template.labels},
        taints=template_entry(Node(name="", taints=shared)).taints,
    )


def _may_be_chosen(instance: catalog.InstanceType, spec: PoolSpec) -> bool:
    """Return whether a provisioner launches a type that the pool does not name."""
    if instance.cloud == catalog.AZURE:
        # AKS needs 2 CPUs and 3.5 GiB. Karpenter omits confidential and constrained-CPU sizes.
        is_special = instance.family.startswith(("DC", "EC")) or "-" in instance.name
        return instance.cpus > 1 and instance.memory_mib >= _AKS_MEMORY_MIB_MIN and not is_special
    if instance.cloud == catalog.GCP:
        wants_tpus = GKE_TPU_TOPOLOGY in spec.template.labels
        return "-metal" not in instance.name and (wants_tpus or not instance.tpus)
    return True


def _is_supported(instance: catalog.InstanceType, spec: PoolSpec) -> bool:
    """Return False for the small types that EKS Auto Mode does not launch even by name."""
    if spec.template.labels.get(EKS_COMPUTE_TYPE) != "auto":
        return True
    return instance.cpus > 1 and not instance.name.endswith((".nano", ".micro", ".small"))


def _is_like(
    node: Node, spec: PoolSpec, labels: Mapping[str, str], template: TemplateEntry
) -> bool:
    """Return whether the group of a running node already stands for a variant."""
    if not spec.chooses_type:
        return node.labels.get(ZONE) in {None, labels.get(ZONE)}
    capacity = {name: amount.value() for name, amount in node.capacity}
    return labels.items() <= node.labels.items() and all(
        capacity.get(name, 0) >= amount
        for name, amount in template.capacity.items()
        if "/" in name and isinstance(amount, int)
    )


def _depends_on_type(term: Requirement) -> bool:
    return term.key in {INSTANCE_TYPE, ARCH, _RULE_LABELS[0]} or bool(
        catalog.type_attribute(term.key)
    )


def _representatives(types: Sequence[catalog.InstanceType]) -> list[catalog.InstanceType]:
    """Return the first type for each doubling of CPUs, and those with the most CPUs and memory."""
    by_size: dict[tuple[int, bool], catalog.InstanceType] = {}
    for instance in [instance for instance in types if list_price(instance.name)] or types:
        has_high_memory = instance.memory_mib >= 2 * _GENERAL_PURPOSE_MIB_PER_CPU * instance.cpus
        by_size.setdefault((instance.cpus.bit_length(), has_high_memory), instance)
    largest = (max(types, key=lambda t: t.cpus), max(types, key=lambda t: t.memory_mib))
    return list(dict.fromkeys([*by_size.values(), *largest]))


def _preference(instance: catalog.InstanceType) -> tuple[object, ...]:
    """Order by GPU size, then general-purpose types first, then by price, as Karpenter chooses."""
    return (
        instance.gpu_memory_mib,
        instance.arch,
        abs(instance.memory_mib / instance.cpus - _GENERAL_PURPOSE_MIB_PER_CPU),
        list_price(instance.name) or math.inf,
        instance.cpus,
    )
