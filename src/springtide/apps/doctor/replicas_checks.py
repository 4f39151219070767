"""Checks of stateful replicas: who serves the metrics APIs, and the members' policies and labels."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.doctor.installation_checks import check_certificate
from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.report import Finding
from springtide.base.annotations import REPLICA
from springtide.base.timestamps import format_timestamp
from springtide.model.pod import Pod
from springtide.replicas.apps.manifests.alerts import NO_TARGET_S
from springtide.replicas.apps.manifests.configuration import ManifestInput, read_input
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import TARGET_LABEL
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.entries import KIND
from springtide.wire import yaml
from springtide.wire.errors import DocumentError
from springtide.wire.k8s.installation import ApiService, Deployment, PodTemplate
from springtide.wire.origin import Origin

ADAPTER: Final = "springtide-replicas-adapter"
EXTERNAL_METRICS: Final = "external.metrics.k8s.io"
CUSTOM_METRICS: Final = "custom.metrics.k8s.io"
USE_EXECUTOR: Final = (
    "scale with the chart's replicasExecutor, which registers no API. If you have KEDA, use "
    "`springtide replicas manifest --metrics-api keda` instead"
)
_RELEASE: Final = "meta.helm.sh/release-name"
_KEDA_IMAGE: Final = re.compile(r"(^|/)keda-(metrics-apiserver|adapter)(?![-\w])")


class ConfiguredWorkload(msgspec.Struct, frozen=True, kw_only=True):
    """A workload in the full mode. `pods` include those that have no member yet."""

    label: str
    namespace: str
    pods: Sequence[Pod]
    settings: ReplicaSettings
    has_kubernetes_store: bool


async def check_metrics_apis(
    probes: ClusterProbes,
    services: Sequence[ApiService],
    deployments: Sequence[Deployment],
    now_s: float,
    notes: list[str],
) -> None:
    adapters = {d.metadata.name: d for d in deployments if d.component == "replicas-adapter"}
    # An APIService takes the API even if its adapter is gone.
    own = [s for s in services if s.spec.service and s.spec.service.name in {ADAPTER, *adapters}]
    others = [s for s in services if s.group in {EXTERNAL_METRICS, CUSTOM_METRICS} and s not in own]
    for service in own:
        probes.findings += _check_service(service, now_s)
        probes.findings += _check_shared_group(service, others)
        for adapter in adapters.values():
            displaced = _displaced_server(service, adapter, deployments)
            if displaced and not await _has_upstream(probes, adapter):
                message = f"It points to the replicas adapter instead of {displaced}, whose HPAs get no metrics."
                remedy = f"Reinstall that server to restore its APIService, and {USE_EXECUTOR}."
                probes.findings.append(Finding("metrics-adapter", service.label, message, remedy))
    if own:
        return
    message, remedy = "No APIService points to it.", "Set replicasAdapter.externalMetrics=true."
    if others:
        message = " ".join(sorted(set(map(_describe_server, others))))
    if any(other.group == EXTERNAL_METRICS for other in others):
        remedy = f"For stateful replicas, leave the adapter off and {USE_EXECUTOR}."
        if not adapters and not any(d.component == "replicas-executor" for d in deployments):
            notes.append(f"{message} {remedy}")
    for adapter in adapters.values():
        probes.findings.append(Finding("metrics-adapter", adapter.label, message, remedy))


def _describe_server(service: ApiService) -> str:
    if any(condition.reason == "ServiceNotFound" for condition in service.status.conditions):
        return (
            f"{service.server} is registered for {service.group}, but does not exist; repair or "
            f"delete {service.label}."
        )
    return f"{service.server} serves {service.group}."


def _check_service(service: ApiService, now_s: float) -> Iterator[Finding]:
    yield from check_certificate(service.label, service.spec, now_s)
    for condition in service.status.conditions:
        if condition.type == "Available" and condition.status != "True":
            message = f"It is unavailable: {condition.message}."
            remedy = "Check that the adapter is ready and that the API server can reach it."
            yield Finding("metrics-adapter", service.label, message, remedy)


def _check_shared_group(service: ApiService, others: Sequence[ApiService]) -> Iterator[Finding]:
    """Two versions of a group do not conflict as objects, but the HPA controller uses only one."""
    for server in {other.server for other in others if other.group == service.group}:
        message = (
            f"{server} also serves {service.group}. All HPAs ask only one of the two, so those of "
            "the other get no metrics."
        )
        remedy = f"Turn off replicasAdapter or delete this APIService, and {USE_EXECUTOR}."
        yield Finding("metrics-adapter", service.label, message, remedy)


def _displaced_server(
    service: ApiService, adapter: Deployment, deployments: Sequence[Deployment]
) -> str:
    """Return the server whose APIService of the same name was overwritten, or ''."""
    for deployment in deployments:
        is_keda = any(_KEDA_IMAGE.search(container.image) for container in deployment.containers)
        if is_keda and service.group == EXTERNAL_METRICS:
            return deployment.label
    # `kubectl apply` keeps the annotations that Helm wrote.
    release = service.metadata.annotations.get(_RELEASE)
    if release and release != adapter.metadata.annotations.get(_RELEASE):
        return f"the server of the Helm release {release}"
    return ""


async def _has_upstream(probes: ClusterProbes, adapter: Deployment) -> bool:
    """Return whether the adapter forwards the metrics that it does not know."""
    files = await probes.mounted_files(adapter.metadata.namespace, adapter.spec.template)
    documents = _documents(files, "ReplicasAdapterConfiguration")
    return any(document.get("upstream") for _, document in documents)


async def check_members(
    probes: ClusterProbes, pods: Sequence[Pod], now_s: float, notes: list[str]
) -> list[ConfiguredWorkload]:
    """Read each workload's configuration from the ConfigMaps of its newest member."""
    workloads: dict[str, list[Pod]] = {}
    for pod in sorted(pods, key=lambda pod: pod.created):
        if not pod.is_finished:
            workloads.setdefault(workload_of(pod), []).append(pod)
    unchecked = []
    configured: list[ConfiguredWorkload] = []
    for workload, own_pods in sorted(workloads.items()):
        members = [pod for pod in own_pods if REPLICA in pod.annotations]
        if not members:
            continue
        pod = members[-1]
        template = await probes.read(pod.namespace, "pods", pod.name, PodTemplate)
        files = await probes.mounted_files(pod.namespace, template) if template else []
        configurations = list(_member_configurations(files))
        if not configurations:
            unchecked.append(workload)
        for config in configurations:
            probes.findings += _check_policies(config.origin.source, config.settings)
            probes.findings += _check_load_source(config)
        if found := _find_configured(workload, own_pods, configurations):
            configured.append(found)
        if _lacks_target(members, now_s):
            modes = {config.settings.knobs.mode for config in configurations}
            probes.findings += _report_no_target(workload, modes, notes)
    if unchecked:
        notes.append(
            f"No ConfigMap has a valid {KIND} for {', '.join(unchecked)}, so its policies were not "
            "checked. Run springtide replicas status in one of its pods."
        )
    return configured


