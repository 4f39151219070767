"""What a job's queue decides, in the same terms for Kueue, Volcano and KAI."""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple

import msgspec

from springtide.base.selectors import NodeSelectorRequirement
from springtide.base.taints import Toleration
from springtide.model.outlook import Outlook


class AdmissionState(StrEnum):
    """`WAITING` ends when other jobs do; `NEVER` takes a change to the job or the queue."""

    ADMITTED = "Admitted"
    WAITING = "Waiting"
    NEVER = "Never"
    UNKNOWN = "Unknown"


class QuotaShortfall(msgspec.Struct, frozen=True, kw_only=True):
    """The job needs `requested` of a resource, which is `missing` more than its queue can give.

    `holders` are the jobs that use this quota, as `namespace/name` and amount, largest first.
    Amounts are in the scheduler's units.
    """

    resource: str
    requested: int
    missing: int
    flavor: str = ""
    holders: tuple[tuple[str, int], ...] = ()


class PodSetUpdate(msgspec.Struct, frozen=True, kw_only=True):
    """What admission changes in the `pods` with these UIDs. `flavors` are only reported.

    `topology` is the name of the Topology by which Kueue places them, if their flavor has one and
    they have no nodes yet. `topology_request` is the JSON of that field of their Workload.
    `own_tolerations`, if set, are the only ones of the pods that count in the choice of nodes.
    With a topology, `node_requirements` select the nodes that Kueue has chosen. If it has found
    none, `has_other_flavors` says that new nodes of another flavor might do as well.
    Where pod sets share a node, `pod_requirements` say by UID which pods go there.
    With `has_request`, a ProvisioningRequest asks for their nodes.
    """

    pods: tuple[str, ...]
    node_selector: tuple[tuple[str, str], ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    node_requirements: tuple[NodeSelectorRequirement, ...] = ()
    removed_gates: tuple[str, ...] = ()
    flavors: tuple[str, ...] = ()
    topology: str = ""
    topology_request: bytes = b""
    has_other_flavors: bool = False
    pod_requirements: Mapping[str, tuple[NodeSelectorRequirement, ...]] = {}
    own_tolerations: tuple[Toleration, ...] | None = None
    has_request: bool = False


class Admission(msgspec.Struct, frozen=True, kw_only=True):
    """The decision of a `queue` of `system`, such as Kueue, on the `pods` with these UIDs.

    A job that is admitted in part has one record for each part.

    - `reason`: a clause that follows "it", such as "waits for Kueue's queue ml/main"
    - `remedy`: a sentence; for `NEVER`, the smallest change
    - `updates`, `caveat`: for `ADMITTED`; a caveat says what may still hold the pods back
    - `later_tolerations`: for held pods; those that any of their queue's flavors may add
    - `shortfalls`, `behind`: the quota that is lacking, or the job that blocks the queue
    - `limit`: what the `shortfalls` are of, if that is not simply the quota of `queue`
    - `eviction`: how Volcano may start it although it has to wait, as a clause
    - `enqueue_limit`: for `ADMITTED`; what keeps Volcano from enqueuing it until nodes are added
    - `cause`: for `NEVER`, the part of `reason` that does not name the queue, if there is one
    - `outlook`: for `NEVER`; a queue that is stopped may resume, and an absent one may be created
    - `quota_queue`: the queue that has the quota, if that is another: Kueue's ClusterQueue
    - `quote`: what the queue's own status says
    - `is_surplus`: for `WAITING`; the job starts without these pods, which are not created
    - `victims`: for `WAITING`; it is admitted once these jobs, as `Kind/namespace/name`, are evicted
    - `lacks_room`: there is quota, but no room in the topology. It is `ADMITTED` only for the
      planner to add nodes, or to explain why none would do.
    - `missing_kinds`: for `UNKNOWN`, the kubectl resources that the input lacks. Only then are
      the pods planned for, as if they were admitted unchanged.
    """

    state: AdmissionState
    system: str
    queue: str
    pods: tuple[str, ...]
    reason: str = ""
    remedy: str = ""
    updates: tuple[PodSetUpdate, ...] = ()
    later_tolerations: tuple[Toleration, ...] = ()
    shortfalls: tuple[QuotaShortfall, ...] = ()
    behind: str = ""
    caveat: str = ""
    quote: str = ""
    missing_kinds: tuple[str, ...] = ()
    cause: str = ""
    quota_queue: str = ""
    is_surplus: bool = False
    victims: tuple[str, ...] = ()
    lacks_room: bool = False
    limit: str = ""
    eviction: str = ""
    enqueue_limit: str = ""
    outlook: Outlook = Outlook.NEVER

    @property
    def flavors(self) -> tuple[str, ...]:
        """Return the flavors of all pod sets, sorted."""
        if not self.updates:
            return ()
        return tuple(sorted({name for update in self.updates for name in update.flavors}))

    @property
    def holds_pods(self) -> bool:
        """Return whether no node must be planned for the pods."""
        return self.state is not AdmissionState.ADMITTED and not self.missing_kinds


class Wait(msgspec.Struct, frozen=True, kw_only=True):
    """The jobs, as `namespace/name`, that are `ahead` of a waiting one in its queue.

    It starts once the running jobs `must_end` have ended. By the time limits of all jobs, it is
    admitted at `latest_start_s`, which is `within_s` from now, if no job overtakes it. That
    `is_bound` unless other jobs wait, which may take the quota of one that ends early.
    """

    ahead: tuple[str, ...] = ()
    is_bound: bool = True
    must_end: tuple[str, ...] = ()
    latest_start_s: float | None = None
    within_s: float = 0


class Race(msgspec.Struct, frozen=True, kw_only=True):
    """What Kueue's timing can change for a preemptor.

    It may evict more `victims`, named `Kind/namespace/name`, or lose what it has freed to the
    waiting job `winner`.
    """

    victims: tuple[str, ...] = ()
    winner: str = ""


class QueueName(NamedTuple):
    """A queue that has quota: a ClusterQueue of Kueue, or a Queue of Volcano."""

    system: str
    name: str


class QueueQuota(msgspec.Struct, frozen=True, kw_only=True):
    """The quota of one resource in a queue, or in one `flavor` of it.

    `available` is what one more job can get now, with borrowing; None without a limit. Such a job
    would get `node_selector` and `tolerations`. `problem` says why the queue admits nothing, or
    why that is unknown.
    """

    system: str
    queue: str
    resource: str
    used: int
    available: int | None
    flavor: str = ""
    node_selector: tuple[tuple[str, str], ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    node_requirements: tuple[NodeSelectorRequirement, ...] = ()
    problem: str = ""
