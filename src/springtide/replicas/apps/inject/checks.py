"""Names what the sidecar cannot do in a chart, and what it changes there besides."""

from collections.abc import Iterator
from typing import Final
from urllib.parse import urlsplit

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.modes import SidecarSetup
from springtide.replicas.apps.inject.request import InjectRequest
from springtide.replicas.apps.inject.signal_hook import HOOK_NAME, needs_signal
from springtide.replicas.apps.manifests.chart import Chart, path_of
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_warning,
)
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler
from springtide.wire.validation import MapKey

_MESH_SWITCHES: Final = {
    "sidecar.istio.io/inject": ("true", "sidecar.istio.io/nativeSidecar"),
    "linkerd.io/inject": ("enabled", "config.alpha.linkerd.io/proxy-enable-native-sidecar"),
}
"""The value that asks for a mesh's proxy, and the annotation that makes it a native sidecar."""


def check_injection(
    chart: Chart, setup: SidecarSetup, request: InjectRequest
) -> Iterator[LintFinding]:
    """`chart` has the workload as it is printed."""
    yield from _check_signals(chart)
    yield from _check_mesh(chart)
    if setup.options.is_light:
        yield from _check_light_mode(chart, request)
    if request.has_proxy and (request.names_page or request.names_gauges):
        reason = (
            "the proxy counts the requests, so the configuration's page and gauges are not read."
        )
        yield lint_warning(setup.origin, LintRule.PROXY, ("application", "requests"), reason)
    for url in setup.application.urls:
        host = urlsplit(url).hostname or ""
        if host not in {"localhost", "::1"} and not host.startswith("127."):
            reason = f"{host} may be another pod, but each sidecar must ask its own; use 127.0.0.1."
            yield chart.warning(LintRule.SERVER, (), reason)


def _check_signals(chart: Chart) -> Iterator[LintFinding]:
    pod = chart.pod
    for container in pod.long_running:
        launch = Launch(chart, container)
        if container is pod.sidecar or HOOK_NAME in str(container.lifecycle.pre_stop):
            continue
        if needs_signal(launch):
            cause, remedy = (
                "this image's script may ignore",
                "remove the hook so that ours is added",
            )
        elif launch.ends_on_sigterm:
            continue
        elif launch.has_shell:
            cause, remedy = "this shell may ignore", "end its script with `exec PROGRAM`"
        else:
            cause, remedy = "this program ignores", "start it with an init such as tini"
        reason = (
            f"{cause} SIGTERM, which keeps a drained pod for {pod.termination_grace_period_seconds} s; "
            f"{remedy}."
        )
        yield chart.warning(LintRule.SIGNAL, path_of(pod, container), reason)


def _check_mesh(chart: Chart) -> Iterator[LintFinding]:
    marks = {**chart.target.value.spec.template.metadata.annotations, **chart.labels}
    for switch, (value, native) in _MESH_SWITCHES.items():
        name = native.rpartition("/")[2]
        is_native = any(key.endswith(name) and text == "true" for key, text in marks.items())
        if marks.get(switch) == value and not is_native:
            reason = (
                "unless the mesh's proxy is a native sidecar, it ends before the drain does; add "
                f'the annotation {native}: "true".'
            )
            yield chart.warning(LintRule.MESH, ("spec", "template", "metadata"), reason)


def _check_light_mode(chart: Chart, request: InjectRequest) -> Iterator[LintFinding]:
    has_costs = request.writes_cost and chart.kind == "Deployment"
    if has_costs and COST_ANNOTATION in chart.target.value.spec.template.metadata.annotations:
        path = ("spec", "template", "metadata", "annotations", MapKey(COST_ANNOTATION))
        reason = "the sidecar leaves this cost alone, so idle pods do not go first; remove it."
        yield chart.warning(LintRule.COST, path, reason)
    if not (chart.services or request.drain_url or request.server or request.has_proxy):
        reason = (
            f"no Service in the input selects {chart.name}. If its pods pull their work, they go on "
            "taking more while the hook waits; pass the --drain-url that stops that."
        )
        yield chart.warning(LintRule.SERVICE, (), reason)
    for autoscaler in chart.autoscalers:
        if _counts_all_containers(autoscaler.value):
            reason = (
                "the sidecar's CPU and memory will count in this target; name the application's "
                "container, with the type ContainerResource or KEDA's containerName."
            )
            yield lint_warning(autoscaler.origin, LintRule.RESOURCES, ("spec",), reason)


def _counts_all_containers(autoscaler: HorizontalPodAutoscaler | ScaledObject) -> bool:
    if isinstance(autoscaler, ScaledObject):
        return any(
            trigger.type in {"cpu", "memory"} and not trigger.metadata.get("containerName")
            for trigger in autoscaler.spec.triggers
        )
    # Without metrics, as in autoscaling/v1, an HPA scales on CPU.
    metrics = autoscaler.spec.metrics
    return not metrics or any(metric.type == "Resource" for metric in metrics)
