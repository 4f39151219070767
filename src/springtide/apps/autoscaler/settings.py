"""The autoscaler's settings. Defaults are Cluster Autoscaler's."""

import msgspec

from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.state.extenders.call_budget import ExtenderCallOptions


class DrainOptions(msgspec.Struct, frozen=True, kw_only=True):
    """How long each step of a node's removal may take."""

    after_taint_s: float = 5.0
    eviction_s: float = 120.0
    readiness_s: float = 900.0
    """How long an eviction waits for an earlier pod's replacement to become ready, if it has to."""
    termination_s: float = 600.0
    delay_annotation_s: float = 120.0
    handover_s: float = 1800.0
    """How long the other autoscaler has to remove a drained node, after its `consolidateAfter`."""


class AutoscalerSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that the flags configure, apart from the provider and the process."""

    namespace: str = "kube-system"
    status_config_map: str = ""
    """Empty selects the default, which depends on the provider."""
    writes_status: bool = True
    other_leases: tuple[tuple[str, str], ...] = ()
    """The namespaces and names of the Leases that another autoscaler would hold."""
    is_dry_run: bool = False
    scan_s: float = 10.0
    registry: RegistryOptions = RegistryOptions()
    startup_taints: tuple[str, ...] = ()
    status_taints: tuple[str, ...] = ()

    expanders: tuple[str, ...] = ()
    """Empty selects the default, which depends on the provider."""
    optimize_s: float | None = None
    limits: ScaleUpLimits = ScaleUpLimits()
    scale_up: ScaleUpOptions = ScaleUpOptions()
    extender_calls: ExtenderCallOptions = ExtenderCallOptions(budget_s=20.0, calls_max=5000)
    priority_cutoff: int = -10
    new_pod_delay_s: float = 0.0
    bypassed_schedulers: frozenset[str] = frozenset()
    nominates_pods: bool = True

    scales_down: bool = True
    scale_down: ScaleDownOptions = ScaleDownOptions()
    consolidates: bool = False
    """Drains nodes in companion mode too."""
    swing_s: float = 0.0
    """How long a companion's nodes must be unneeded while the load swings."""
    is_delay_local: bool = False
    delay_after_add_s: float = 600.0
    delay_after_delete_s: float = 0.0
    delay_after_failure_s: float = 180.0
    soft_taints_max: int = 10
    drain: DrainOptions = DrainOptions()

    serves_requests: bool = False
    processor_instance: str = ""
    """With a name, only the ProvisioningRequests that are addressed to us are served."""
    injects_buffers: bool = False
    """CapacityBuffers hold their room, and get nodes unless another autoscaler may add them."""
    controls_buffers: bool = False
    """Also writes their status. Needs `injects_buffers`."""

    @property
    def drains_served(self) -> bool:
        """Return whether a companion drains the nodes whose pods it serves."""
        return self.scales_down and self.consolidates

    def expanders_for(self, *, is_companion: bool) -> tuple[str, ...]:
        return self.expanders or (("priority", "least-waste") if is_companion else ("least-waste",))
