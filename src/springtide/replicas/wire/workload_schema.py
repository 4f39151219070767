"""The workload and HPA fields that the manifest lint reads."""

from typing import Any

from msgspec import field

from springtide.wire.k8s.schema import ApiStruct, LabelSelector, Metadata


class EnvVar(ApiStruct, frozen=True):
    """`value` is empty for a variable with `valueFrom`."""

    name: str = ""
    value: str = ""


class Lifecycle(ApiStruct, frozen=True):
    pre_stop: dict[str, Any] = field(default_factory=dict)


class NamedPort(ApiStruct, frozen=True):
    name: str = ""
    container_port: int = 0


class WorkloadContainer(ApiStruct, frozen=True):
    name: str = ""
    env: tuple[EnvVar, ...] = ()
    ports: tuple[NamedPort, ...] = ()
    lifecycle: Lifecycle = Lifecycle()
    restart_policy: str = ""
    readiness_probe: dict[str, Any] | None = None


class WorkloadPodSpec(ApiStruct, frozen=True):
    containers: tuple[WorkloadContainer, ...] = ()
    service_account_name: str = ""
    termination_grace_period_seconds: int = 30
    init_containers: tuple[WorkloadContainer, ...] = ()

    @property
    def long_running(self) -> tuple[WorkloadContainer, ...]:
        """Return the regular containers, then the native sidecars."""
        sidecars = (c for c in self.init_containers if c.restart_policy == "Always")
        return (*self.containers, *sidecars)


class WorkloadPodTemplate(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: WorkloadPodSpec = WorkloadPodSpec()


class Ordinals(ApiStruct, frozen=True):
    start: int = 0


class Retention(ApiStruct, frozen=True):
    when_scaled: str = "Retain"


class RollingUpdate(ApiStruct, frozen=True):
    partition: int = 0


class UpdateStrategy(ApiStruct, frozen=True):
    type: str = "RollingUpdate"
    rolling_update: RollingUpdate = RollingUpdate()


class WorkloadSpec(
    ApiStruct, frozen=True, rename={"retention": "persistentVolumeClaimRetentionPolicy",
                               "pod_management_policy": "podManagementPolicy",
                               "min_ready_seconds": "minReadySeconds",
                               "update_strategy": "updateStrategy"}
):  # fmt: skip
    """Some fields exist only on a StatefulSet."""

    replicas: int | None = None
    selector: LabelSelector = LabelSelector()
    template: WorkloadPodTemplate = WorkloadPodTemplate()
    ordinals: Ordinals = Ordinals()
    pod_management_policy: str = "OrderedReady"
    min_ready_seconds: int = 0
    update_strategy: UpdateStrategy = UpdateStrategy()
    retention: Retention = Retention()


class WorkloadManifest(ApiStruct, frozen=True):
    """A StatefulSet or a Deployment."""

    kind: str = ""
    metadata: Metadata = Metadata()
    spec: WorkloadSpec = WorkloadSpec()


class CrossVersionObjectReference(ApiStruct, frozen=True):
    kind: str = ""
    name: str = ""


class MetricName(ApiStruct, frozen=True):
    name: str = ""
    selector: LabelSelector = LabelSelector()


class HpaMetricTarget(ApiStruct, frozen=True):
    type: str = ""
    average_value: str | int | float | None = None


class ExternalMetricSource(ApiStruct, frozen=True):
    metric: MetricName = MetricName()
    target: HpaMetricTarget = HpaMetricTarget()


class ObjectMetric(ExternalMetricSource, frozen=True):
    """A metric of the custom metrics API that describes one object."""

    described_object: CrossVersionObjectReference = CrossVersionObjectReference()


class HpaMetricSpec(ApiStruct, frozen=True):
    type: str = ""
    external: ExternalMetricSource = ExternalMetricSource()
    object: ObjectMetric = ObjectMetric()

    @property
    def source(self) -> ExternalMetricSource:
        """Return the name and target of an External or Object metric."""
        return self.object if self.type == "Object" else self.external


class HpaScalingRules(ApiStruct, frozen=True):
    tolerance: str | int | float | None = None
    select_policy: str = "Max"
    stabilization_window_seconds: int | None = None


class HpaBehavior(ApiStruct, frozen=True):
    scale_up: HpaScalingRules = HpaScalingRules()
    scale_down: HpaScalingRules = HpaScalingRules()


class HpaSpec(ApiStruct, frozen=True):
    scale_target_ref: CrossVersionObjectReference = CrossVersionObjectReference()
    min_replicas: int = 1
    max_replicas: int = 0
    metrics: tuple[HpaMetricSpec, ...] = ()
    behavior: HpaBehavior = HpaBehavior()


class HorizontalPodAutoscaler(ApiStruct, frozen=True):
    api_version: str = "autoscaling/v2"
    metadata: Metadata = Metadata()
    spec: HpaSpec = HpaSpec()


class ScaledObjectTarget(ApiStruct, frozen=True):
    kind: str = "Deployment"
    name: str = ""


class ScaledObjectSpec(ApiStruct, frozen=True):
    scale_target_ref: ScaledObjectTarget = ScaledObjectTarget()


class ScaledObject(ApiStruct, frozen=True):
    """KEDA's autoscaler. While it is paused or invalid it may have no HPA, and still set the replicas."""

    metadata: Metadata = Metadata()
    spec: ScaledObjectSpec = ScaledObjectSpec()
