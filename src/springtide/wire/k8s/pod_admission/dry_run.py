"""Builds the workloads and pods that a dry run submits, and applies the API server's responses."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.labels import is_subdomain
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import platforms, schema
from springtide.wire.k8s.admission_input import (
    JOB_HAS_ENDED,
    NOT_STARTED,
    ApiAdmission,
    DryRunResult,
    ManifestTemplate,
    WorkloadPatch,
    WorkloadRequest,
)
from springtide.wire.k8s.api_resources import resources_of
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed, decode_untyped
from springtide.wire.k8s.kinds import API_KINDS, DECODERS, ApiKind
from springtide.wire.k8s.pod_admission.field_validation import is_dns_label
from springtide.wire.k8s.pod_admission.limit_ranger import apply_limit_defaults
from springtide.wire.k8s.pod_admission.plugins import AdmissionPlugins, AdmittedTemplate, spec_field
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.workloads import CRON_JOB

_ANY_IMAGE: Final = "registry.k8s.io/pause:3.10"
_WORKLOADS: Final = {
    kind.key: resources_of(kind)[0]
    for kind in (*API_KINDS, ApiKind(*CRON_JOB, "workloads"))
    if kind.field in {"workloads", "daemon_sets"} and kind.is_namespaced
}
_SET_NAME: Final = "leaderworkerset.sigs.k8s.io/name"
"""Its operator's webhook refuses a pod with this label that no StatefulSet has made."""
_CONSTRAINT: Final = "openshift.io/scc"
_CONSTRAINT_SUBJECT: Final = "security.openshift.io/validated-scc-subject-type"


def dry_run_requests(
    manifests: Iterable[Pod], admission: ApiAdmission, namespace: str
) -> dict[ManifestTemplate, dict[str, Any]]:
    """Return the Pod to submit for each template of a manifest, or else of the selected namespace.

    A webhook that is down for another team's stored workload must not fail the check of a manifest.
    """
    requests = {}
    has_manifests = any(not item.is_stored for item in admission.templates.values())
    for pod in manifests:
        template = admission.templates[pod.key]
        # No pod comes of an invalid workload, and an invalid namespace has no URL.
        is_valid = not template.error and is_dns_label(pod.namespace)
        is_selected = not template.is_stored or (
            not has_manifests and namespace in {"", pod.namespace}
        )
        if is_valid and is_selected and template not in requests:
            requests[template] = _to_request(template, pod.name)
    return requests


def workload_requests(admission: ApiAdmission) -> dict[str, WorkloadRequest]:
    """Return the request for each manifest of a known workload kind, by its label."""
    requests = {}
    for item in admission.submitted:
        group, _, version = item.api_version.rpartition("/")
        resource = _WORKLOADS.get((group, item.kind))
        value = decode_untyped(item.json) if resource else {}
        name = value.get("metadata", {}).get("name") or ""
        # These become parts of a URL.
        has_url = is_dns_label(item.namespace) and is_dns_label(version)
        if resource and has_url and (not name or (isinstance(name, str) and is_subdomain(name))):
            # Without the stored object, the manifest can only be merged into it.
            patch = admission.patches.get(item.label) or WorkloadPatch("", _merge_patch(value))
            requests[item.label] = WorkloadRequest(
                path=resource.path(version, item.namespace),
                name=name,
                json=item.json,
                patch=None if item.hook and item.label not in admission.patches else patch,
            )
    return requests


def _merge_patch(manifest: dict[str, Any]) -> bytes:
    with suppress(MalformedObjectError):
        if Field(manifest)["spec.strategy.type"].value == "Recreate":
            # `kubectl apply` drops the settings of the previous strategy.
            manifest["spec"]["strategy"].setdefault("rollingUpdate", None)
    return msgspec.json.encode(manifest)


def with_workload_results(
    admission: ApiAdmission, results: Mapping[str, DryRunResult]
) -> tuple[ApiAdmission, list[InputProblem]]:
    """Let the server's word on each workload replace the offline one, or report why it cannot."""
    rejections, problems = dict(admission.rejections), []
    for label, result in results.items():
        says = f'the API server says "{result.rejection}"'
        if result.is_forbidden:
            message = "you may not submit it, so the dry run covers only its pods."
            problems.append(InputProblem(source="", object=label, message=message))
        elif not result.rejection:
            # The server may be newer than the schema. It accepts a Job that has ended, unchanged.
            if not rejections.get(label, "").startswith((JOB_HAS_ENDED, NOT_STARTED)):
                rejections.pop(label, None)
        elif cause := _missing_object(
            label.split("/")[1], result.rejection, admission.objects.unapplied
        ):
            message = f"the dry run is inconclusive: {says}."
            problems.append(
                InputProblem(
                    source="", object=label, message=message, remedy=cause, is_blocking=True
                )
            )
        else:
            rejections.setdefault(label, says)
    return replace(admission, rejections=rejections), problems


