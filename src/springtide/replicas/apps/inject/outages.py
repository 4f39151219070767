"""Warns where an update deletes all pods at once, so that none serves during their drain."""

from collections.abc import Iterator
from typing import Final

from springtide.replicas.apps.inject.hooks import hook_timeout_s
from springtide.replicas.apps.inject.modes import SidecarSetup
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.rollouts import max_unavailable

_ORDINARY_STOP_S: Final = 30
"""Kubernetes' default grace period, which a pod may take without the sidecar too."""


def check_outage(chart: Chart, workload: Document, setup: SidecarSetup) -> Iterator[LintFinding]:
    """`chart` has `workload`, as it is printed."""
    if setup.options.grace_s_min <= _ORDINARY_STOP_S:
        return
    replicas = _fewest_replicas(chart, setup)
    if chart.kind == "StatefulSet" and chart.target.value.spec.update_strategy.type == "Recreate":
        if not setup.options.is_light:
            return  # That is an error, which the checks of the workload report.
        field = "updateStrategy"
        cause = "Recreate starts the new pods only after the drain"
        remedy = "use RollingUpdate"
    elif chart.kind == "StatefulSet":
        if replicas > 1:
            return
        field = "replicas"
        cause = "with one pod, an update starts the new one only after the drain"
        remedy = "keep at least two pods"
    elif chart.target.value.spec.strategy.type == "Recreate":
        field = "strategy"
        cause = "Recreate starts the new pods only after the drain"
        remedy = "use RollingUpdate"
    elif _deletes_all_at_once(workload, replicas):
        # A terminating pod counts against no surge, so the new one is created at once.
        field = "strategy"
        cause = (
            f"at a count of {replicas}, an update deletes every pod at once, and a new one that "
            "needs an old one's device or volume starts only after the drain"
        )
        remedy = "keep more pods than maxUnavailable"
    else:
        return
    reason = (
        f"{cause}, so no pod is ready for up to {hook_timeout_s(chart.pod)} s and the time to "
        f"restart; shorten that with --drain-timeout={_ORDINARY_STOP_S}s, or {remedy}."
    )
    yield chart.warning(LintRule.OUTAGE, ("spec", field), reason)


def _fewest_replicas(chart: Chart, setup: SidecarSetup) -> int:
    """Return the lowest count at which the workload serves."""
    count = chart.target.value.spec.replicas or 1
    if not setup.options.is_light:
        count = setup.settings.limits.minimum
    elif chart.autoscalers:
        autoscaler = chart.autoscalers[0].value
        if isinstance(autoscaler, ScaledObject):
            count = autoscaler.spec.min_replica_count
        else:
            count = autoscaler.spec.min_replicas
    return max(count, 1)


def _deletes_all_at_once(deployment: Document, replicas: int) -> bool:
    try:
        return max_unavailable(Field(deployment["spec"]), replicas) >= replicas
    except MalformedObjectError:
        # A later step may fill in a placeholder, and the API server refuses any other such value.
        return False
