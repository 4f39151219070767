"""Returns all manifests with the sidecar added to one workload. A second run changes nothing."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.apps.inject import container
from springtide.replicas.apps.inject.checks import check_injection
from springtide.replicas.apps.inject.choice import choose_workload
from springtide.replicas.apps.inject.modes import OBSERVING, SidecarSetup, full_mode, light_mode
from springtide.replicas.apps.inject.request import InjectRequest
from springtide.replicas.apps.inject.servers import check_server
from springtide.replicas.apps.manifests import LintFinding, build_patch, compose, lint
from springtide.replicas.apps.manifests.chart import POD, Chart, fit_options, matcher
from springtide.replicas.apps.manifests.finding import (
    LintRule,
    ManifestOutput,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.keda import SCALED_OBJECT
from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.wire.workloads import AUTOSCALER, Manifest, SourcedObject, scaling_objects
from springtide.wire import strict
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.k8s.schema import ApiStruct, Metadata
from springtide.wire.validation import without_nulls

INJECTED: Final = "springtide.io/injected-for"
"""On an added object: `v1/KIND/NAME` of its workload. A later run replaces these objects."""
_SYNC_WAVE: Final = "argocd.argoproj.io/sync-wave"
_BEFORE_WORKLOAD: Final = ("ServiceAccount", "Role", "RoleBinding", "ConfigMap")
"""Its pods need these. An autoscaler comes after it, because KEDA's webhook looks for its target."""


class Injection(msgspec.Struct, frozen=True, kw_only=True):
    """`documents` must not be used if a finding is an error."""

    documents: tuple[Document, ...]
    workload: str
    pages: tuple[str, ...]
    findings: tuple[LintFinding, ...]
    warnings: tuple[str, ...]


class _Header(ApiStruct, frozen=True):
    api_version: str
    kind: str
    metadata: Metadata


def inject(manifests: Sequence[Manifest], request: InjectRequest) -> Injection:
    headers = [_read_header(manifest) for manifest in manifests]
    chart = choose_workload(manifests, request)
    _check_template(chart)
    setup = (
        full_mode(chart, request, request.config) if request.config else light_mode(chart, request)
    )
    original = next(manifest for manifest in manifests if manifest.origin is chart.target.origin)
    workload, options = _patch(original.value, chart, setup, request.image)
    annotations = {INJECTED: _mark(chart)}
    if wave := chart.target.value.metadata.annotations.get(_SYNC_WAVE):
        # Argo CD would wait for pods whose account comes in a later wave.
        annotations[_SYNC_WAVE] = wave
    mark = nest("metadata.annotations", annotations)
    added = [merge(new, mark) for new in (*compose(setup.settings, options), *setup.objects)]
    findings = [
        *check_server(chart, request),
        *check_injection(chart, setup, options.service_account),
        *_lint(_with_workload(chart, workload), setup, options),
    ]
    documents: list[Document] = []
    for manifest, header in zip(manifests, headers, strict=True):
        if manifest is original:
            documents += [new for new in added if new["kind"] in _BEFORE_WORKLOAD]
            documents += [workload, *(new for new in added if new["kind"] not in _BEFORE_WORKLOAD)]
        elif _is_from_earlier_run(header, chart):
            continue
        elif finding := _check_name(manifest, header, added, chart):
            findings.append(finding)
        else:
            documents.append(manifest.value)
    return Injection(
        documents=tuple(documents),
        workload=f"{chart.kind.lower()}/{chart.name}",
        pages=setup.application.requests.urls if setup.application.requests else (),
        findings=tuple(findings),
        warnings=setup.warnings,
    )


def _lint(result: Chart, setup: SidecarSetup, options: ManifestOptions) -> Iterator[LintFinding]:
    """Check the result as `replicas manifest --check` would."""
    options = fit_options(options, setup.settings, result)
    for finding in lint(
        result.objects, setup.settings, options, target=result.target, origin=setup.origin
    ):
        if not (options.autoscaler and finding.mended_by is ManifestOutput.OBJECTS):
            yield finding


