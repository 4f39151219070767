"""The fields of a workload, and of the objects around it, that the manifest commands read.

Some fields take any value, because a template may have a placeholder there.
"""

import re
from typing import Any, Final

from msgspec import field

from springtide.wire.k8s.schema import ApiStruct, LabelSelector, Metadata

PROXY_CONTAINER: Final = "springtide-proxy"


class EnvVar(ApiStruct, frozen=True):
    """`value` is empty for a variable with `valueFrom`."""

    name: str = ""
    value: str = ""
    value_from: object = None


class Lifecycle(ApiStruct, frozen=True):
    pre_stop: dict[str, Any] = field(default_factory=dict)


class NamedPort(ApiStruct, frozen=True):
    name: str = ""
    container_port: int = 0
    protocol: object = None


def is_tcp(protocol: object) -> bool:
    """TCP is the default, and a placeholder is taken for it."""
    return protocol not in ("UDP", "SCTP")


class ContainerMount(ApiStruct, frozen=True):
    name: str = ""
    mount_path: str = ""
    sub_path: str = ""


class ContainerResources(ApiStruct, frozen=True):
    requests: dict[str, str | int | float] = field(default_factory=dict)
    limits: dict[str, str | int | float] = field(default_factory=dict)


class WorkloadContainer(ApiStruct, frozen=True):
    name: str = ""
    image: str = ""
    command: tuple[object, ...] = ()
    args: tuple[object, ...] = ()
    env_from: tuple[object, ...] = ()
    env: tuple[EnvVar, ...] = ()
    ports: tuple[NamedPort, ...] = ()
    lifecycle: Lifecycle = Lifecycle()
    restart_policy: str = ""
    readiness_probe: dict[str, Any] | None = None
    liveness_probe: dict[str, Any] | None = None
    startup_probe: dict[str, Any] | None = None
    volume_mounts: tuple[ContainerMount, ...] = ()
    resources: ContainerResources = ContainerResources()

    @property
    def tcp_ports(self) -> list[NamedPort]:
        return [port for port in self.ports if is_tcp(port.protocol)]

    def port_names(self, number: int) -> list[str]:
        """Return the names of a TCP port."""
        return [port.name for port in self.tcp_ports if port.container_port == number and port.name]

    @property
    def command_line(self) -> str:
        """The command and its arguments as one text, without the comments of a shell's script."""
        return " ".join(re.sub(r"(^|\s)#.*", "", str(word)) for word in (*self.command, *self.args))


class NamedEntry(ApiStruct, frozen=True):
    name: str


class WorkloadVolume(NamedEntry, frozen=True):
    config_map: object = None
    projected: object = None


class WorkloadPodSpec(ApiStruct, frozen=True):
    containers: tuple[WorkloadContainer, ...] = ()
    service_account_name: str = ""
    termination_grace_period_seconds: int = 30
    init_containers: tuple[WorkloadContainer, ...] = ()
    service_account: str = ""
    automount_service_account_token: object = None
    host_network: object = False
    os: dict[str, object] = field(default_factory=dict)
    node_selector: dict[str, object] = field(default_factory=dict)
    security_context: dict[str, Any] = field(default_factory=dict)
    resources: ContainerResources = ContainerResources()
    volumes: tuple[WorkloadVolume, ...] = ()
    image_pull_secrets: object = None
    share_process_namespace: object = False
    host_pid: object = field(name="hostPID", default=False)

    @property
    def account(self) -> str:
        """The service account, which older charts give in the deprecated field."""
        return self.service_account_name or self.service_account

    @property
    def sidecar(self) -> WorkloadContainer | None:
        """The container that runs `springtide replicas run`."""
        return next((c for c in self.long_running if "replicas run" in c.command_line), None)

    @property
    def proxy(self) -> WorkloadContainer | None:
        """The container that `replicas inject --proxy` adds."""
        return next((c for c in self.init_containers if c.name == PROXY_CONTAINER), None)

    @property
    def applications(self) -> list[WorkloadContainer]:
        """The regular containers, except the sidecar."""
        sidecar = self.sidecar
        return [container for container in self.containers if container is not sidecar]

    @property
    def long_running(self) -> tuple[WorkloadContainer, ...]:
        """Return the regular containers, then the native sidecars."""
        sidecars = (c for c in self.init_containers if c.restart_policy == "Always")
        return (*self.containers, *sidecars)

    def port_number(self, name: str) -> int | None:
        """Return the TCP port to which a Service resolves a name: the first, as in `FindPort`."""
        for container in self.long_running:
            for port in container.tcp_ports:
                if port.name == name and container is not self.sidecar:
                    return port.container_port
        return None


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
    strategy: UpdateStrategy = UpdateStrategy()


class WorkloadManifest(ApiStruct, frozen=True):
    """A StatefulSet or a Deployment."""

    kind: str = ""
    metadata: Metadata = Metadata()
    spec: WorkloadSpec = WorkloadSpec()


class ServiceRouting(ApiStruct, frozen=True):
    selector: dict[str, object] = field(default_factory=dict)
    cluster_ip: str = field(name="clusterIP", default="")
    publish_not_ready_addresses: bool = False
    ports: object = None


class ServiceManifest(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: ServiceRouting = ServiceRouting()


class AccountManifest(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    automount_service_account_token: object = True


class BindingManifest(ApiStruct, frozen=True):
    """A RoleBinding or a ClusterRoleBinding."""

    subjects: tuple[NamedEntry, ...] = ()


class BudgetScope(ApiStruct, frozen=True):
    selector: LabelSelector | None = None


class BudgetManifest(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: BudgetScope = BudgetScope()


class NetworkRules(ApiStruct, frozen=True):
    pod_selector: LabelSelector = LabelSelector()
    policy_types: tuple[str, ...] = ()
    ingress: tuple[dict[str, Any], ...] = ()
    egress: tuple[dict[str, Any], ...] = ()


class NetworkPolicyManifest(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: NetworkRules = NetworkRules()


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
