"""The fields of KEDA's ScaledObject that the manifest lint reads, with KEDA's defaults."""

from typing import Any

from msgspec import field

from springtide.replicas.wire.workload_schema import HpaBehavior
from springtide.wire.k8s.schema import ApiStruct, Metadata


class ScaledObjectTarget(ApiStruct, frozen=True):
    kind: str = "Deployment"
    name: str = ""


class ScaleTrigger(ApiStruct, frozen=True):
    type: str = ""
    metric_type: str = ""
    use_cached_metrics: bool = False
    metadata: dict[str, Any] = field(default_factory=dict)

    def parameter(self, name: str) -> str:
        return str(self.metadata.get(name, "")).strip()


class KedaHpaConfig(ApiStruct, frozen=True):
    name: str = ""
    behavior: HpaBehavior = HpaBehavior()


class ScalingModifiers(ApiStruct, frozen=True):
    formula: str = ""


class KedaAdvancedConfig(ApiStruct, frozen=True):
    horizontal_pod_autoscaler_config: KedaHpaConfig = KedaHpaConfig()
    restore_to_original_replica_count: bool = False
    scaling_modifiers: ScalingModifiers = ScalingModifiers()


class ScaledObjectSpec(ApiStruct, frozen=True):
    scale_target_ref: ScaledObjectTarget = ScaledObjectTarget()
    min_replica_count: int = 0
    max_replica_count: int = 100
    idle_replica_count: int | None = None
    fallback: dict[str, Any] = field(default_factory=dict)
    advanced: KedaAdvancedConfig = KedaAdvancedConfig()
    triggers: tuple[ScaleTrigger, ...] = ()


class ScaledObject(ApiStruct, frozen=True):
    """KEDA's autoscaler. While it is paused or invalid it may have no HPA, and still set the replicas."""

    metadata: Metadata = Metadata()
    spec: ScaledObjectSpec = ScaledObjectSpec()
