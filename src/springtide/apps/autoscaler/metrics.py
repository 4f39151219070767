"""Prometheus metrics. Those that Cluster Autoscaler has keep its names, for existing dashboards."""

from collections.abc import Mapping

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from springtide.state.devices.waits import WAIT_HELP


class AutoscalerMetrics:
    """The metrics of one process."""

    def __init__(self) -> None:
        self.registry = registry = CollectorRegistry()

        def gauge(name: str, text: str, *labels: str, prefix: str = "cluster") -> Gauge:
            return Gauge(f"{prefix}_autoscaler_{name}", text, labels, registry=registry)

        def counter(name: str, text: str, *labels: str, prefix: str = "cluster") -> Counter:
            return Counter(f"{prefix}_autoscaler_{name}", text, labels, registry=registry)

        self.is_safe = gauge("cluster_safe_to_autoscale", "0 while autoscaling is paused.")
        self.nodes = gauge("nodes_count", "Nodes by state.", "state")
        self.groups = gauge("node_groups_count", "Node groups.", "node_group_type")
        self.pending = gauge("unschedulable_pods_count", "Unschedulable pods.", "type")
        self.min_size = gauge("node_group_min_count", "Minimum size of a group.", "node_group")
        self.max_size = gauge("node_group_max_count", "Maximum size of a group.", "node_group")
        self.target = gauge("node_group_target_count", "Target size of a group.", "node_group")
        self.healthy = gauge("node_group_healthiness", "1 if a group is healthy.", "node_group")
        self.backoff = gauge(
            "node_group_backoff_status", "1 while a group is in backoff.", "node_group", "reason"
        )
        self.unneeded = gauge("unneeded_nodes_count", "Nodes that could be removed.")
        self.unremovable = gauge("unremovable_nodes_count", "Nodes that have to stay.", "reason")
        self.cooldown = gauge("scale_down_in_cooldown", "1 while scale-down is delayed.")
        self.deleting = gauge("pending_node_deletions", "Nodes that are being drained.")
        self.last_activity = gauge("last_activity", "Unix time of the latest run.", "activity")
        self.errors = counter("errors_total", "Errors by type.", "type")
        self.scaled_up = counter("scaled_up_nodes_total", "Nodes requested.")
        self.scaled_down = counter("scaled_down_nodes_total", "Nodes removed.", "reason")
        self.failed_scale_ups = counter("failed_scale_ups_total", "Failed scale-ups.", "reason")
        self.evicted = counter("evicted_pods_total", "Pod evictions.", "eviction_result")
        self.unregistered_removed = counter(
            "old_unregistered_nodes_removed_count", "Deleted instances that never had a node."
        )
        self.duration = Histogram(
            "cluster_autoscaler_function_duration_seconds",
            "Duration of the loop (main) and its parts.",
            ["function"],
            registry=registry,
        )
        self.is_leader = gauge("leader", "1 while this process is the leader.", prefix="springtide")
        self.pod_waits = gauge(
            "device_pod_wait_seconds", WAIT_HELP, "namespace", prefix="springtide"
        )
        self.problems = gauge(
            "problems",
            "1 for each error that lasts, by what it affects and by its class.",
            "scope",
            "name",
            "class",
            prefix="springtide",
        )
        self.awaiting_devices = gauge(
            "device_unready_nodes",
            "Ready nodes whose devices are not registered yet.",
            "node_group",
            prefix="springtide",
        )
        self.template_mismatches = counter(
            "template_mismatches_total",
            "New nodes that did not serve their pods.",
            "node_group",
            prefix="springtide",
        )
        self.released_scale_ups = counter(
            "released_scale_ups_total",
            "Scale-ups for gangs that failed midway.",
            "node_group",
            prefix="springtide",
        )
        self.requests = gauge(
            "provisioning_requests",
            "Requests that this autoscaler serves.",
            "state",
            prefix="springtide",
        )
        self.request_transitions = counter(
            "provisioning_request_transitions_total",
            "Changes of a request's state or reason.",
            "reason",
            prefix="springtide",
        )
        self.request_wait = Histogram(
            "springtide_autoscaler_provisioning_request_wait_seconds",
            "Time from a request's creation until it is provisioned.",
            buckets=(1, 10, 30, 60, 120, 300, 600, 1800, 3600, 21_600),
            registry=registry,
        )
        self.buffers = gauge(
            "capacity_buffers",
            "CapacityBuffers by the reason of their condition Provisioning.",
            "state",
            prefix="springtide",
        )
        self.buffer_pods = gauge(
            "capacity_buffer_pods",
            "Buffer pods that have room (Ready) or lack it (Waiting).",
            "state",
            prefix="springtide",
        )
        self.extender_calls = counter(
            "extender_requests_total", "Calls of HTTP extenders.", "extender", prefix="springtide"
        )
        self.extender_failures = counter(
            "extender_failures_total",
            "Extender evaluations that failed or ran out of budget.",
            "extender",
            prefix="springtide",
        )


def set_all(gauge: Gauge, values: Mapping[str, float]) -> None:
    """Replace all series of a gauge that has one label."""
    gauge.clear()
    for label, value in values.items():
        gauge.labels(label).set(value)
