"""Finds the workloads whose update deletes all pods at once, so that their drain is an outage."""

from typing import Final

from springtide.replicas.apps.inject.modes import SidecarSetup
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.rollouts import max_unavailable

ORDINARY_STOP_S: Final = 30
"""Kubernetes' default grace period, which a pod may take without the sidecar too."""


def update_stops_all_pods(chart: Chart, workload: Document, replicas: int) -> bool:
    """Return whether no pod may be ready while an update drains so many old ones.

    `chart` has `workload`, as it is printed.
    """
    spec = chart.target.value.spec
    if chart.kind == "StatefulSet":
        return spec.update_strategy.type == "Recreate" or replicas == 1
    # A rolling update creates the new pod at once, but that pod may need the old one's device.
    return spec.strategy.type == "Recreate" or _deletes_all_at_once(workload, replicas)


def replica_range(chart: Chart, setup: SidecarSetup) -> tuple[int, int]:
    """Return the lowest and the highest count at which the workload serves."""
    fewest = most = chart.target.value.spec.replicas or 1
    if not setup.options.is_light:
        fewest, most = setup.settings.limits.minimum, setup.settings.limits.maximum
    elif chart.autoscalers:
        autoscaler = chart.autoscalers[0].value
        if isinstance(autoscaler, ScaledObject):
            fewest, most = autoscaler.spec.min_replica_count, autoscaler.spec.max_replica_count
        else:
            fewest, most = autoscaler.spec.min_replicas, autoscaler.spec.max_replicas
    return max(fewest, 1), max(most, 1)


def _deletes_all_at_once(deployment: Document, replicas: int) -> bool:
    try:
        return max_unavailable(Field(deployment["spec"]), replicas) >= replicas
    except MalformedObjectError:
        # A later step may fill in a placeholder, and the API server refuses any other such value.
        return False
