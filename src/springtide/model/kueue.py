"""Kueue's queues, flavors and Workloads. Amounts are in the scheduler's units."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.base.selectors import NOTHING, Selector
from springtide.base.taints import Taint, Toleration
from springtide.model.pod import PodSpec
from springtide.model.resources import AmountList, Resources

FlavorResource = tuple[str, str]
"""The names of a flavor and a resource, which together have a quota."""

NEVER: Final = "Never"
MULTIKUEUE: Final = "kueue.x-k8s.io/multikueue"
PROVISIONING: Final = "kueue.x-k8s.io/provisioning-request"
CAPACITY_BUFFER: Final = "kueue.x-k8s.io/capacity-buffer"


class Quota(msgspec.Struct, frozen=True, kw_only=True):
    nominal: int = 0
    borrowing_limit: int | None = None
    lending_limit: int | None = None


class Cohort(msgspec.Struct, frozen=True, kw_only=True):
    parent: str = ""
    weight: float = 1
    quotas: Mapping[FlavorResource, Quota] = {}
    unmodelled: str = ""


class ResourceGroup(msgspec.Struct, frozen=True):
    """Resources that a pod set gets from the same flavor, and the flavors in order."""

    resources: frozenset[str]
    flavors: tuple[str, ...]


class ClusterQueue(msgspec.Struct, frozen=True, kw_only=True):
    """A ClusterQueue.

    - `avoids_borrowing`, `avoids_preemption`: the search goes on past a flavor that needs it
    - `prefers_preemption`: a flavor that needs preemption is better than one that needs borrowing
    - `borrowing_threshold`: the highest priority that it `preempts_to_borrow`
    - `checks`: the flavors to which each admission check applies; none stands for all
    - `reserved`, `pending`: from the status; `reserved` is None without one
    - `inactive`: Kueue's message if the queue's Active condition is false
    - `unmodelled`: a field or annotation whose effect on admission is not predicted
    """

    name: str
    cohort: str = ""
    weight: float = 1
    groups: tuple[ResourceGroup, ...] = ()
    quotas: Mapping[FlavorResource, Quota] = {}
    namespaces: Selector = NOTHING
    is_strict_fifo: bool = False
    stop_policy: str = ""
    avoids_borrowing: bool = False
    avoids_preemption: bool = True
    prefers_preemption: bool = False
    preempts_within: str = NEVER
    reclaims: str = NEVER
    preempts_to_borrow: bool = False
    borrowing_threshold: int | None = None
    orders_by_usage: bool = False
    has_fair_share: bool = False
    checks: Mapping[str, frozenset[str]] = {}
    reserved: Mapping[FlavorResource, int] | None = None
    pending: int = 0
    inactive: str = ""
    unmodelled: str = ""

    @property
    def flavors(self) -> tuple[str, ...]:
        return tuple(flavor for group in self.groups for flavor in group.flavors)


class LocalQueue(msgspec.Struct, frozen=True, kw_only=True):
    cluster_queue: str
    stop_policy: str = ""


class Flavor(msgspec.Struct, frozen=True, kw_only=True):
    node_labels: tuple[tuple[str, str], ...] = ()
    taints: tuple[Taint, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    topology: str = ""


class TopologyNeed(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The level of the one domain that a pod set needs or prefers, and its slices' levels and sizes."""

    required: str = ""
    preferred: str = ""
    slices: tuple[tuple[str, int], ...] = ()


