"""Suggests removing one selector, affinity term, annotation or host port."""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.devices.reducible_requests import edit_containers
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial
from springtide.engine.explain.units import join_truncated
from springtide.engine.scaleup.causes import format_requirement, format_terms
from springtide.model.pod import Container, HostPort, Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm

Relaxation = tuple[ChangeKind, str, str, Pod]
"""The kind, subject and text of a change, and the modified pod."""

_INTER_POD_RULES: Final = frozenset({"PodTopologySpread", "InterPodAffinity", ""})
"""The rules whose rejections an inter-pod constraint can cause. A malformed one has no rule."""


def suggest_relaxations(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield each single removal that makes the pod fit."""
    is_excluded = any(rejection.rule in _INTER_POD_RULES for rejection in trial.rejections(pod))
    within_pool = (
        *(_inter_pod_constraints(pod) if is_excluded else ()),
        *_annotations(pod, trial),
        *_ports(pod),
    )
    yield from _fitting(within_pool, trial)
    for change in _fitting(wider_selections(pod), trial):
        yield replace(change, leaves_pool=True)


def wider_selections(pod: Pod) -> Iterator[Relaxation]:
    """Yield the pod without each part of its node selector and node affinity."""
    yield from _selector(pod)
    yield from _node_affinity(pod)


def _fitting(relaxations: Iterable[Relaxation], trial: PodTrial) -> Iterator[SuggestedChange]:
    for kind, subject, text, changed in relaxations:
        if BOOKING_LABEL in subject:
            continue  # Kueue and the autoscaler set it, so the job's owner has nothing to drop.
        row = trial.row(changed)
        if row is not None:
            yield SuggestedChange(
                kind=kind,
                text=_with_types(text, row, trial) if kind is ChangeKind.DROP_ANNOTATION else text,
                subject=subject,
                node=trial.name(row),
                pod=changed,
            )


def _with_spec(pod: Pod, spec: PodSpec) -> Pod:
    return replace(pod, spec=spec)


def _selector(pod: Pod) -> Iterator[Relaxation]:
    selector = pod.spec.node_selector
    for key, value in selector:
        remaining = tuple(item for item in selector if item[0] != key)
        label = f"{key}={value}"
        yield (
            ChangeKind.DROP_NODE_SELECTOR,
            label,
            f"drop {label} from the node selector",
            _with_spec(pod, replace(pod.spec, node_selector=remaining)),
        )


def _node_affinity(pod: Pod) -> Iterator[Relaxation]:
    """Yield the pod without each single requirement, then without any node affinity."""
    terms = pod.spec.required_node_terms
    if terms is None:
        return
    for index, term in enumerate(terms):
        for condition, remaining in _without_each_requirement(term):
            others = (*terms[:index], remaining, *terms[index + 1 :])
            yield (
                ChangeKind.DROP_AFFINITY,
                condition,
                f"drop {condition} from the required node affinity",
                _with_spec(pod, replace(pod.spec, required_node_terms=others)),
            )
    formatted = format_terms(terms)
    yield (
        ChangeKind.DROP_AFFINITY,
        formatted or "no term",
        f"drop the required node affinity ({formatted or 'it is empty and matches no node'})",
        _with_spec(pod, replace(pod.spec, required_node_terms=None)),
    )


def _without_each_requirement(term: NodeSelectorTerm) -> Iterator[tuple[str, NodeSelectorTerm]]:
    # An empty term matches nothing, so keep the last requirement.
    if len(_requirements(term)) < 2:  # noqa: PLR2004
        return
    for dropped in term.expressions:
        remaining = tuple(other for other in term.expressions if other is not dropped)
        yield format_requirement(dropped), replace(term, expressions=remaining)
    for dropped in term.fields:
        remaining = tuple(other for other in term.fields if other is not dropped)
        yield format_requirement(dropped), replace(term, fields=remaining)


def _requirements(term: NodeSelectorTerm) -> Sequence[NodeSelectorRequirement]:
    return (*term.expressions, *term.fields)


def _inter_pod_constraints(pod: Pod) -> Iterator[Relaxation]:
    constraints = pod.spec.neighbours
    for constraint in constraints.hard_spread:
        remaining = tuple(other for other in constraints.spread if other is not constraint)
        key = constraint.topology_key
        yield (
            ChangeKind.DROP_AFFINITY,
            f"topology spread over {key}",
            f"drop the topology spread constraint over {key}, or set it to ScheduleAnyway",
            _with_spec(pod, replace(pod.spec, neighbours=replace(constraints, spread=remaining))),
        )
    for name, terms in (
        ("affinity", constraints.affinity),
        ("anti_affinity", constraints.anti_affinity),
    ):
        label = f"pod {name.replace('_', '-')}"
        for term in terms:
            remaining_terms = tuple(other for other in terms if other is not term)
            neighbours = replace(constraints, **{name: remaining_terms})
            yield (
                ChangeKind.DROP_AFFINITY,
                f"{label} over {term.topology_key}",
                f"drop the required {label} over {term.topology_key}{_format_selector(term)}",
                _with_spec(pod, replace(pod.spec, neighbours=neighbours)),
            )


def _format_selector(term: AffinityTerm) -> str:
    labels = [] if term.selector is None else [f"{k}={v}" for k, v in term.selector.match_labels]
    return f" to pods with {', '.join(labels)}" if labels else ""


def _annotations(pod: Pod, trial: PodTrial) -> Iterator[Relaxation]:
    """Yield the pod without each of the annotations that the families read."""
    families = trial.tables.families.values()
    relevant = sorted({name for family in families for name in family.relevant_annotations()})
    for name in relevant:
        if name in pod.annotations:
            remaining = {key: value for key, value in pod.annotations.items() if key != name}
            text = f"drop the annotation {name}: {pod.annotations[name]}"
            yield ChangeKind.DROP_ANNOTATION, name, text, replace(pod, annotations=remaining)


def _with_types(text: str, row: int, trial: PodTrial) -> str:
    """Append the device types that would become available."""
    inventories = (columns.inventory_at(row) for columns in trial.tables.ledger.devices.values())
    types = {device.type for inventory in inventories if inventory for device in inventory.devices}
    return f"{text}, so that it may use {join_truncated(sorted(types))}" if types else text


def _ports(pod: Pod) -> Iterator[Relaxation]:
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    for port in dict.fromkeys(port for container in containers for port in container.host_ports):
        subject = f"{port.protocol or 'TCP'} {port.port}"
        changed = edit_containers(pod, partial(_without_port, port=port))
        yield ChangeKind.DROP_HOST_PORT, subject, f"drop the host port {subject}", changed


def _without_port(container: Container, *, port: HostPort) -> Container:
    remaining = tuple(other for other in container.host_ports if other != port)
    return replace(container, host_ports=remaining)
