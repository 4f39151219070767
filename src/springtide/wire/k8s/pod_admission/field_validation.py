"""The API server's validation of a pod's other scheduling fields, and of commonly mistaken ones.

Fields are read from the pod's JSON, where a value of the wrong type raises MalformedObjectError.
"""

import re
from collections.abc import Hashable, Iterable, Iterator
from typing import Final

from springtide.base.labels import (
    NAME_BYTES_MAX,
    is_subdomain,
    label_key_errors,
    label_value_errors,
)
from springtide.base.taints import NO_EXECUTE
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.spec_validation import PREFERRED, REQUIRED, FieldProblem

_PORTS: Final = range(1, 65536)
_WEIGHTS: Final = range(1, 101)
_PORT_NAME: Final = re.compile(r"(?=.{1,15}\Z)(?=.*[a-z])[a-z0-9]+(-[a-z0-9]+)*")
_DNS_LABEL: Final = "use at most 63 lower-case letters, digits and dashes"


def is_dns_label(name: str) -> bool:
    return len(name) <= NAME_BYTES_MAX and "." not in name and is_subdomain(name)


def label_errors(labels: Iterable[tuple[str, str]], path: str) -> Iterator[FieldProblem]:
    for key, value in labels:
        if label_key_errors(key) or label_value_errors(value):
            message = "this is not a valid label; use at most 63 letters, digits, '-', '_' and '.'"
            yield f'{path}["{key}"]', message


def scheduling_errors(spec: Field) -> Iterator[FieldProblem]:
    """Yield the errors that no operator would correct in a template."""
    yield from _toleration_errors(spec)
    yield from _affinity_errors(spec["affinity"])
    yield from _spread_errors(spec.select("topologySpreadConstraints.*"))
    yield from _port_errors(spec)
    yield from _duplicate_errors(spec.select("schedulingGates.*.name"))
    if spec["nodeName"].text() and spec["schedulingGates"].entries():
        yield spec["nodeName"].path, "a pod with scheduling gates cannot name a node; remove one"


def completeness_errors(spec: Field, claim_templates: Iterable[str]) -> Iterator[FieldProblem]:
    """Yield the errors in names and references, which an operator may still supply."""
    containers = _containers(spec)
    if not spec["containers"].entries():
        yield spec["containers"].path, "there is no container; add one"
    volumes, claims = spec.select("volumes.*"), spec.select("resourceClaims.*")
    for entries in (containers, volumes, claims):
        names = [entry["name"] for entry in entries]
        for name in names:
            if not is_dns_label(name.text()):
                yield name.path, f"{name.text()!r} is not a valid name; {_DNS_LABEL}"
        yield from _duplicate_errors(names)
    yield from _reference_errors(spec, claim_templates)
    for container in containers:
        for path in ("command.*", "args.*", "env.*.value"):
            for field in container.select(path):
                if not isinstance(field.value, str):
                    yield field.path, "this must be a string; put it in quotes"
    yield from _one_of(spec["restartPolicy"], ("Always", "OnFailure", "Never"))


def _reference_errors(spec: Field, claim_templates: Iterable[str]) -> Iterator[FieldProblem]:
    containers = _containers(spec)
    volumes, claims = spec.select("volumes.*"), spec.select("resourceClaims.*")
    for claim in claims:
        if bool(claim["resourceClaimName"].value) == bool(claim["resourceClaimTemplateName"].value):
            yield claim.path, "set exactly one of resourceClaimName and resourceClaimTemplateName"
    if spec["resources.claims"].value is not None:
        yield spec["resources.claims"].path, "a pod cannot set this; move it to a container"
    for path, target, declared in (
        ("volumeMounts.*", "volumes", {*claim_templates, *(v["name"].text() for v in volumes)}),
        ("resources.claims.*", "resourceClaims", {claim["name"].text() for claim in claims}),
    ):
        for name in (entry["name"] for container in containers for entry in container.select(path)):
            if name.text() not in declared:
                yield name.path, f"{name.text()!r} is not in {spec[target].path}; add it there"


def _containers(spec: Field) -> list[Field]:
    return [*spec.select("containers.*"), *spec.select("initContainers.*")]


def _toleration_errors(spec: Field) -> Iterator[FieldProblem]:
    for toleration in spec.select("tolerations.*"):
        key, operator, value = toleration["key"], toleration["operator"], toleration["value"]
        # Lt and Gt need a feature gate that is off by default.
        yield from _one_of(operator, ("Equal", "Exists"))
        if key.text():
            yield from _key_errors([key])
        elif operator.text() != "Exists":
            yield operator.path, "a toleration without a key needs the operator Exists; set it"
        if operator.text() == "Exists" and value.text():
            yield value.path, "the operator Exists takes no value; remove it, or use Equal"
        if label_value_errors(value.text()):
            yield value.path, f"{value.value!r} is not a valid label value; correct it"
        seconds = toleration["tolerationSeconds"]
        if seconds.value is not None and toleration["effect"].text() != NO_EXECUTE:
            yield seconds.path, "this needs the effect NoExecute; set that, or remove this"