def _to_request(template: ManifestTemplate, name: str) -> dict[str, Any]:
    """Return a Pod whose name is generated from `name`, so that it is never taken."""
    spec = spec_field(template).mapping()
    if template.is_custom:
        # An operator names the images of the containers that it adds.
        for field in spec.keys() & {"containers", "initContainers"}:
            spec[field] = [{"image": _ANY_IMAGE} | item for item in spec[field]]
    if claims := [claim.name for claim in template.claims]:
        spec["volumes"] = [
            *({"name": c, "persistentVolumeClaim": {"claimName": f"{c}-{name}"}} for c in claims),
            *(volume for volume in spec.get("volumes", ()) if volume.get("name") not in claims),
        ]
    metadata = {
        "generateName": f"{name[:50].rstrip('.-')}-",
        "namespace": template.namespace,
        "labels": {key: value for key, value in template.labels if key != _SET_NAME},
        "annotations": dict(template.annotations),
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def apply_dry_run(
    template: ManifestTemplate,
    offline: AdmittedTemplate,
    result: DryRunResult,
    plugins: AdmissionPlugins,
) -> AdmittedTemplate:
    """Return the server's outcome, where the server could know it. Raises MalformedObjectError."""
    namespace, unapplied = template.namespace, plugins.objects.unapplied
    if result.rejection:
        if not (cause := _inconclusive(template, result.rejection, unapplied)):
            return replace(
                offline, denial=f'the API server says "{result.rejection}"', unchecked=""
            )
        message = f'the dry run is inconclusive: the API server says "{result.rejection}". {cause}'
        return offline if offline.denial else replace(offline, unchecked=message)
    # The server has not seen the policies that would be applied together with the pod.
    ranges = {
        key: rules
        for key, rules in plugins.limit_ranges(namespace).items()
        if f"LimitRange/{key}" in unapplied
    }
    if offline.denial and (ranges or f"Namespace/{namespace}" in unapplied):
        return offline
    pod = decode_typed(result.json, DECODERS["", "Pod"])
    assert isinstance(pod, schema.Pod)
    claims = {claim.name for claim in template.claims}
    spec = replace(pod.spec, volumes=tuple(v for v in pod.spec.volumes if v.name not in claims))
    return AdmittedTemplate(
        spec=apply_limit_defaults(to_spec(spec, DecodeCache(), is_manifest=True), ranges),
        labels=pod.metadata.labels | {key: v for key, v in template.labels if key == _SET_NAME},
        annotations=pod.metadata.annotations,
        priority_class=spec.priority_class_name,
        is_from_server=True,
        unchecked=_unconfirmed(template, pod.metadata.annotations, plugins),
    )


def _unconfirmed(
    template: ManifestTemplate, annotations: dict[str, str], plugins: AdmissionPlugins
) -> str:
    """Return why the real pod may fare otherwise than this accepted one, or an empty string."""
    namespace = f"Namespace/{template.namespace}"
    policies = plugins.objects.namespace_annotations.get(template.namespace, {})
    keys = (*platforms.SELECTOR_KEYS, *platforms.TOLERATION_KEYS)
    if namespace in plugins.objects.unapplied and any(map(policies.get, keys)):
        return (
            f"the dry run may not reflect the annotations of {namespace}. Apply it first, and leave "
            "it out of the manifests."
        )
    # OpenShift also grants a pod the constraints of whoever creates it.
    constraint = annotations.get(_CONSTRAINT, "restricted-v2")
    if (
        template.path
        and constraint != "restricted-v2"
        and annotations.get(_CONSTRAINT_SUBJECT) != "serviceaccount"
        and (changes := plugins.constraint_changes(template))
    ):
        return (
            f"the dry run passed under the security context constraint {constraint}, which may be "
            "granted to you and not to its ServiceAccount. Check with `oc adm policy scc-review`, or "
            f"{changes}."
        )
    return ""


def _inconclusive(template: ManifestTemplate, rejection: str, unapplied: frozenset[str]) -> str:
    """Return why the real pod may be accepted although this one was not, or an empty string."""
    if cause := _missing_object(template.namespace, rejection, unapplied):
        return cause
    if template.is_custom and " is invalid: " in rejection:
        return "The operator may still complete the pod; run without --server-dry-run."
    return ""


def _missing_object(namespace: str, rejection: str, unapplied: frozenset[str]) -> str:
    """Return the remedy if a rejection is due to the dry run itself, or an empty string."""
    for display_name in sorted(unapplied):
        kind, *_, name = display_name.split("/")
        is_named = any(
            text in rejection
            for text in (
                f'{kind.lower()}s "{name}" not found',
                f'{kind.lower()} "{name}" not found',
                f'{kind} "{name}" not found',
                f"no {kind} with name {name} ",
            )
        )
        lacks_defaults = (
            display_name.startswith(f"LimitRange/{namespace}/") and "must specify" in rejection
        )
        lacks_quota = (
            display_name.startswith(f"ResourceQuota/{namespace}/")
            and "insufficient quota to match these scopes" in rejection
        )
        if is_named or lacks_defaults or lacks_quota:
            return f"Apply {display_name} first."
    if "does not support dry run" in rejection:
        return "Run without --server-dry-run."
    return ""
