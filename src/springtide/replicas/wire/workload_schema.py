"""The fields of workloads and of their autoscalers that the lint of replicas reads."""

from typing import Any

from msgspec import field

from springtide.wire.k8s.schema import ApiStruct, LabelSelector, Metadata


class EnvVar(ApiStruct, frozen=True):
    """A variable that a container is given; one from elsewhere has no value of its own."""

    name: str = ""
    value: str = ""


class Lifecycle(ApiStruct, frozen=True):
    """What is called before a container is stopped."""

    pre_stop: dict[str, Any] = field(default_factory=dict)


class NamedPort(ApiStruct, frozen=True):
    """A port of a container."""

    name: str = ""
    container_port: int = 0


class WorkloadContainer(ApiStruct, frozen=True):
    """A container."""

    name: str = ""
    env: tuple[EnvVar, ...] = ()
    ports: tuple[NamedPort, ...] = ()
    lifecycle: Lifecycle = Lifecycle()
    restart_policy: str = ""


class WorkloadPodSpec(ApiStruct, frozen=True):
    """What a pod is made of."""

    containers: tuple[WorkloadContainer, ...] = ()
    service_account_name: str = ""
    termination_grace_period_seconds: int = 30
    init_containers: tuple[WorkloadContainer, ...] = ()

    @property
    def long_running(self) -> tuple[WorkloadContainer, ...]:
        """Return the regular containers, then the native sidecars."""
        sidecars = (each for each in self.init_containers if each.restart_policy == "Always")
        return (*self.containers, *sidecars)


class WorkloadPodTemplate(ApiStruct, frozen=True):
    """The pod that a workload makes."""

    metadata: Metadata = Metadata()
    spec: WorkloadPodSpec = WorkloadPodSpec()


class Ordinals(ApiStruct, frozen=True):
    """Where a StatefulSet begins to count."""

    start: int = 0


class Retention(ApiStruct, frozen=True):
    """What becomes of volumes."""

    when_scaled: str = "Retain"


class RollingUpdate(ApiStruct, frozen=True):
    """How far an update goes."""

    partition: int = 0


class UpdateStrategy(ApiStruct, frozen=True):
    """How pods are replaced."""

    type: str = "RollingUpdate"
    rolling_update: RollingUpdate = RollingUpdate()


class WorkloadSpec(
    ApiStruct, frozen=True, rename={"retention": "persistentVolumeClaimRetentionPolicy",
                               "pod_management_policy": "podManagementPolicy",
                               "min_ready_seconds": "minReadySeconds",
                               "update_strategy": "updateStrategy"}
):  # fmt: skip
    """What a workload is to be like; some of it is said by a StatefulSet only."""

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
    """What an autoscaler scales."""

    kind: str = ""
    name: str = ""


class MetricName(ApiStruct, frozen=True):
    """A metric, and of whom it is."""

    name: str = ""
    selector: LabelSelector = LabelSelector()


class HpaMetricTarget(ApiStruct, frozen=True):
    """What a metric is held against."""

    type: str = ""
    average_value: str | int | float | None = None


class ExternalMetricSource(ApiStruct, frozen=True):
    """A metric of a server of external metrics."""

    metric: MetricName = MetricName()
    target: HpaMetricTarget = HpaMetricTarget()


class ObjectMetric(ExternalMetricSource, frozen=True):
    """A metric of the custom metrics API that describes one object."""

    described_object: CrossVersionObjectReference = CrossVersionObjectReference()


class HpaMetricSpec(ApiStruct, frozen=True):
    """One of the metrics that an autoscaler takes the largest of."""

    type: str = ""
    external: ExternalMetricSource = ExternalMetricSource()
    object: ObjectMetric = ObjectMetric()

    @property
    def source(self) -> ExternalMetricSource:
        """Return the name and target of an External or Object metric."""
        return self.object if self.type == "Object" else self.external


class HpaScalingRules(ApiStruct, frozen=True):
    """How an autoscaler goes in one direction."""

    tolerance: str | int | float | None = None
    select_policy: str = "Max"
    stabilization_window_seconds: int | None = None


class HpaBehavior(ApiStruct, frozen=True):
    """How an autoscaler goes."""

    scale_up: HpaScalingRules = HpaScalingRules()
    scale_down: HpaScalingRules = HpaScalingRules()


class HpaSpec(ApiStruct, frozen=True):
    """What an autoscaler does."""

    scale_target_ref: CrossVersionObjectReference = CrossVersionObjectReference()
    min_replicas: int = 1
    max_replicas: int = 0
    metrics: tuple[HpaMetricSpec, ...] = ()
    behavior: HpaBehavior = HpaBehavior()


class HorizontalPodAutoscaler(ApiStruct, frozen=True):
    """A HorizontalPodAutoscaler."""

    api_version: str = "autoscaling/v2"
    metadata: Metadata = Metadata()
    spec: HpaSpec = HpaSpec()
