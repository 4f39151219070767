"""Names what the sidecar cannot do in a chart, and what it changes there besides."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.apps.inject.modes import SidecarSetup
from springtide.replicas.apps.manifests.chart import POD, Chart
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_warning,
)
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler
from springtide.wire.validation import MapKey


def check_injection(chart: Chart, setup: SidecarSetup, account: str) -> Iterator[LintFinding]:
    """`chart` is the input, and `account` the one that the pods will have."""
    if not setup.options.service_account:
        yield from _check_account(chart, account)
    if setup.options.is_light:
        yield from _check_light_mode(chart, setup)
    for url in setup.application.urls:
        host = urlsplit(url).hostname or ""
        if host not in {"localhost", "::1"} and not host.startswith("127."):
            reason = f"{host} may be another pod, but each sidecar must ask its own; use 127.0.0.1."
            yield chart.warning(LintRule.SERVER, (), reason)
    if chart.pod.host_network:
        reason = (
            f"the sidecar takes the node's port {setup.options.metrics_number}; keep it free there."
        )
        yield chart.warning(LintRule.PORT, (*POD, "hostNetwork"), reason)
    if chart.target.value.spec.strategy.type == "Recreate":
        reason = "an update starts no pod until the old ones have drained; use RollingUpdate."
        yield chart.warning(LintRule.UPDATE, ("spec", "strategy"), reason)


def _check_account(chart: Chart, account: str) -> Iterator[LintFinding]:
    path = (*POD, "serviceAccountName")
    if account == "default":
        reason = (
            "every pod with the default account gets the sidecar's permissions; pass "
            "--service-account with a new name, or with default to accept that."
        )
        yield chart.warning(LintRule.ACCOUNT, path, reason)
    elif not chart.pod.account:
        reason = (
            "the pods get an account of their own for the sidecar's permissions; if they need the "
            "pull secrets or roles of the default one, pass --service-account default."
        )
        yield chart.warning(LintRule.ACCOUNT, path, reason)


def _check_light_mode(chart: Chart, setup: SidecarSetup) -> Iterator[LintFinding]:
    if chart.kind == "StatefulSet":
        reason = (
            "a StatefulSet removes its highest pod even if others are idle, so only the hook "
            "protects its work; to drain a pod before it is deleted, pass --config."
        )
        yield chart.warning(LintRule.COST, ("kind",), reason)
    elif COST_ANNOTATION in chart.target.value.spec.template.metadata.annotations:
        path = ("spec", "template", "metadata", "annotations", MapKey(COST_ANNOTATION))
        reason = "the sidecar leaves this cost alone, so idle pods do not go first; remove it."
        yield chart.warning(LintRule.COST, path, reason)
    if not chart.services and not setup.application.drain:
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
