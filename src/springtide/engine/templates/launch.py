"""Finds why a pod that would fit a group's next node does not get that node.

A new node has two descriptions: the template is what registers, and the provisioner decides on what
it knows before the launch. A rejection's reason is the cause, and its detail the remedy.
"""

import re
from collections.abc import Container, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from springtide.base.selectors import NodeSelectorRequirement
from springtide.base.taints import Toleration
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.suitability import (
    is_suitable,
    may_match,
    may_select,
    required_values,
)
from springtide.model.accelerators import (
    accelerator_family,
    evident_resource,
    has_accelerators,
    is_unknown_device,
)
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_group import KarpenterPool
from springtide.model.node_labels import (
    GKE_QUEUED,
    GPU_PRODUCT,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    KARPENTER_WELL_KNOWN,
)
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import amounts, format_amount

RULE: Final = "provisioner"

_WELL_KNOWN_RESOURCE: Final = re.compile(
    r"(nvidia|amd)\.com/gpu|aws\.amazon\.com/neuron(core)?|habana\.ai/gaudi|google\.com/tpu"
    r"|(vpc|eks)\.amazonaws\.com/.+"
)
_NATIVE_RESOURCES: Final = frozenset({CPU, MEMORY, EPHEMERAL_STORAGE, PODS})
_RESTRICTED_LABEL: Final = re.compile(
    r"([a-z0-9.-]+\.)?karpenter\.sh/.+|karpenter\.[a-z0-9.]+/[a-z0-9]+nodeclass"
)
DISCOVERED_PREFIXES: Final = ("nvidia.com/", "amd.com/", "feature.node.kubernetes.io/")
_QUEUED: Final = Toleration(key=GKE_QUEUED, operator="Exists")
_NEGATIONS: Final = frozenset({"NotIn", "DoesNotExist"})


def launch_rejection(
    template: NodeTemplate, spec: PodSpec, hami_resources: Container[str] = ()
) -> Rejection | None:
    """Return why no node that could run the pod is launched for it, or None."""
    group, pool = template.group, template.group.node_pool
    rejection = None
    if needs_request(template) and not spec.has_request:
        rejection = _rejection(
            "the node pool has queued provisioning, and grows only for a ProvisioningRequest",
            "submit the job with one, as Kueue's admission check does",
        )
    elif spec.is_own and _is_too_costly(template):
        rejection = _rejection(
            "Springtide adds no node with accelerators for its own pods",
            "make room on a node without accelerators",
        )
    elif pool and is_left_to_karpenter(pool, spec, hami_resources):
        rejection = karpenter_rejection(template, spec, hami_resources)
    if rejection or not group.missing_device_plugin:
        return rejection
    resource = next(filter(accelerator_family, pod_requests(spec)), "")
    reason = f"a new node would advertise no {resource}, as {group.missing_device_plugin}"
    return _rejection(reason, "run the device plugin on the group's nodes") if resource else None


def _is_too_costly(template: NodeTemplate) -> bool:
    """A discovered group is another autoscaler's, which treats our pods like any others."""
    node = template.node
    has_devices = template.inventories or has_accelerators(node) or evident_resource(node)
    return bool(has_devices) and not (template.group.is_discovered or template.group.node_pool)


def karpenter_rejection(
    template: NodeTemplate, spec: PodSpec, hami_resources: Container[str] = ()
) -> Rejection | None:
    """Return why Karpenter itself launches no such node. `hami_resources` change only the remedy."""
    pool = template.group.node_pool
    assert pool is not None
    return (
        pool_rejection(pool, spec, template.node.labels)
        or _unexpected_resource(pool, template, spec, hami_resources)
        or _too_few_values(pool, template, spec)
    )


def is_left_to_karpenter(
    pool: KarpenterPool, spec: PodSpec, hami_resources: Container[str] = ()
) -> bool:
    """Return whether Karpenter's refusal of a pod would be final."""
    return not (
        pool.is_bypassed or (pool.has_companion and needs_accelerator(spec, hami_resources))
    )


def needs_accelerator(spec: PodSpec, hami_resources: Container[str]) -> bool:
    return bool(spec.device_claims or accelerator_names(spec, hami_resources))