def _patch(
    workload: Document, chart: Chart, setup: SidecarSetup, image: str
) -> tuple[Document, ManifestOptions]:
    pod, choices = chart.pod, setup.options
    port = container.port_name(pod, choices.metrics_number)
    sidecar = {
        "name": choices.container,
        "image": image,
        "args": ["replicas", "run", *setup.arguments],
        "ports": [{"name": port, "containerPort": choices.metrics_number}],
        **({"volumeMounts": [*setup.mounts]} if setup.mounts else {}),
    }
    workload = container.add_container(workload, pod, sidecar, setup.volumes)
    if setup.annotations:
        workload = merge(workload, nest("spec.template.metadata.annotations", setup.annotations))
        if OBSERVING not in setup.annotations:
            # An earlier run may have set it.
            workload["spec"]["template"]["metadata"]["annotations"].pop(OBSERVING, None)
    existing = chart.own_account or pod.account
    account = choices.service_account or existing or f"{chart.name}-replicas"
    # The input may be a part of what is installed, and so lack a budget, or an account that turns
    # the token off.
    unseen = ("PodDisruptionBudget", *(["ServiceAccount"] if account == existing else []))
    choices = replace(
        choices,
        service_account=account,
        without=choices.without + unseen,
        mounts_token=True,
        metrics_port=port,
        # The application keeps its own time to exit, even after a hook that has timed out.
        stop_s=container.own_grace_s(pod),
        grace_s_min=choices.grace_s_min + container.own_grace_s(pod),
    )
    options = fit_options(choices, setup.settings, _with_workload(chart, workload))
    workload = merge(workload, {"spec": build_patch(setup.settings, options)["spec"]})
    if account != pod.account:
        # The API server copies the name to this deprecated field, and back. Unless both are in the
        # manifest, a rollback leaves the pods with an account that it has deleted.
        workload = merge(workload, nest("spec.template.spec.serviceAccount", account))
    return container.keep_restart_time(workload, pod), options


def _with_workload(chart: Chart, workload: Document) -> Chart:
    (target,) = scaling_objects([SourcedObject(workload, chart.target.origin)]).workloads
    return Chart(chart.objects, target, chart.namespace)


def _mark(chart: Chart) -> str:
    return f"v1/{chart.kind}/{chart.name}"


def _is_from_earlier_run(header: _Header, chart: Chart) -> bool:
    """An account stays, since it may have been given a role or pull secrets."""
    is_ours = header.metadata.annotations.get(INJECTED) == _mark(chart)
    return is_ours and chart.is_near(header.metadata) and header.kind != "ServiceAccount"


def _read_header(manifest: Manifest) -> _Header:
    """kubectl would apply the other objects before it fails on such a document."""
    return strict.read(without_nulls(manifest.value), _Header, origin=manifest.origin)


def _check_template(chart: Chart) -> None:
    """Refuse a template that cannot take the sidecar. Its lists are merged by name."""
    pod, origin = chart.pod, chart.target.origin
    if not chart.name:
        raise origin.error(("metadata", "name"), "the workload has no name; add one.")
    if all(entry is pod.sidecar for entry in pod.containers):
        raise origin.error((*POD, "containers"), "the pod has no application; add its container.")
    if "windows" in (pod.os.get("name"), pod.node_selector.get("kubernetes.io/os")):
        raise origin.error(POD, "the sidecar does not run on Windows; use a plain preStop hook.")
    if matcher(chart.target.value.spec.selector, origin).is_empty:
        raise origin.error(("spec", "selector"), "a selector is required; add the pods' labels.")
    for field, entries in (
        ("containers", (*pod.containers, *pod.init_containers)),
        ("volumes", pod.volumes),
    ):
        for name, times in Counter(entry.name for entry in entries).items():
            if times > 1 or not name:
                raise origin.error(
                    (*POD, field), f'"{name}" is not a unique name; give each entry one.'
                )
    if pod.sidecar is not None and pod.sidecar.args[:2] != ("replicas", "run"):
        reason = f"{pod.sidecar.name} starts the sidecar in its command; move that to `args`, or remove it."
        raise origin.error((*POD, "containers"), reason)


def _check_name(
    manifest: Manifest, header: _Header, added: Sequence[Document], chart: Chart
) -> LintFinding | None:
    """Return a finding if an added object takes the place of this one."""
    name, path = header.metadata.name, ("metadata", "name")
    kinds = {new["kind"] for new in added if new["metadata"]["name"] == name}
    # KEDA takes over the HPA with its ScaledObject's name.
    is_taken = header.kind in kinds or (header.kind == AUTOSCALER and SCALED_OBJECT in kinds)
    if not is_taken or not chart.is_near(header.metadata):
        return None
    if any(autoscaler.origin is manifest.origin for autoscaler in chart.autoscalers):
        # A chart whose autoscaler is turned off would set `spec.replicas` at every release.
        reason = (
            f"the {header.kind} {name} is replaced, so that Springtide's count applies; to keep "
            "it, omit --config."
        )
        return lint_warning(manifest.origin, LintRule.TWO, path, reason)
    reason = f"the sidecar's {header.kind} has this name too; rename or remove this one."
    return lint_error(manifest.origin, LintRule.NAME, path, reason)
