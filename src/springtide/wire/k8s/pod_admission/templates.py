"""Builds the templates of bare pods and workloads, and validates the objects that hold them."""

from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.base.labels import NAME_BYTES_MAX, is_subdomain
from springtide.base.selectors import MalformedSelectorError, compile_selector, label_selector
from springtide.model.pod import Pod
from springtide.model.storage import VolumeClaim
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import ManifestTemplate
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.missing import MissingPods, MissingRole
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.controllers.validation import pod_errors
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.pod_admission.field_validation import completeness_errors, is_dns_label
from springtide.wire.k8s.pod_affinity import to_selector
from springtide.wire.k8s.spec_validation import FieldProblem
from springtide.wire.k8s.storage import to_claim_template, to_claim_templates
from springtide.wire.k8s.workloads import Replicated

_INVALID_NAME: Final = "this is not a valid name; use lower-case letters, digits and dashes"


class _PodJson(msgspec.Struct, frozen=True):
    spec: msgspec.Raw = schema.ABSENT


_POD: Final = msgspec.json.Decoder(_PodJson)


def pod_template(pod: Pod, raw: msgspec.Raw) -> ManifestTemplate:
    """Return the template of a bare pod."""
    return ManifestTemplate(
        namespace=pod.namespace,
        labels=tuple(pod.labels.items()),
        annotations=tuple(pod.annotations.items()),
        spec=pod.spec,
        spec_json=_spec_json(raw),
        error="" if is_subdomain(pod.name) else f"metadata.name: {_INVALID_NAME}",
    )


def role_template(
    missing: MissingPods, missing_role: MissingRole, raw: msgspec.Raw
) -> ManifestTemplate:
    """Return the template of a workload's role; `raw` is the JSON of its pod template."""
    entry, metadata = missing.entry, missing_role.role.template.metadata
    workload, spec_json, error = entry.workload, _spec_json(raw), ""
    claims: tuple[VolumeClaim, ...] = ()
    try:
        if isinstance(workload, schema.StatefulSet):
            claims = to_claim_templates(workload.spec.volume_claim_templates)
        for claim in missing_role.role.claims:
            claims += (to_claim_template(msgspec.json.encode(claim.value), claim.path),)
        if entry.is_manifest and not isinstance(workload, schema.CustomResource):
            spec = Field(decode_untyped(spec_json), f"{missing_role.role.path}.spec")
            errors = _workload_errors(workload, spec)
            error = next(map(": ".join, errors), "")
        elif entry.is_manifest and not is_subdomain(workload.metadata.name):
            error = f"metadata.name: {_INVALID_NAME}"
        elif entry.is_manifest and row_of(entry.key).has_complete_templates:
            spec = Field(decode_untyped(spec_json), f"{missing_role.role.path}.spec")
            error = next(map(": ".join, completeness_errors(spec, (c.name for c in claims))), "")
    except MalformedObjectError as malformed:
        error = str(malformed).removesuffix(".")
    return ManifestTemplate(
        namespace=entry.key.namespace,
        path=missing_role.role.path,
        origins=tuple(missing_role.role.origins.items()),
        labels=tuple(metadata.labels.items()),
        annotations=tuple(metadata.annotations.items()),
        spec=missing_role.spec,
        spec_json=spec_json,
        error=error,
        deadlock=missing_role.role.deadlock,
        is_stored=not entry.is_manifest,
        is_custom=isinstance(workload, schema.CustomResource),
        claims=claims,
    )


def claim_suffixes(missing: MissingPods) -> Iterator[str]:
    """Yield what the names of each missing pod's claims end in, if there are claim templates."""
    workload = missing.entry.workload
    if isinstance(workload, schema.StatefulSet) and workload.spec.volume_claim_templates:
        existing, start = {pod.name for pod in missing.existing}, workload.spec.ordinals.start
        ordinals = range(start, start + workload.spec.replicas)
        names = (f"{workload.metadata.name}-{n}" for n in ordinals)
        yield from (name for name in names if name not in existing)
    elif any(item.role.claims for item in missing.roles):
        for item in missing.roles:
            for index in range(item.role.count - item.count, item.role.count):
                yield item.role.fill(item.role.claim_suffix, workload.metadata.name, index)


def _spec_json(raw: msgspec.Raw) -> bytes:
    return bytes(_POD.decode(raw).spec) or b"{}"


def _workload_errors(workload: Replicated, spec: Field) -> Iterator[FieldProblem]:
    name, is_job = workload.metadata.name, isinstance(workload, schema.Job)
    if not (is_dns_label(name) if isinstance(workload, schema.StatefulSet) else is_subdomain(name)):
        yield "metadata.name", _INVALID_NAME
    if is_job and len(name) > NAME_BYTES_MAX:
        yield "metadata.name", "a Job's name becomes a label; use at most 63 characters"
    if not any(container.image for container in workload.spec.template.spec.containers):
        return  # A sketch for sizing, which is not meant to be applied.
    if isinstance(workload, schema.Job):
        has_policy = bool(workload.spec.pod_failure_policy)
        yield from pod_errors("Job", spec, has_failure_policy=has_policy)
        return
    yield from pod_errors(type(workload).__name__, spec)
    if error := _selector_error(workload):
        yield "spec.selector", error


def _selector_error(
    workload: schema.Deployment
    | schema.ReplicaSet
    | schema.StatefulSet
    | schema.ReplicationController,
) -> str:
    labels = workload.spec.template.metadata.labels
    if isinstance(workload, schema.ReplicationController):
        selector = label_selector(workload.spec.selector or labels)
    elif (converted := to_selector(workload.spec.selector)) is not None:
        selector = converted
    else:
        selector = label_selector({})
    if not (selector.match_labels or selector.match_expressions):
        return "this is missing or empty; select the labels of the template"
    try:
        is_selected = compile_selector(selector).matches(labels)
    except MalformedSelectorError as error:
        return f"{error.reason}; correct it"
    return "" if is_selected else "it does not match spec.template.metadata.labels; make them agree"