def accelerator_names(spec: PodSpec, hami_resources: Container[str] = ()) -> list[str]:
    """Return the resources by which a pod requests accelerators, or parts of them."""
    return [
        name
        for name, amount in pod_requests(spec).items()
        if amount
        and (accelerator_family(name) or is_unknown_device(name) or name in hami_resources)
    ]


def companion_remedy(*, is_karpenter: bool) -> str:
    """Return the remedy for an autoscaler that does not see HAMi's cards, as a clause."""
    provider = "karpenter" if is_karpenter else "placeholder"
    return (
        "run Springtide's autoscaler in companion mode "
        f'(chart value autoscaler.cloudProvider={provider}; see the guide "Autoscale HAMi")'
    )


def needs_request(template: NodeTemplate) -> bool:
    """Return whether a group grows for no ordinary pod."""
    return template.node.labels.get(GKE_QUEUED) == "true"


def may_fit_once_registered(template: NodeTemplate, spec: PodSpec) -> bool:
    """Return whether a pod lacks only what agents on the node may add to a catalog's template."""
    node = template.node
    if needs_request(template):
        # A toleration would not help, so the lack of one is not the reason.
        return is_suitable(template, replace(spec, tolerations=(*spec.tolerations, _QUEUED)))
    if template.origin or template.group.node_pool is None or not has_accelerators(node):
        return False
    return is_suitable(
        template,
        spec,
        unknown_resources=[name for name in pod_requests(spec) if not _is_known_resource(name)],
        is_unknown_label=lambda key: key.startswith(DISCOVERED_PREFIXES) and key not in node.labels,
    )


def unforeseen_exclusion(template: NodeTemplate, spec: PodSpec) -> str:
    """Return a label by which a pod may exclude a node that Karpenter takes for suitable.

    An agent adds such a label after the launch, so Karpenter takes it for absent.
    """
    pool, labels = template.group.node_pool, template.node.labels
    assert pool is not None
    defined = pool.label_keys

    def is_added(key: str) -> bool:
        return key.startswith(DISCOVERED_PREFIXES) and key not in defined

    def may_exclude(expr: NodeSelectorRequirement) -> bool:
        if expr.key in labels or template.origin:
            return expr.key in labels and (not expr.values or labels[expr.key] in expr.values)
        cards = {value for key, value in labels.items() if key.endswith("-gpu-name")}
        if expr.key == GPU_PRODUCT and expr.values and cards:
            return any(
                set(card.split("-")) <= set(v.lower().split("-"))
                for card in cards
                for v in expr.values
            )
        return has_accelerators(template.node) or not expr.key.startswith(
            ("nvidia.com/", "amd.com/")
        )

    alternatives = [
        [
            e.key
            for e in term.expressions
            if e.operator in _NEGATIONS and is_added(e.key) and may_exclude(e)
        ]
        for term in spec.required_node_terms or ()
        if may_match(term, labels, is_added)
    ]
    is_excluded = bool(alternatives) and all(alternatives)
    return (
        alternatives[0][0]
        if is_excluded and is_suitable(template, spec, is_unknown_label=is_added)
        else ""
    )


def pool_rejection(
    pool: KarpenterPool, spec: PodSpec, labels: Mapping[str, str]
) -> Rejection | None:
    """Return why Karpenter launches no node with these labels for a pod, whatever its size."""
    terms = spec.required_node_terms or ()
    if any(term.fields for term in terms):
        return _rejection(
            "Karpenter ignores pods with matchFields", "remove them from the affinity"
        )
    keys = [key for key, _ in spec.node_selector]
    keys += [expr.key for term in terms for expr in term.expressions]
    if key := next(filter(_is_restricted, keys), ""):
        reason = f"Karpenter ignores pods that select nodes by {key}"
        return _rejection(reason, "remove that label from the pod's selector and affinity")
    if spec.device_claims and not pool.accepts_device_claims:
        return _rejection(
            "Karpenter ignores pods with device claims by default",
            "run it with IGNORE_DRA_REQUESTS=false, and set acceptsDeviceClaims in the output of "
            "`springtide groups`",
        )
    if key := next(_undefined_labels(pool, spec, labels), ""):
        return _rejection(
            f"Karpenter launches no node, as NodePool {pool.name} does not define the label {key}",
            f"add {key} to the labels or requirements of NodePool {pool.name}",
        )
    return None