class PodSet(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """`count` equal pods, of which Kueue may admit as few as `min_count`.

    - `requests`: one pod's, after Kueue's transformations, if Kueue has recorded them
    - `levels`: the topology levels that it names; None if it requests no topology
    - `group`: pod sets of one group get the same flavors
    - `topology_request`: the JSON of that field
    """

    name: str
    count: int
    spec: PodSpec
    min_count: int | None = None
    requests: AmountList | None = None
    levels: tuple[str, ...] | None = None
    group: str = ""
    topology: TopologyNeed = TopologyNeed()
    topology_request: bytes = b""


class PodSetAssignment(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The quota of `count` pods of a pod set. `topology_assignment` is the JSON of that field."""

    name: str
    count: int
    usage: tuple[tuple[FlavorResource, int], ...]
    topology_assignment: bytes = b""

    @property
    def flavors(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(flavor for (flavor, _), _ in self.usage))


class Workload(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """An unfinished job as Kueue sees it. `cluster_queue` is where it holds quota, if it does.

    - `queued`: the time that orders it in its queue; empty for a job that is not submitted yet
    - `may_be_queued`: the other time that may order it, if the input lacks Kueue's Configuration
    - `refusal`: why Kueue does not consider it for now, as a clause
    - `message`: Kueue's reason for not admitting it
    - `pending_checks`: the admission checks that are not ready, with their messages
    - `is_elastic`: it replaces a Workload of its job that has another size
    - `is_preempting`: Kueue has found its victims, and waits for them
    - `has_default_class`: its priority is that of the WorkloadPriorityClass `default`
    - `unmodelled`: a field or annotation whose effect on admission is not predicted
    - `reserved_at`, `admitted_at`: when it got its quota, and when it passed its checks too
    - `evicted_at`: when Kueue began to evict it
    - `preempted_for`: the UID of the Workload for which Kueue has preempted it
    - `limit_s`: how long it may still run, counted from its admission
    """

    namespace: str
    name: str
    queue: str
    pod_sets: tuple[PodSet, ...]
    priority: int = 0
    queued: str = ""
    may_be_queued: str = ""
    job: str = ""
    job_kind: str = ""
    owner_uids: tuple[str, ...] = ()
    is_active: bool = True
    refusal: str = ""
    message: str = ""
    cluster_queue: str = ""
    assignments: tuple[PodSetAssignment, ...] = ()
    is_admitted: bool = False
    are_pods_ready: bool = False
    pending_checks: tuple[tuple[str, str], ...] = ()
    is_elastic: bool = False
    is_preempting: bool = False
    has_default_class: bool = False
    unmodelled: str = ""
    is_evicted: bool = False
    preempted_for: str = ""
    uid: str = ""
    reserved_at: str = ""
    admitted_at: str = ""
    evicted_at: str = ""
    limit_s: int | None = None

    @property
    def has_quota(self) -> bool:
        return self.is_admitted or bool(self.cluster_queue)

    @property
    def label(self) -> str:
        """Return `namespace/name` of its job."""
        return f"{self.namespace}/{self.job or self.name}"

    @property
    def full_label(self) -> str:
        """Return `Kind/namespace/name` of its job."""
        return f"{self.job_kind}/{self.label}"


class HeldJob(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A stored job without pods, which Kueue has rejected and will not be said to admit.

    `pods` has the keys of the pods that it would get. Those are manifests only if it `is_expanded`.
    """

    workload: Workload
    pods: tuple[str, ...]
    is_expanded: bool


class AdmissionCheck(msgspec.Struct, frozen=True, kw_only=True):
    controller: str
    is_active: bool = True


class Transformation(msgspec.Struct, frozen=True, kw_only=True):
    """Charges `outputs` for each unit of a resource, times the request for `multiply_by`."""

    outputs: Resources = ()
    multiply_by: str = ""
    replaces: bool = False


class KueueConfig(msgspec.Struct, frozen=True, kw_only=True):
    """What admission depends on in Kueue's Configuration.

    `frameworks` and `namespaces` are None for those of a default installation. `problem` says why
    no admission can be predicted. It `limits_recovery` if a job that has lost its pods is evicted
    after a timeout. It `gives_default_priority` if a job without a class gets the class `default`.

    `device_resources` has the resource that is charged for each DeviceClass, or '' if Kueue does not
    charge its devices by their number. It `maps_extended` if that also applies to a request for a
    class's extended resource.
    """

    excluded_prefixes: tuple[str, ...] = ()
    transformations: Mapping[str, Transformation] = {}
    device_resources: Mapping[str, str] = {}
    accepts_claims: bool = True
    maps_extended: bool = True
    gives_default_priority: bool = True
    ignores_undeclared: bool = False
    has_fair_sharing: bool = False
    blocks_until_ready: bool = False
    limits_recovery: bool = True
    requeues_by_creation: bool = False
    manages_unlabelled: bool = False
    frameworks: frozenset[str] | None = None
    namespaces: Selector | None = None
    problem: str = ""


class KueueObjects(msgspec.Struct, frozen=True, kw_only=True):
    """Kueue's objects by name. LocalQueues are keyed by namespace and name.

    - `topologies`: the node labels of the levels, widest first
    - `malformed`: what is wrong with each unusable object, by `Kind/[namespace/]name`
    - `unusable_queues`: the ClusterQueues whose quota depends on such an object, and its problem
    - `unusable_jobs`: the problem of each job whose Workload is malformed, by UID
    - `has_changes`: a manifest adds or changes a queue, cohort or flavor
    """

    cluster_queues: Mapping[str, ClusterQueue] = {}
    local_queues: Mapping[tuple[str, str], LocalQueue] = {}
    cohorts: Mapping[str, Cohort] = {}
    flavors: Mapping[str, Flavor] = {}
    topologies: Mapping[str, tuple[str, ...]] = {}
    priorities: Mapping[str, int] = {}
    checks: Mapping[str, AdmissionCheck] = {}
    workloads: tuple[Workload, ...] = ()
    malformed: Mapping[str, str] = {}
    unusable_queues: Mapping[str, str] = {}
    unusable_jobs: Mapping[str, str] = {}
    has_changes: bool = False
