"""What an operator may choose about the objects of a workload, and what is taken where nothing is said."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.replicas.engine import selectors
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadManifest
from springtide.replicas.wire.workloads import SourcedObject

Document = dict[str, Any]
KubernetesVersion = tuple[int, int]

NAMESPACE_LABEL: Final = selectors.NAMESPACE_LABEL
"""The label by which the adapter knows the namespace of a sample."""
TOLERANCE_SINCE: Final[KubernetesVersion] = (1, 33)
TOLERANCE_ON_SINCE: Final[KubernetesVersion] = (1, 35)
"""Before it, the field is dropped unless the gate HPAConfigurableTolerance is on."""
STOP_S: Final = 30
"""How long a process takes to end after it has drained."""
PORT: Final = "metrics"
DEFAULT_ACCOUNTS: Final = ("", "default")


class MissingOptionError(SpringtideError):
    """Something must be chosen that nobody can choose for the operator; the message names the option."""


class ToleranceFallback(StrEnum):
    """How numbers are exact where an autoscaler cannot have a tolerance of its own."""

    CLUSTER_FLAG = "cluster-flag"
    EXECUTOR = "executor"


class ScaleDownBehavior(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """How an autoscaler shrinks a workload; not at all until it is allowed."""

    is_allowed: bool = False
    window_s: int = 60
    pods: int = 1
    period_s: int = 30


class ManifestOptions(msgspec.Struct, frozen=True, kw_only=True):
    """All of it; what is empty is found out by `settled`.

    `floor` is the highest index that holds state, None where nobody has said it. `grace_s_min` is the
    grace that the configuration says pods have, `met_by` the selector by which members meet in the
    cluster. A container that `has_hook` keeps its own preStop. Members that do not meet in the cluster
    and are not coordinated there are not `in_cluster` and need no rights; a hook `reaches` them unless
    their process keeps it to itself.

    If the member `is_sidecar`, its `app_containers` need the preStop hook too, except for the `hooked_containers`
    that have one. They use `prestop_number`, because the kubelet resolves port names per container.
    """

    namespace: str = ""
    selector: Mapping[str, Any] = {}
    met_by: Mapping[str, Any] = {}
    in_cluster: bool = True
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

    @property
    def has_tolerance(self) -> bool:
        """Return whether autoscalers of this cluster have a tolerance of their own."""
        return self.kubernetes >= TOLERANCE_SINCE


def resolve_options(
    choices: ManifestOptions,
    settings: ReplicaSettings,
    target: SourcedObject[WorkloadManifest] | None,
) -> ManifestOptions:
    """Return the choices with what the workload says in the place of what nobody did, or raise Unchosen."""
    name = settings.workload.name
    manifest = target.value if target is not None else WorkloadManifest()
    pod = manifest.spec.template.spec
    chosen = container_of(manifest, choices.container)
    account = "" if pod.service_account_name in DEFAULT_ACCOUNTS else pod.service_account_name
    start = choices.ordinals_start
    port = choices.prestop_port or choices.metrics_port
    others = tuple(
        each.name for each in pod.containers if each is not chosen and choices.is_sidecar
    )
    app_containers = choices.app_containers or others
    container = choices.container or (chosen.name if chosen is not None else name)
    if container in app_containers:
        raise MissingOptionError(
            f"--app-container {container} is the member's container: name the sidecar with --container."
        )
    return replace(
        choices,
        namespace=_namespace(choices.namespace, manifest, name),
        selector=choices.selector or _selector(manifest, choices.met_by, name),
        service_account=choices.service_account or account or name,
        container=container,
        ordinals_start=manifest.spec.ordinals.start if start is None else start,
        prestop_port=port,
        prestop_number=_port_number(chosen, port, choices.prestop_number) if app_containers else 0,
        is_native_sidecar=chosen in pod.init_containers,
        app_containers=app_containers,
        container_order=tuple(each.name for each in pod.containers),
        hooked_containers=tuple(each.name for each in pod.containers if each.lifecycle.pre_stop),
        has_hook=chosen is not None and bool(chosen.lifecycle.pre_stop),
    )


def container_of(manifest: WorkloadManifest, name: str) -> WorkloadContainer | None:
    """Return the container of the member: that of the name, or the first."""
    every = manifest.spec.template.spec.long_running
    return next((each for each in every if not name or each.name == name), None)


def _port_number(member: WorkloadContainer | None, port: str, default: int) -> int:
    declared = {each.name: each.container_port for each in member.ports} if member else {}
    number = int(port) if port.isdecimal() else declared.get(port, default)
    if not number:
        raise MissingOptionError(
            f'The preStop hook of the application needs the number of the port "{port}": '
            "pass it with --prestop-port."
        )
    return number


def _namespace(chosen: str, manifest: WorkloadManifest, name: str) -> str:
    found = chosen or manifest.metadata.namespace
    if not found:
        raise MissingOptionError(
            f"Nobody says which namespace {name} is in: give --namespace, or a --workload that says it."
        )
    return found


def _selector(
    manifest: WorkloadManifest, met_by: Mapping[str, Any], name: str
) -> Mapping[str, Any]:
    selector = manifest.spec.selector
    said: Document = {
        "matchLabels": dict(selector.match_labels),
        "matchExpressions": [
            {
                "key": each.key,
                "operator": each.operator,
                **({"values": [*each.values]} if each.values else {}),
            }
            for each in selector.match_expressions
        ],
    }
    found = {key: each for key, each in said.items() if each} or met_by
    if not found:
        raise MissingOptionError(
            f"Nobody says which pods are {name}'s: give --selector as in app={name}, or --workload."
        )
    return found