def _undefined_labels(
    pool: KarpenterPool, spec: PodSpec, labels: Mapping[str, str]
) -> Iterator[str]:
    """Yield the labels that a pod needs, and of which Karpenter "does not have known values"."""

    def is_undefined(key: str) -> bool:
        is_known = key in pool.label_keys or key == HOSTNAME_LABEL
        return not (is_known or KARPENTER_WELL_KNOWN.fullmatch(key))

    yield from (key for key, _ in spec.node_selector if is_undefined(key))
    rules = spec.neighbours
    for terms in (rules.hard_spread, rules.affinity, rules.anti_affinity):
        yield from (term.topology_key for term in terms if is_undefined(term.topology_key))
    alternatives = [
        [e.key for e in term.expressions if e.operator not in _NEGATIONS and is_undefined(e.key)]
        for term in spec.required_node_terms or ()
        if may_match(term, labels, is_undefined)
    ]
    if alternatives and all(alternatives):
        yield from alternatives[0]


def _unexpected_resource(
    pool: KarpenterPool, template: NodeTemplate, spec: PodSpec, hami_resources: Container[str]
) -> Rejection | None:
    """Reject a pod that needs time slices, partitions or other resources that a plugin adds."""
    expected = amounts(template.group.expected_capacity)
    for name, requested in pod_requests(spec).items():
        if name not in expected and _is_known_resource(name):
            continue
        if requested > (amount := expected.get(name, 0)):
            remedy = f"add a NodeOverlay with the capacity of {name} for NodePool {pool.name}"
            # Karpenter never initializes a node that does not advertise an overlay's resource.
            if name in hami_resources and (template.inventories or not _is_known_resource(name)):
                remedy = companion_remedy(is_karpenter=True)
            return _rejection(
                f"Karpenter launches no node, as it expects {format_amount(name, amount)} {name} "
                f"there and the pod requests {format_amount(name, requested)}",
                remedy,
            )
    return None


def _too_few_values(pool: KarpenterPool, template: NodeTemplate, spec: PodSpec) -> Rejection | None:
    for key, minimum in pool.min_values:
        if any(key in node.labels for node in pool.instance_types):
            count = _count_fitting_values(pool, template, spec, key=key, enough=minimum)
        else:
            count = len(required_values(spec, key)) or minimum
        if count < minimum:
            return _rejection(
                f"Karpenter launches no node, as the pod leaves {pluralize(count, 'value')} of {key} "
                f"and NodePool {pool.name} has minValues: {minimum}",
                f"lower minValues in NodePool {pool.name}{', or raise its limits' * pool.is_limited}",
            )
    return None


def _count_fitting_values(
    pool: KarpenterPool, template: NodeTemplate, spec: PodSpec, *, key: str, enough: int
) -> int:
    """Count the values of a label among the pool's instance types that fit a pod."""
    needs = {
        name: amount + sum(pod_requests(pod.spec).get(name, 0) for pod in template.pods)
        for name, amount in pod_requests(spec).items()
        if name in {CPU, MEMORY} or (accelerator_family(name) and _is_known_resource(name))
    }
    type_keys = {key for node in pool.instance_types for key in node.labels}
    shared = {key: value for key, value in template.node.labels.items() if key not in type_keys}
    values: set[str] = set()
    for node in pool.instance_types:
        allocatable = amounts(node.allocatable)
        if (
            key in node.labels
            and all(amount <= allocatable.get(name, 0) for name, amount in needs.items())
            and may_select(spec, {**shared, **node.labels}, lambda _: False)
        ):
            values.add(node.labels[key])
            if len(values) == enough:
                break
    return len(values)


def _is_known_resource(name: str) -> bool:
    return name in _NATIVE_RESOURCES or _WELL_KNOWN_RESOURCE.fullmatch(name) is not None


def _is_restricted(key: str) -> bool:
    is_allowed = key in {KARPENTER_POOL, KARPENTER_CAPACITY_TYPE}
    return key == HOSTNAME_LABEL or not (is_allowed or _RESTRICTED_LABEL.fullmatch(key) is None)


def _rejection(reason: str, remedy: str) -> Rejection:
    return Rejection(rule=RULE, reasons=(reason,), detail=remedy, is_unresolvable=True)
