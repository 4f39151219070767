"""The Pod record and its parts.

`PodSpec` holds the scheduling fields that the replicas of a workload share. Decoders intern it, so
equal specs can be compared by identity. `Pod` adds the per-pod fields.
"""

from collections.abc import Mapping

import msgspec

from springtide.base.patterns import lazy_pattern
from springtide.base.selectors import NodeSelectorTerm
from springtide.base.taints import Toleration
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.preferences import NO_PREFERENCES, Preferences
from springtide.model.resources import Resources
from springtide.model.volumes import Volume
from springtide.model.workload_facts import BATCH, BUILT_IN_FACTS, WorkloadFacts

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
UNSCHEDULABLE = "Unschedulable"
EXTENDED_CLAIM = "<extended-resources>"
"""Stands for the name of the claim that kube-scheduler makes for a pod's extended resources."""
"""The reason of a pod for which autoscalers add nodes."""
ALL_PEERS = 0
"""The minimum of a group that needs every one of its pods."""
_ALLOCATION_FAILED = "UnexpectedAdmissionError"
_KUBELET_REJECTION = lazy_pattern(r"OutOf.*|.*(Admission|Affinity|Alignment)Error|NodeAffinity")


class HostPort(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A host port; an empty address is normalized to `0.0.0.0`."""

    host_ip: str = "0.0.0.0"  # noqa: S104 - the wildcard of the API, nothing is bound here
    protocol: str = "TCP"
    port: int


class Container(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A container's resources; a sidecar is an init container that keeps running."""

    name: str
    requests: Resources = ()
    limits: Resources = ()
    host_ports: tuple[HostPort, ...] = ()
    is_sidecar: bool = False


class PodClaim(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """An entry of `spec.resourceClaims`, which refers to a claim or a template.

    `containers` are those that name it in `resources.claims`.
    """

    name: str
    claim: str = ""
    template: str = ""
    containers: tuple[str, ...] = ()


class PodSpec(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """The scheduling fields of a pod. Hashable; equal replicas share one object.

    `required_node_terms` is None without required node affinity (all nodes match), and empty if the
    affinity has no terms (no node matches). `neighbours` holds the inter-pod constraints. The
    kubelet must declare all `required_features`. `fields` lists API fields that are set but not
    evaluated, such as `volumes.disk`, so that reports can mention them. `unknown_fields` has
    the paths, below `spec`, of those that Springtide does not know and that may decide its node.
    """

    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    overhead: Resources = ()
    requests: Resources = ()
    limits: Resources = ()
    node_selector: tuple[tuple[str, str], ...] = ()
    required_node_terms: tuple[NodeSelectorTerm, ...] | None = None
    tolerations: tuple[Toleration, ...] = ()
    scheduler_name: str = "default-scheduler"
    priority: int = 0
    may_preempt: bool = True
    scheduling_gates: tuple[str, ...] = ()
    volumes: tuple[Volume, ...] = ()
    required_features: tuple[str, ...] = ()
    neighbours: InterPodConstraints = NO_INTER_POD_CONSTRAINTS
    device_claims: tuple[PodClaim, ...] = ()
    fields: tuple[str, ...] = ()
    unknown_fields: tuple[str, ...] = ()
    has_request: bool = False
    """A ProvisioningRequest asks for its node. It is set only where a pool needs one."""
    is_own: bool = False
    """It is a pod of Springtide's chart."""


class Owner(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The controller of a pod, from its owner reference with `controller: true`."""

    kind: str
    name: str
    uid: str


class ContainerResize(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A container's resources as reported by the kubelet; None if not reported."""

    name: str
    allocated: Resources | None = None
    actuated: Resources | None = None


class PodResize(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The in-place resize status of a pod (KEP-1287; pod level: KEP-5419)."""

    containers: tuple[ContainerResize, ...] = ()
    allocated: Resources | None = None
    actuated: Resources | None = None
    is_infeasible: bool = False


class GangLink(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A pod's reference to a gang: API group, name and optional task.

    Each `replica` is a separate gang of the same name. `minimum` is the unparsed gang size from the
    pod's annotation, if any. A pod that `is_deferred` is created only after another member runs.
    `workload` is set, as `Kind.group`, if the gang is defined by a workload that was not found.
    A link that `is_mark` repeats what the gang scheduler has derived from the workload.
    """

    api: str
    name: str
    task: str = ""
    replica: str = ""
    minimum: str = ""
    is_deferred: bool = False
    workload: str = ""
    is_mark: bool = False

    @property
    def has_minimum(self) -> bool:
        """Return whether the pod's annotations define the gang, so that it needs no pod group."""
        return (self.api == "springtide.io" and not self.workload) or bool(self.minimum)


class StatusReason(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Why the kubelet rejected a pod, or why `container` is waiting."""

    reason: str
    message: str = ""
    container: str = ""


class ContainerExit(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """How one run of a container has ended."""

    code: int
    reason: str = ""
    message: str = ""
    started: str = ""
    finished: str = ""


class ContainerStatus(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A container that is `waiting` for a reason, `is_running` since it `started`, or has exited.

    `last_exit` is the end of its latest run that is over. One that `is_starting_up` has yet to pass
    its startup probe, which gives it `startup_s` seconds, or 0 if that is unknown.
    """

    name: str
    is_init: bool = False
    waiting: str | None = None
    is_running: bool = False
    started: str = ""
    last_exit: ContainerExit | None = None
    restarts: int = 0
    is_ready: bool | None = None
    is_starting_up: bool = False
    startup_s: int = 0

    @property
    def has_exited(self) -> bool:
        return self.last_exit is not None and self.waiting is None and not self.is_running


class PodReport(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A false condition of a pod, other than those that Kubernetes itself writes."""

    reason: str
    message: str
    since: str


class Pod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A pod; `node_name` is empty until it is bound.

    - `started`: the start time in UTC with second precision, so it sorts as a string; empty until a
      kubelet accepts the pod.
    - `scheduled_reason`, `scheduled_message`, `scheduled_since`: a false PodScheduled condition.
    - `bound`: when PodScheduled became true.
    - `ready`, `ready_since`: the status of the Ready condition, and its time; empty without one.
    - `status_reason`: set only if the pod is not ready.
    - `container_statuses`: set only if the pod is not ready, or a container has restarted.
    - `privileged`: the names of its privileged containers; set only if the pod has failed.
    - `reports`: set only if the pod is not bound.
    - `is_preempted`: the pod is terminating because of preemption.
    - `made_claims`: generated ResourceClaims by pod claim name; an empty one was not needed.
      The one for extended resources that a DeviceClass supplies is under `EXTENDED_CLAIM`.
    - `gang_links`: gang references; the first that resolves is used.
    - `operator_facts`: set only if an operator adds to what the owner's kind says; read `facts`.
    - `preferences`: populated only when decoding for scoring.
    - `deleted`, `grace_s`: the deletion timestamp and the termination grace period.
    - `local_volumes`: the names of hostPath and disk-backed emptyDir volumes.
    - `has_visible_devices`: a container's NVIDIA_VISIBLE_DEVICES names GPUs, or has an unknown value.
    - `peers_min`: how many pods its launcher waits for, itself included, or `ALL_PEERS`; set only
      if the pod is not bound, and its command or environment says so.
    """

    namespace: str
    name: str
    uid: str
    spec: PodSpec
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    owner: Owner | None = None
    node_name: str = ""
    nominated_node: str = ""
    phase: str = "Pending"
    created: str = ""
    started: str = ""
    scheduled_reason: str = ""
    scheduled_message: str = ""
    scheduled_since: str = ""
    bound: str = ""
    ready: str = ""
    ready_since: str = ""
    status_reason: StatusReason | None = None
    container_statuses: tuple[ContainerStatus, ...] = ()
    privileged: tuple[str, ...] = ()
    reports: tuple[PodReport, ...] = ()
    is_terminating: bool = False
    is_preempted: bool = False
    is_init_done: bool = False
    resize: PodResize | None = None
    made_claims: tuple[tuple[str, str], ...] = ()
    gang_links: tuple[GangLink, ...] = ()
    preferences: Preferences = NO_PREFERENCES
    # Read by the scopes of a ResourceQuota.
    priority_class: str = ""
    has_deadline: bool = False
    # Read by scale-down.
    deleted: str = ""
    grace_s: int | None = None
    local_volumes: tuple[str, ...] = ()
    has_visible_devices: bool = False
    operator_facts: WorkloadFacts | None = None
    peers_min: int | None = None

    @property
    def facts(self) -> WorkloadFacts:
        """Return what kind of workload the pod belongs to."""
        if self.operator_facts is not None:
            return self.operator_facts
        return BUILT_IN_FACTS.get(self.owner.kind, BATCH) if self.owner else BATCH

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def is_finished(self) -> bool:
        """Return whether the pod is in a terminal phase and holds no resources."""
        return self.phase in {"Succeeded", "Failed"}

    @property
    def is_starting(self) -> bool:
        """Return whether a bound pod has yet to start."""
        # A hand-written pod has no phase either, but no kubelet or API server has reported on it.
        return self.phase == "Pending" and bool(self.created or self.ready or self.status_reason)

    @property
    def is_rejected_by_kubelet(self) -> bool:
        """Return whether the pod has failed because the kubelet of its node did not admit it."""
        status = self.status_reason
        if self.phase != "Failed" or status is None:
            return False
        is_known = _KUBELET_REJECTION.fullmatch(status.reason) is not None
        return is_known or status.message.startswith("Pod was rejected")

    @property
    def has_failed_allocation(self) -> bool:
        """Return whether the kubelet rejected the pod because it could not allocate its devices."""
        status = self.status_reason
        return self.phase == "Failed" and status is not None and status.reason == _ALLOCATION_FAILED

    @property
    def is_daemon(self) -> bool:
        """Return whether a DaemonSet owns the pod (or it is marked as if one did)."""
        marked = self.annotations.get("cluster-autoscaler.kubernetes.io/daemonset-pod") == "true"
        return marked or (self.owner is not None and self.owner.kind == "DaemonSet")

    @property
    def is_mirror(self) -> bool:
        """Return whether the pod mirrors a static pod of its kubelet."""
        return MIRROR_ANNOTATION in self.annotations
