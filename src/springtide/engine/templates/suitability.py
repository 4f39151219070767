"""Tells whether a template has the labels, taints and size for a pod, if some facts are unknown."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping

from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorTerm, term_matches
from springtide.base.taints import first_untolerated
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import (
    accelerator_family,
    dividing_label,
    has_accelerators,
)
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.resources import amounts

KeyPredicate = Callable[[str], bool]


def is_suitable(
    template: NodeTemplate,
    spec: PodSpec,
    *,
    unknown_resources: Collection[str] = (),
    is_unknown_label: KeyPredicate = lambda _: False,
) -> bool:
    """Return whether a template has the labels, taints and size for a pod, unknown facts aside."""
    node = template.node
    return (
        may_select(spec, node.labels, is_unknown_label)
        and first_untolerated(node.taints, spec.tolerations) is None
        and all(name in unknown_resources for name in shortages(template, spec))
    )


def dra_cards(node: Node) -> Mapping[str, int]:
    """Count a template's DRA cards by the resource that a DeviceClass may back with them."""
    return Counter(card.resource for card in idle_cards(node.device_slices))


def shortages(template: NodeTemplate, spec: PodSpec) -> Iterator[str]:
    """Yield the resources of which the template, with its own pods, has too little."""
    allocatable = {**dra_cards(template.node), **amounts(template.node.allocatable)}
    for name, requested in pod_requests(spec).items():
        used = sum(pod_requests(daemon.spec).get(name, 0) for daemon in template.pods)
        if requested and requested > allocatable.get(name, 0) - used:
            yield name


def may_select(spec: PodSpec, labels: Mapping[str, str], is_unknown: KeyPredicate) -> bool:
    """Return whether a pod may select a new node, if its unknown labels are as the pod needs them."""
    if any(labels.get(key) != value and not is_unknown(key) for key, value in spec.node_selector):
        return False
    terms = spec.required_node_terms
    return terms is None or any(may_match(term, labels, is_unknown) for term in terms)


def required_values(spec: PodSpec, key: str) -> set[str]:
    """Return the values of a label of which a pod needs one; none if it does not list them."""
    if selected := {value for name, value in spec.node_selector if name == key}:
        return selected
    listed = [
        next((e.values for e in term.expressions if e.key == key and e.operator == "In"), ())
        for term in spec.required_node_terms or ()
    ]
    return {value for values in listed for value in values} if all(listed) else set()


def may_match(term: NodeSelectorTerm, labels: Mapping[str, str], is_unknown: KeyPredicate) -> bool:
    """Return whether a term matches a new node, apart from its unknown labels."""
    known = tuple(expr for expr in term.expressions if not is_unknown(expr.key))
    if not (known or term.fields):
        return bool(term.expressions)
    return term_matches(replace(term, expressions=known), labels, name="")


def has_catalog_devices(template: NodeTemplate) -> bool:
    """Return whether neither a node nor the user has said which devices a new node has."""
    group = template.group
    if template.origin or group.profile or not group.instance_type:
        return False
    return not (group.stated and any(accelerator_family(name) for name, _ in group.stated.capacity))


def unmodelled_division(template: NodeTemplate) -> str:
    """Name the setting by which the GPUs of a new node differ from the catalog's, or ''."""
    group = template.group
    if not (has_catalog_devices(template) and has_accelerators(template.node)):
        return ""
    if label := dividing_label(template.node.labels):
        return f"the label {label}"
    is_divided = group.node_pool and group.node_pool.divides_gpus
    return "a GPU setting in its node class" if is_divided else ""
