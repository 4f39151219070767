"""Options of manifest generation, and their defaults."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.replicas.engine import selectors
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadManifest
from springtide.replicas.wire.workloads import AUTOSCALER, SourcedObject

Document = dict[str, Any]
KubernetesVersion = tuple[int, int]

NAMESPACE_LABEL: Final = selectors.NAMESPACE_LABEL
"""The label from which the adapter reads a sample's namespace."""
TOLERANCE_SINCE: Final[KubernetesVersion] = (1, 33)
TOLERANCE_ON_SINCE: Final[KubernetesVersion] = (1, 35)
"""Earlier versions drop the field unless the HPAConfigurableTolerance gate is enabled."""
STOP_S: Final = 30
"""Time for a process to exit after draining."""
PORT: Final = "metrics"
DEFAULT_ACCOUNTS: Final = ("", "default")


class MissingOptionError(SpringtideError):
    """A required option has no default; the message names it."""


class ToleranceFallback(StrEnum):
    """How to scale exactly on clusters without a per-HPA tolerance."""

    CLUSTER_FLAG = "cluster-flag"
    EXECUTOR = "executor"


class ScaleDownBehavior(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    is_allowed: bool = False
    window_s: int = 60
    pods: int = 1
    period_s: int = 30


class ManifestOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Command-line options; `resolve_options` fills in the empty ones.

    - `floor`: the highest index that holds state, if known.
    - `grace_s_min`: the configured `controller.stopGrace`.
    - `met_by`: the pod selector of the Kubernetes store.
    - `in_cluster`: members use the Kubernetes API for more than their hook.
    - `uses_etcd`: members register in etcd, so they do not annotate their pods.
    - `reaches`: the kubelet can reach the preStop endpoint.
    - `has_hook`: the member's container has its own preStop hook, which is kept.
    - `needs_probe`: a sidecar's container gets a readiness probe, unless it has one.
    - `has_ready_url`: the application decides when its member is Ready, and may wait for peers.
    - `app_containers`: containers next to a sidecar, which need the hook too unless they are in
      `hooked_containers`. They use `prestop_number`, because the kubelet resolves port names per
      container.
    - `is_light`: the sidecar has no configuration, and the count stays with the user's autoscaler.
    - `uses_token`: the member reads the pod's API token; with `mounts_token`, the patch mounts it.
    - `uses_keda`: KEDA applies the count, which it reads from `prometheus`.
    - `scaled_object`: the name of the one that the workload has, since KEDA accepts no second.
    - `without`: the kinds that are not printed.
    - `hook_queries`: further parameters of a container's hook.
    - `has_private_token`: only the member's container has the account's token.
    - `turns_token_off`: the patch takes the token from the other containers.
    - `leader_scales`: the leading sidecar sets the count, without Prometheus or an autoscaler.
    """

    namespace: str = ""
    selector: Mapping[str, Any] = {}
    met_by: Mapping[str, Any] = {}
    in_cluster: bool = True
    uses_etcd: bool = False
    reaches: bool = True
    service_account: str = ""
    container: str = ""
    ordinals_start: int | None = None
    kubernetes: KubernetesVersion = TOLERANCE_ON_SINCE
    fallback: ToleranceFallback | None = None
    floor: int | None = None
    scale_down: ScaleDownBehavior = ScaleDownBehavior()
    metrics_port: str = PORT
    prestop_port: str = ""
    has_hook: bool = False
    needs_probe: bool = False
    probe_port: str = ""
    has_ready_url: bool = False
    stop_s: int = STOP_S
    grace_s_min: int = 0
    monitor_labels: Mapping[str, str] = {}
    ca_bundle: bytes = b""
    is_sidecar: bool = False
    is_native_sidecar: bool = False
    app_containers: tuple[str, ...] = ()
    hooked_containers: tuple[str, ...] = ()
    container_order: tuple[str, ...] = ()
    prestop_number: int = 0
    uses_custom_metrics: bool = False
    is_light: bool = False
    metrics_number: int = 0
    uses_token: bool = False
    mounts_token: bool = False
    uses_keda: bool = False
    scaled_object: str = ""
    prometheus: PrometheusEntry | None = None
    without: tuple[str, ...] = ()
    hook_queries: Mapping[str, str] = {}
    has_private_token: bool = False
    turns_token_off: bool = False
    leader_scales: bool = False

    @property
    def grants_role(self) -> bool:
        """Whether the printed objects give the account a right."""
        return "RoleBinding" not in self.without

    @property
    def autoscaler(self) -> str:
        """The kind of the autoscaler that is printed, if any. It would conflict with an executor."""
        kind = "ScaledObject" if self.uses_keda else AUTOSCALER
        has_other = (
            self.is_light or self.leader_scales or self.fallback is ToleranceFallback.EXECUTOR
        )
        return "" if has_other or kind in self.without else kind

    @property
    def has_tolerance(self) -> bool:
        """Whether the cluster supports a per-HPA tolerance."""
        return self.kubernetes >= TOLERANCE_SINCE


def resolve_options(
    choices: ManifestOptions,
    settings: ReplicaSettings,
    target: SourcedObject[WorkloadManifest] | None,
) -> ManifestOptions:
    """Fill in unset options from the workload manifest, or raise MissingOptionError."""
    name = settings.workload.name
    manifest = target.value if target is not None else WorkloadManifest()
    pod = manifest.spec.template.spec
    member = container_of(manifest, choices.container)
    account = "" if pod.account in DEFAULT_ACCOUNTS else pod.account
    start = choices.ordinals_start
    port = choices.prestop_port or choices.metrics_port
    others = tuple(
        candidate.name
        for candidate in pod.containers
        if candidate is not member and choices.is_sidecar
    )
    app_containers = choices.app_containers or others
    container = choices.container or (member.name if member is not None else name)
    if container in app_containers:
        raise MissingOptionError(
            f"--app-container {container} is the member's container: name the sidecar with --container."
        )
    # An embedded member serves no probe. A sidecar without URLs is known only by its command.
    runs_sidecar = choices.is_sidecar or (member is not None and member is pod.sidecar)
    has_probe = member is not None and bool(member.readiness_probe)
    return replace(
        choices,
        namespace=_namespace(choices, manifest, name),
        grace_s_min=max(choices.grace_s_min, pod.termination_grace_period_seconds if target else 0),
        selector=choices.selector or _selector(manifest, choices.met_by, name),
        service_account=choices.service_account or account or name,
        container=container,
        ordinals_start=manifest.spec.ordinals.start if start is None else start,
        prestop_port=port,
        prestop_number=_port_number(member, port, choices.prestop_number) if app_containers else 0,
        is_native_sidecar=member in pod.init_containers,
        app_containers=app_containers,
        container_order=tuple(candidate.name for candidate in pod.containers),
        hooked_containers=tuple(
            candidate.name for candidate in pod.containers if candidate.lifecycle.pre_stop
        ),
        probe_port=_probe_port(member, choices),
        has_hook=member is not None and bool(member.lifecycle.pre_stop),
        needs_probe=choices.needs_probe and runs_sidecar and not has_probe,
    )


def object_name(name: str, options: ManifestOptions) -> Document:
    """Return a name with the namespace, if that is known."""
    return {"name": name, **({"namespace": options.namespace} if options.namespace else {})}


def container_of(manifest: WorkloadManifest, name: str) -> WorkloadContainer | None:
    """Return the named container. Without a name, return the sidecar, or else the first one."""
    pod = manifest.spec.template.spec
    if not name and pod.sidecar is not None:
        return pod.sidecar
    containers = pod.long_running
    return next((container for container in containers if not name or container.name == name), None)


def _probe_port(member: WorkloadContainer | None, choices: ManifestOptions) -> str:
    """A probe on a name that its own container lacks would keep the pod unready."""
    if member is None or any(port.name == choices.metrics_port for port in member.ports):
        return choices.metrics_port
    return str(choices.metrics_number or choices.metrics_port)


def _port_number(member: WorkloadContainer | None, port: str, default: int) -> int:
    declared = {entry.name: entry.container_port for entry in member.ports} if member else {}
    number = int(port) if port.isdecimal() else declared.get(port, default)
    if not number:
        raise MissingOptionError(
            f'The preStop hook of the application needs the number of the port "{port}": '
            "pass it with --prestop-port."
        )
    return number


def _namespace(choices: ManifestOptions, manifest: WorkloadManifest, name: str) -> str:
    namespace = choices.namespace or manifest.metadata.namespace
    # Only queries and alerts must name it. Otherwise Helm or kubectl fills it in.
    if not namespace and not choices.is_light and not choices.leader_scales:
        raise MissingOptionError(
            f"The namespace of {name} is unknown: pass --namespace, or set it in the workload."
        )
    return namespace


def _selector(
    manifest: WorkloadManifest, store_selector: Mapping[str, Any], name: str
) -> Mapping[str, Any]:
    selector = manifest.spec.selector
    fields: Document = {
        "matchLabels": dict(selector.match_labels),
        "matchExpressions": [
            {
                "key": expression.key,
                "operator": expression.operator,
                **({"values": [*expression.values]} if expression.values else {}),
            }
            for expression in selector.match_expressions
        ],
    }
    resolved = {key: value for key, value in fields.items() if value} or store_selector
    if not resolved:
        raise MissingOptionError(
            f"The pod selector of {name} is unknown: pass --selector (for example app={name}) or "
            "--workload."
        )
    return resolved
