"""The flags of `springtide autoscaler`, in the order of its options."""

from collections.abc import Container
from typing import Any, Final

from springtide.cli.flags import ConnectionFlags, Flags, PolicyFlags
from springtide.cli.limits import CapacityRange
from springtide.engine.scaledown.inputs import Manager, ScaleDownOptions

_OPTION_FIELDS: Final = {
    "scale_down_utilization_threshold": "utilization_threshold",
    "scale_down_gpu_utilization_threshold": "gpu_utilization_threshold",
    "ignore_daemonsets_utilization": "ignores_daemon_sets",
    "skip_nodes_with_system_pods": "skips_system_pods",
    "skip_nodes_with_local_storage": "skips_local_storage",
    "skip_nodes_with_custom_controller_pods": "skips_custom_controllers",
    "skip_nodes_with_job_pods": "skips_unknown_jobs",
    "scale_down_allow_smaller_devices": "allows_smaller_devices",
}


class ScaleDownFlags(Flags, frozen=True):
    """The scale-down flags that `springtide consolidate` has too."""

    scale_down_utilization_threshold: float
    scale_down_gpu_utilization_threshold: float
    ignore_daemonsets_utilization: bool
    skip_nodes_with_system_pods: bool
    skip_nodes_with_local_storage: bool
    skip_nodes_with_custom_controller_pods: bool
    skip_nodes_with_job_pods: bool
    scale_down_allow_smaller_devices: bool

    def to_options(self) -> ScaleDownOptions:
        return ScaleDownOptions(manager=Manager.SPRINGTIDE, **self.overrides(_OPTION_FIELDS))

    def overrides(self, given: Container[str]) -> dict[str, Any]:
        """Return the fields of `ScaleDownOptions` that these flags set."""
        fields = _OPTION_FIELDS.items()
        return {field: getattr(self, flag) for flag, field in fields if flag in given}


class AutoscalerFlags(Flags, frozen=True):
    """Durations are in seconds."""

    cloud_provider: str
    scale_down_in_companion_mode: bool
    scale_down_handover_timeout: float
    cloud_config: str
    clusterapi_cloud_config_authoritative: bool
    nodes: tuple[str, ...]
    node_group_auto_discovery: tuple[str, ...]
    filename: tuple[str, ...]
    scheduler_config_file: str
    connection: ConnectionFlags
    namespace: str
    status_config_map_name: str
    dry_run: bool
    address: str
    leader_elect: bool
    leader_elect_resource_name: str
    other_autoscaler_lease: tuple[str, ...]
    write_status_configmap: bool
    scan_interval: float
    expander: tuple[str, ...]
    optimize_s: float | None
    max_nodes_total: int
    capacity_ranges: tuple[CapacityRange, ...]
    enforce_node_group_min_size: bool
    balance_similar_node_groups: bool
    balancing_ignore_label: tuple[str, ...]
    expendable_pods_priority_cutoff: int
    new_pod_scale_up_delay: float
    bypassed_scheduler_names: tuple[str, ...]
    nominate_pods: bool
    startup_taint: tuple[str, ...]
    status_taint: tuple[str, ...]
    max_node_provision_time: float
    max_node_startup_time: float
    initial_node_group_backoff_duration: float
    max_node_group_backoff_duration: float
    node_group_backoff_reset_timeout: float
    ok_total_unready_count: int
    max_total_unready_percentage: float
    scale_down_enabled: bool
    scale_down_unneeded_time: float
    scale_down_unready_time: float
    scale_down_delay_after_add: float
    scale_down_delay_after_delete: float
    scale_down_delay_after_failure: float
    scale_down_delay_type_local: bool
    scale_down: ScaleDownFlags
    scale_down_unready_enabled: bool
    ignore_mirror_pods_utilization: bool
    unremovable_node_recheck_timeout: float
    max_scale_down_parallelism: int
    max_drain_parallelism: int
    max_bulk_soft_taint_count: int
    node_delete_delay_after_taint: float
    max_pod_eviction_time: float
    max_graceful_termination_sec: int
    node_deletion_delay_timeout: float
    extender_budget: float
    extender_max_calls: int
    extender_strict_tls: bool
    policy: PolicyFlags
    enable_provisioning_requests: bool = False
    check_capacity_processor_instance: str = ""
    capacity_buffer_controller_enabled: bool = False
    capacity_buffer_pod_injection_enabled: bool = False
    given: frozenset[str] = frozenset()
    """The names of the options that the user has set."""