def _find_configured(
    label: str, pods: Sequence[Pod], configurations: Sequence[ManifestInput]
) -> ConfiguredWorkload | None:
    """A ConfigMap may hold the configurations of several workloads."""
    namespace = pods[0].namespace
    for config in configurations:
        workload = config.settings.workload
        if label == f"{workload.kind}/{namespace}/{workload.name}":
            return ConfiguredWorkload(
                label=label,
                namespace=namespace,
                pods=pods,
                settings=config.settings,
                has_kubernetes_store=config.cluster is not None,
            )
    return None


def workload_of(pod: Pod) -> str:
    if pod.owner is None:
        return f"Pod/{pod.namespace}/{pod.name}"
    kind, name = pod.owner.kind, pod.owner.name
    # In an update, the pods of several ReplicaSets serve together.
    if kind == "ReplicaSet" and (revision := pod.labels.get("pod-template-hash")):
        kind, name = "Deployment", name.removesuffix(f"-{revision}")
    return f"{kind}/{pod.namespace}/{name}"


def _lacks_target(members: Sequence[Pod], now_s: float) -> bool:
    ready = [pod for pod in members if pod.ready == "True" and not pod.is_terminating]
    # A member on etcd does not label its pod, so it may be Target.
    if any(pod.labels.get(TARGET_LABEL) != "0" for pod in ready):
        return False
    # Without our probe, a pod is ready before its member has started.
    since = format_timestamp(now_s - NO_TARGET_S)
    return any(pod.ready_since <= since for pod in ready)


def _report_no_target(
    workload: str, modes: set[ControllerMode], notes: list[str]
) -> Iterator[Finding]:
    remedy = "Run springtide replicas status in a pod, and restart members that were told to drain."
    if modes == {ControllerMode.ACTIVE}:
        message = "It has ready pods, but none is Target, so it takes no new work."
        yield Finding("availability", workload, message, remedy)
    elif not modes or ControllerMode.ACTIVE in modes:
        notes.append(
            f"{workload} has ready pods, but none is Target, which is right only if its mode is "
            f"drain_all. {remedy}"
        )


def _check_policies(label: str, settings: ReplicaSettings) -> Iterator[Finding]:
    for policy in (*settings.built_in, *settings.custom):
        if policy.never_scales_down:
            message = (
                f"The policy {policy.name} of {settings.workload.name} never allows a scale-down, "
                "because the total of its query may lack members."
            )
            remedy = "Set its coverageQuery, or validity.sparse to scale down on a partial total."
            yield Finding("configuration", label, message, remedy)


def _check_load_source(config: ManifestInput) -> Iterator[Finding]:
    lacks_source = any(warning.field == "prometheus" for warning in config.warnings)
    if lacks_source and config.settings.is_enabled:
        message = (
            f"The load of {config.settings.workload.name} can never be known, so its policies "
            "never change the count."
        )
        remedy = "Set prometheus.url, or run springtide replicas inject with --target-load."
        yield Finding("configuration", config.origin.source, message, remedy)


def _member_configurations(files: Sequence[tuple[str, str]]) -> Iterator[ManifestInput]:
    for label, document in _documents(files, KIND):
        try:
            yield read_input(document, Origin(source=label))
        except DocumentError:
            continue  # It may be a template, or for a newer release.


def _documents(
    files: Sequence[tuple[str, str]], kind: str
) -> Iterator[tuple[str, Mapping[str, object]]]:
    """Yield the documents of a kind. A pod's ConfigMaps also hold files that are not YAML."""
    for label, text in files:
        try:
            documents = yaml.load_documents(text.encode(), label) if kind in text else []
        except DocumentError:
            continue
        for document in documents:
            if isinstance(document.value, dict) and document.value.get("kind") == kind:
                yield label, document.value
