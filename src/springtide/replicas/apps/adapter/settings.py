"""Adapter settings and their conversion from the configuration file."""

from typing import Final

import msgspec

from springtide.replicas.engine.metrics import Aggregator, MetricDefinition, MetricRole
from springtide.replicas.wire.config.adapter import AdapterDocument, MetricEntry, ObjectEntry
from springtide.wire.config.sections import seconds
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

RESOURCES: Final = {
    "StatefulSet": "statefulsets",
    "Deployment": "deployments",
    "ReplicaSet": "replicasets",
}
"""Resource name of each workload kind in the `apps` API group."""


class ServedMetric(msgspec.Struct, frozen=True, kw_only=True):
    """A metric, the kind of workload it describes, and the label that names the workload."""

    metric: MetricDefinition
    kind: str = "StatefulSet"
    name_label: str = "hpa_target_name"

    @property
    def resource(self) -> str:
        return RESOURCES[self.kind]


class AdapterTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """Timeouts in seconds. `leave_s` is how long serving continues after SIGTERM."""

    request_s: float = 10.0
    leave_s: float = 0.0
    drain_s: float = 10.0


class AdapterSettings(msgspec.Struct, frozen=True, kw_only=True):
    """If `knows_front_proxy`, the front-proxy configuration is read from the cluster."""

    served: tuple[ServedMetric, ...]
    knows_front_proxy: bool = True
    serves_custom_metrics: bool = False
    deadlines: AdapterTimeouts = AdapterTimeouts()


def adapter_settings(document: AdapterDocument, *, origin: Origin) -> AdapterSettings:
    return AdapterSettings(
        served=tuple(
            served_metric(entry, ("metrics", index), origin=origin)
            for index, entry in enumerate(document.metrics)
        ),
        knows_front_proxy=document.front_proxy == "required",
        serves_custom_metrics=document.serves_custom_metrics,
        deadlines=AdapterTimeouts(
            request_s=seconds(document.request_timeout, ("requestTimeout",), origin=origin),
            leave_s=seconds(document.shutdown_delay, ("shutdownDelay",), origin=origin),
        ),
    )


def served_metric(entry: MetricEntry, path: FieldPath, *, origin: Origin) -> ServedMetric:
    metric = MetricDefinition(
        name=entry.name,
        series=entry.names,
        role=MetricRole(entry.role),
        aggregator=Aggregator(entry.aggregator),
        namespace_label=entry.namespace_label,
        member_label=entry.member_label,
        required=entry.required_selector,
        age_s_max=seconds(entry.max_age, (*path, "maxAge"), origin=origin),
        hold_s=seconds(entry.hold, (*path, "hold"), origin=origin),
        refresh_s=seconds(entry.refresh, (*path, "refresh"), origin=origin),
        checks_members=entry.checks_members,
        counts_records=entry.coverage == "records",
    )
    object_entry: ObjectEntry = entry.object
    return ServedMetric(metric=metric, kind=object_entry.kind, name_label=object_entry.name_label)
