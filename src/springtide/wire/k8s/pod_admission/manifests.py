"""Admits the manifests of an input, once per template, and states what that assumed."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.model.storage import StorageObjects, VolumeClaim
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.admission_input import (
    DENIED,
    NOT_STARTED,
    ApiAdmission,
    DryRunResult,
    ManifestTemplate,
    object_of,
    submitted_labels,
)
from springtide.wire.k8s.controllers.desired import as_written
from springtide.wire.k8s.pod_admission.dry_run import apply_dry_run
from springtide.wire.k8s.pod_admission.plugins import AdmissionPlugins, AdmittedTemplate
from springtide.wire.k8s.pod_admission.volume_claims import ClaimCreator, ephemeral_claims


def admit_manifests(
    manifests: Sequence[Pod],
    admission: ApiAdmission,
    *,
    stored_pods: Sequence[Pod],
    storage: StorageObjects,
    dry_runs: Mapping[ManifestTemplate, DryRunResult],
) -> tuple[tuple[Pod, ...], ApiAdmission, StorageObjects]:
    """Return the mutated pods, the outcome, and the storage with the claims of the admitted pods.

    It starts from the templates, so it can be repeated once more is known.
    """
    plugins = AdmissionPlugins(admission.objects, stored_pods)
    claims = ClaimCreator(storage, admission.objects.complete_kinds)
    outcomes: dict[ManifestTemplate, tuple[AdmittedTemplate, tuple[VolumeClaim, ...]]] = {}
    specs: dict[PodSpec, PodSpec] = {}
    problems: dict[tuple[str, str], None] = {}
    pods, denials, server_admitted = [], {}, set()
    rejections, unreported = admission.rejections, dict(admission.rejections)
    for manifest in manifests:
        key = manifest.key
        template = admission.templates[key]
        if template not in outcomes:
            outcomes[template] = _admit(template, plugins, dry_runs.get(template))
        outcome, ephemeral = outcomes[template]
        labels = submitted_labels(manifest) if rejections else ()
        if label := next(filter(rejections.__contains__, labels), ""):
            if doubt := admission.doubt_about(label):
                outcome = replace(outcome, unchecked=doubt)
            else:
                outcome = replace(outcome, denial=rejections[label], unchecked="")
            unreported.pop(label, None)
        pod = replace(
            manifest,
            spec=outcome.spec,
            labels=outcome.labels,
            annotations=outcome.annotations,
            priority_class=outcome.priority_class,
        )
        if outcome.denial.startswith(NOT_STARTED):
            denials[key] = outcome.denial
        elif outcome.denial or template.deadlock:
            denial = as_written(outcome.denial, dict(template.origins))
            denials[key] = f"{DENIED}: {denial}" if denial else template.deadlock
        elif pod.spec.volumes or ephemeral or template.claims:
            suffix = admission.claim_suffixes.get(key, pod.name)
            pod = claims.with_claims(pod, template, ephemeral, suffix)
        if outcome.unchecked:
            problems[object_of(pod), outcome.unchecked] = None
        if outcome.is_from_server:
            server_admitted.add(key)
        # Equal specs are compared by identity.
        pods.append(replace(pod, spec=specs.setdefault(pod.spec, pod.spec)))
    for label, text in unreported.items():
        start = "new pods" if text.startswith(NOT_STARTED) else "it cannot be applied:"
        problems[label, admission.doubt_about(label) or f"{start} {text}."] = None
    accepted = {admission.templates[pod.key] for pod in pods if pod.key not in denials}
    offline = [outcomes[item][0] for item in accepted if item not in dry_runs]
    has_operator = any(item.is_custom and not item.is_stored for item in accepted)
    admission = replace(
        admission,
        denials=denials,
        server_admitted=frozenset(server_admitted),
        notes=(
            *_admission_notes(offline, admission, has_operator=has_operator),
            *_volume_notes(claims.immediate_classes),
        ),
        problems=tuple(
            InputProblem(source="", object=subject, message=message, is_blocking=True)
            for subject, message in problems
        ),
    )
    return tuple(pods), admission, claims.storage()


def _admit(
    template: ManifestTemplate, plugins: AdmissionPlugins, dry_run: DryRunResult | None
) -> tuple[AdmittedTemplate, tuple[VolumeClaim, ...]]:
    outcome = plugins.admit(template)
    if dry_run is not None:
        try:
            outcome = apply_dry_run(template, outcome, dry_run, plugins)
        except MalformedObjectError as error:
            outcome = replace(outcome, unchecked=f"the dry run returned an invalid pod: {error}")
    try:
        return outcome, ephemeral_claims(template)
    except MalformedObjectError as error:
        return replace(outcome, denial=str(error).removesuffix(".")), ()


def _admission_notes(
    admitted: Sequence[AdmittedTemplate], admission: ApiAdmission, *, has_operator: bool
) -> Iterator[str]:
    if not admitted:
        if has_operator:
            yield "New pods are assumed to pass their operator's checks, which a dry run omits."
        return
    operator = "their operator's checks, " if has_operator else ""
    kinds = ("LimitRange", "ResourceQuota", "Namespace")
    omitted_kinds = [kind for kind in kinds if kind not in admission.objects.complete_kinds]
    assumed = sorted({name for outcome in admitted for name in outcome.assumed})
    yield " ".join(
        (
            f"New pods are assumed to pass {operator}admission webhooks and policies{_omitted_kinds_clause(omitted_kinds)};",
            f"--server-dry-run checks {'all but the first' if has_operator else 'that'}.",
            *([f"Assumed to exist: {join_truncated(assumed)}."] if assumed else ()),
        )
    )


def _omitted_kinds_clause(kinds: Sequence[str]) -> str:
    return f", and what the input omits ({', '.join(kinds)})" if kinds else ""


def _volume_notes(classes: Iterable[str]) -> Iterator[str]:
    if names := sorted(classes):
        yield (
            f"Volumes of StorageClass {join_truncated(names)} are provisioned before their pod is "
            "scheduled, and are assumed to be in a zone where it fits."
        )
