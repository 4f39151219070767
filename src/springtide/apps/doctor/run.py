"""Reads a cluster and runs every check."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.doctor import installation_checks as checks
from springtide.apps.doctor.companion_checks import check_double_purchases
from springtide.apps.doctor.device_checks import check_devices, config_notes, registered_resources
from springtide.apps.doctor.kueue_checks import check_kueue
from springtide.apps.doctor.mark_checks import check_fenced_nodes, check_marks
from springtide.apps.doctor.pending_checks import check_pending
from springtide.apps.doctor.plugin_checks import check_plugins
from springtide.apps.doctor.pod_checks import check_plugin_pods
from springtide.apps.doctor.probes import CORE_PERMISSIONS, HAMI_WEBHOOK, ClusterProbes
from springtide.apps.doctor.replicas_checks import check_members, check_metrics_apis
from springtide.apps.doctor.report import DoctorReport, Finding
from springtide.apps.doctor.scale_up_checks import check_scale_ups, check_status
from springtide.apps.doctor.scaling_checks import check_scaling
from springtide.apps.doctor.scheduler_checks import (
    check_schedulers,
    check_split_jobs,
    check_volcano_claims,
)
from springtide.apps.doctor.sidecar_checks import check_lingering, check_uncounted
from springtide.apps.doctor.surge_checks import check_surges
from springtide.base.clock import Clock
from springtide.state.inputs import InvalidInputError, families_of
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import DocumentError
from springtide.wire.k8s import installation as api
from springtide.wire.k8s.api_resources import HAMI_SELECTOR, RESOURCES, ApiResource
from springtide.wire.source import InputSource

_NODES_AND_PODS: Final = tuple(resource for resource in RESOURCES if resource.is_essential)
_CONFIG_MAPS: Final = tuple(item for item in RESOURCES if item.selector == HAMI_SELECTOR)


async def diagnose(
    probes: ClusterProbes,
    cluster: DecodedInput | DocumentError,
    *,
    namespace: str,
    now_s: float,
    clock: Clock,
) -> DoctorReport:
    """Return the findings. `namespace` receives the dry-run pod. Raises `ClusterError`.

    `cluster` is what `why` reads, or the error that it got.
    """
    version = await probes.version()
    notes: list[str] = []
    outlook: list[str] = []
    decoded, resources = await _check_devices(probes, cluster, now_s, notes)
    listed = await probes.items(api.DEPLOYMENTS, api.ListPage[api.Deployment])
    deployments = [d for d in listed or () if d.spec.replicas]
    error: Exception | None = cluster if isinstance(cluster, DocumentError) else None
    if isinstance(cluster, DecodedInput):
        try:
            probes.findings += _check_input(cluster, listed or (), now_s, clock, notes)
        except (DocumentError, InvalidInputError) as invalid:
            error = invalid
    if error and not any(finding.object == "ConfigMap" for finding in probes.findings):
        remedy = "Correct the object, so that pending pods can be explained."
        probes.findings.append(Finding("incomplete", "pending pods", str(error), remedy))
    installed = [d for d in deployments if d.component in CORE_PERMISSIONS]
    components = {d.component for d in installed}
    findings = probes.findings
    findings += checks.check_versions(version, installed)
    findings += checks.check_availability(installed, decoded.pods)
    notes += checks.placement_notes(decoded)
    findings += checks.check_volcano(deployments)
    findings += checks.check_autoscalers(deployments, outlook)
    if isinstance(cluster, DecodedInput):
        findings += check_status(cluster, installed, now_s)
        await check_marks(probes, cluster, installed, now_s, notes)
    if listed is not None:
        await check_fenced_nodes(probes, decoded, listed, now_s)
    workloads = await check_members(probes, decoded.pods, now_s, notes)
    await check_scaling(probes, workloads, now_s, notes)
    services = await probes.items(api.API_SERVICES, api.ListPage[api.ApiService])
    if services is not None and listed is not None:
        advice: list[str] = []
        await check_metrics_apis(probes, services, deployments, now_s, advice)
        # A leader that sets the count needs neither the adapter nor an executor.
        if not workloads or not all(workload.settings.leader_scales for workload in workloads):
            outlook += advice
    findings += check_uncounted(decoded.pods, now_s, notes)
    findings += check_lingering(decoded.pods, decoded.nodes, now_s)
    for deployment in installed:
        await probes.check_permissions(deployment, checks.lease_of(deployment, decoded))
    webhooks = await _check_webhooks(probes, components, now_s)
    if HAMI_WEBHOOK in webhooks and resources:
        await probes.check_admission(namespace, resources[0])
    elif HAMI_WEBHOOK in webhooks:
        notes.append("No node registers devices with HAMi, so the webhook was not tested.")
    return DoctorReport(
        kubernetes_version=version,
        nodes=len(decoded.nodes),
        components=tuple(sorted(components)),
        findings=tuple(sorted(set(findings))),
        notes=(*notes, *outlook),
        used_notes=(*notes, *(() if components else outlook)),
    )


def _check_input(
    cluster: DecodedInput,
    listed: Sequence[api.Deployment],
    now_s: float,
    clock: Clock,
    notes: list[str],
) -> Iterator[Finding]:
    """Run the checks that need all objects of the cluster."""
    deployments = [item for item in listed if item.spec.replicas]
    yield from check_plugin_pods(cluster, now_s, notes)
    yield from check_scale_ups(cluster, deployments, now_s)
    yield from check_double_purchases(cluster)
    yield from check_schedulers(cluster)
    yield from check_split_jobs(cluster, notes)
    yield from check_volcano_claims(cluster, deployments, notes)
    yield from check_pending(cluster, now_s=now_s, clock=clock, notes=notes)
    yield from check_surges(cluster, deployments, now_s)
    yield from check_kueue(cluster, listed, notes)


async def _check_devices(
    probes: ClusterProbes, cluster: DecodedInput | DocumentError, now_s: float, notes: list[str]
) -> tuple[DecodedInput, list[str]]:
    """Return the nodes, pods and scheduler configuration, and the registered device resources."""
    if isinstance(cluster, DocumentError):
        # An invalid object of another kind must not keep the devices from being checked.
        cluster = decode(await _list(probes, _NODES_AND_PODS))
    config_maps = await _list(probes, _CONFIG_MAPS)
    try:
        decoded = _with_nodes_and_pods(decode(config_maps), cluster)
        families = families_of(decoded, PlacementPolicies())
    except (DocumentError, InvalidInputError) as error:
        remedy = "Correct the scheduler's ConfigMap. The other checks assumed the defaults."
        probes.findings.append(Finding("configuration", "ConfigMap", str(error), remedy))
        decoded = _with_nodes_and_pods(DecodedInput(), cluster)
        families = families_of(decoded, PlacementPolicies())
    probes.findings += check_devices(decoded, families, now_s)
    notes += config_notes(decoded)
    probes.findings += check_plugins(decoded, families, notes)
    return decoded, registered_resources(decoded, families)


async def _list(probes: ClusterProbes, resources: Sequence[ApiResource]) -> list[InputSource]:
    return [
        InputSource(resource.name, page)
        for resource in resources
        for page in await probes.pages(resource) or ()
    ]


def _with_nodes_and_pods(config: DecodedInput, cluster: DecodedInput) -> DecodedInput:
    problems = (item for item in cluster.problems if item.kind in {"Node", "Pod"})
    return replace(
        config,
        nodes=cluster.nodes,
        pods=cluster.pods,
        sources={**cluster.sources, **config.sources},
        problems=(*problems, *config.problems),
    )


async def _check_webhooks(probes: ClusterProbes, components: set[str], now_s: float) -> set[str]:
    """Return the names of the registered webhooks of the extender and the guard."""
    registered = set()
    expected = ("extender", HAMI_WEBHOOK), ("replicas-guard", "replicas.guard.springtide.io")
    for resource, (component, name) in zip(api.WEBHOOK_CONFIGURATIONS, expected, strict=True):
        listed = await probes.items(resource, api.ListPage[api.WebhookConfiguration])
        label = f"Webhook/{name}"
        for hook in (
            hook for config in listed or () for hook in config.webhooks if hook.name == name
        ):
            registered.add(name)
            probes.findings += checks.check_certificate(label, hook.client_config, now_s)
        if listed is not None and component in components and name not in registered:
            message = f"The {component} is installed, but its webhook is not registered."
            remedy = f"Restore the {resource.kind}, for example with helm upgrade."
            probes.findings.append(Finding("webhook", label, message, remedy))
    return registered