def _affinity_errors(affinity: Field) -> Iterator[FieldProblem]:
    for required in affinity.select(f"nodeAffinity.{REQUIRED}"):
        if not required["nodeSelectorTerms"].entries():
            yield required["nodeSelectorTerms"].path, "there is no term; add one"
    for key in affinity.select(f"nodeAffinity.{REQUIRED}.nodeSelectorTerms.*.matchFields.*.key"):
        yield from _one_of(key, ("metadata.name",))
    for kind in ("nodeAffinity", "podAffinity", "podAntiAffinity"):
        for term in affinity.select(f"{kind}.{PREFERRED}.*"):
            if term["weight"].typed(int, 0) not in _WEIGHTS:
                yield term["weight"].path, "use a weight from 1 to 100"
    for expression in affinity.select(f"nodeAffinity.{PREFERRED}.*.preference.matchExpressions.*"):
        yield from _expression_errors(expression)
    for kind in ("podAffinity", "podAntiAffinity"):
        preferred = [term["podAffinityTerm"] for term in affinity.select(f"{kind}.{PREFERRED}.*")]
        for term in (*affinity.select(f"{kind}.{REQUIRED}.*"), *preferred):
            yield from _key_errors([term["topologyKey"]])
            yield from _label_keys_errors(term)


def _expression_errors(expression: Field) -> Iterator[FieldProblem]:
    count, operator = len(expression["values"].entries()), expression["operator"].text()
    is_valid = dict.fromkeys(("In", "NotIn"), count > 0)
    is_valid |= dict.fromkeys(("Exists", "DoesNotExist"), count == 0)
    is_valid |= dict.fromkeys(("Gt", "Lt"), count == 1)
    yield from _key_errors([expression["key"]])
    if not is_valid.get(operator):
        yield (
            expression.path,
            f"the operator {operator!r} is not valid with {count} values; correct it",
        )


def _spread_errors(constraints: list[Field]) -> Iterator[FieldProblem]:
    yield from _duplicate_errors(
        [c["topologyKey"] for c in constraints],
        [(c["topologyKey"].text(), c["whenUnsatisfiable"].text()) for c in constraints],
    )
    for constraint in constraints:
        domains = constraint["minDomains"]
        if domains.value is not None and constraint["whenUnsatisfiable"].value != "DoNotSchedule":
            yield domains.path, "this needs whenUnsatisfiable: DoNotSchedule; remove it"
        yield from _label_keys_errors(constraint)


def _label_keys_errors(term: Field) -> Iterator[FieldProblem]:
    keys = [*term.select("matchLabelKeys.*"), *term.select("mismatchLabelKeys.*")]
    if keys and term["labelSelector"].value is None:
        yield keys[0].path, "this needs a labelSelector; add one"
    yield from _key_errors(keys)


def _port_errors(spec: Field) -> Iterator[FieldProblem]:
    has_host_network = spec["hostNetwork"].value is True
    for container in _containers(spec):
        yield from _duplicate_errors(
            [name for name in container.select("ports.*.name") if name.value]
        )
        for port in container.select("ports.*"):
            number, host = port["containerPort"].typed(int, 0), port["hostPort"].typed(int, 0)
            if number not in _PORTS or (host and host not in _PORTS):
                yield port.path, "use port numbers from 1 to 65535"
            if (name := port["name"].text()) and not _PORT_NAME.fullmatch(name):
                yield port["name"].path, "use at most 15 lower-case letters, digits and dashes"
            yield from _one_of(port["protocol"], ("TCP", "UDP", "SCTP"))
    ports, addresses = [], []
    for port in spec.select("containers.*.ports.*"):
        number, host = port["containerPort"].value, port["hostPort"].value
        if has_host_network and host and host != number:
            yield (
                port["hostPort"].path,
                "with hostNetwork, this must equal containerPort; remove it",
            )
        if host or has_host_network:
            ports.append(port["hostPort" if host else "containerPort"])
            addresses.append(
                (host or number, port["protocol"].text() or "TCP", port["hostIP"].text())
            )
    yield from _duplicate_errors(ports, addresses)


def _key_errors(keys: Iterable[Field]) -> Iterator[FieldProblem]:
    for key in keys:
        if label_key_errors(key.text()):
            yield key.path, f"{key.text()!r} is not a valid label key; correct it"


def _one_of(field: Field, allowed: tuple[str, ...]) -> Iterator[FieldProblem]:
    if field.text() not in {"", *allowed}:
        yield field.path, f"{field.value!r} is not supported; use {' or '.join(allowed)}"


def _duplicate_errors(
    fields: list[Field], keys: Iterable[Hashable] | None = None
) -> Iterator[FieldProblem]:
    """Yield the fields whose key, by default their text, has occurred before."""
    seen = set()
    for field, key in zip(fields, keys or map(Field.text, fields), strict=True):
        if key in seen:
            yield field.path, f"{field.value!r} is used twice; change or remove one"
        seen.add(key)
