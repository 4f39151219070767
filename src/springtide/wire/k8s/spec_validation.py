"""Finds the errors in a decoded pod spec that change how filters treat it."""

from collections.abc import Iterable, Iterator
from typing import Final

from springtide.base.selectors import (
    LabelSelector,
    MalformedSelectorError,
    NodeSelectorTerm,
    compile_selector,
    label_selector,
    term_errors,
)
from springtide.model.pod import Container, PodSpec
from springtide.model.pod_affinity import AffinityTerm

OPERATORS: Final = ("Equal", "Exists", "Lt", "Gt")
EFFECTS: Final = ("NoSchedule", "PreferNoSchedule", "NoExecute")
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
API_REJECTS: Final = "The API server would reject this; correct it."
NO_NODE_MATCHES: Final = "It matches no node; correct it."

FieldProblem = tuple[str, str]
"""A field path and a message."""


def containers_of(spec: PodSpec) -> Iterator[tuple[str, Container]]:
    """Yield the init containers and the containers, each with its path in the spec."""
    for field, containers in (
        ("initContainers", spec.init_containers),
        ("containers", spec.containers),
    ):
        for index, container in enumerate(containers):
            yield f"{field}[{index}]", container


def rejected_fields(spec: PodSpec) -> Iterator[FieldProblem]:
    """Yield the errors for which the API server rejects a new pod."""
    for field, message in check_spec(spec):
        # Only the scheduler parses the value of Gt and Lt.
        if "must be an integer" not in message:
            reason = message.removesuffix(f". {API_REJECTS}").removesuffix(f". {NO_NODE_MATCHES}")
            yield field, f"{reason}; correct it"


def check_spec(spec: PodSpec) -> Iterator[FieldProblem]:
    for path, container in containers_of(spec):
        yield from _check_container(container, path)
    for key, value in spec.node_selector:
        yield from check_selector(label_selector({key: value}), f'nodeSelector["{key}"]')
    terms = f"affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"
    yield from check_node_terms(spec.required_node_terms or (), terms)
    yield from _check_tolerations(spec)
    yield from _check_pod_affinity(spec)


def _check_container(container: Container, path: str) -> Iterator[FieldProblem]:
    for name, amount in container.requests:
        if amount.nano < 0:
            field = f'{path}.resources.requests["{name}"]'
            yield field, f"{amount.canonical()} is negative. {API_REJECTS}"


def _check_tolerations(spec: PodSpec) -> Iterator[FieldProblem]:
    for index, toleration in enumerate(spec.tolerations):
        for field, value, allowed in (
            ("operator", toleration.operator, OPERATORS),
            ("effect", toleration.effect, EFFECTS),
        ):
            if value and value not in allowed:
                reason = f"{value!r} is not one of {', '.join(allowed)}"
                yield f"tolerations[{index}].{field}", f"{reason}. {API_REJECTS}"


def _check_pod_affinity(spec: PodSpec) -> Iterator[FieldProblem]:
    constraints = spec.neighbours
    for index, constraint in enumerate(constraints.spread):
        path = f"topologySpreadConstraints[{index}].labelSelector"
        yield from check_selector(constraint.selector, path)
    for path, terms in (
        (f"affinity.podAffinity.{REQUIRED}", constraints.affinity),
        (f"affinity.podAntiAffinity.{REQUIRED}", constraints.anti_affinity),
        (f"affinity.podAffinity.{PREFERRED}", constraints.preferred_affinity),
        (f"affinity.podAntiAffinity.{PREFERRED}", constraints.preferred_anti_affinity),
    ):
        yield from _check_pod_terms(terms, path)


def _check_pod_terms(terms: Iterable[AffinityTerm], path: str) -> Iterator[FieldProblem]:
    infix = ".podAffinityTerm" if path.endswith(PREFERRED) else ""
    for index, term in enumerate(terms):
        term_path = f"{path}[{index}]{infix}"
        yield from check_selector(term.selector, f"{term_path}.labelSelector")
        yield from check_selector(term.namespace_selector, f"{term_path}.namespaceSelector")


def check_selector(selector: LabelSelector | None, path: str) -> Iterator[FieldProblem]:
    try:
        compile_selector(selector)
    except MalformedSelectorError as error:
        yield path, f"{error.reason}. {API_REJECTS}"


def check_node_terms(terms: Iterable[NodeSelectorTerm], path: str) -> Iterator[FieldProblem]:
    for index, term in enumerate(terms):
        for error in term_errors(term, path=f"{path}[{index}]"):
            field, _, reason = error.partition(": ")
            yield field, f"{reason}. {NO_NODE_MATCHES}"
