"""The `why` report, from which every output format is rendered.

Its JSON form (`springtide.io/v1alpha1`, kind `Why`) is public. It contains the explanatory text, so
that tables, JSON and events use the same wording.
"""

from enum import StrEnum
from typing import Final, Literal

import msgspec

from springtide.apps.plan.report import ReusedNode
from springtide.engine.explain.changes import ChangeKind, ObstacleKind
from springtide.model.outlook import Outlook
from springtide.state.reporting.sections import (
    ExtenderReport,
    GangPlaces,
    GroupVerdict,
    InputReport,
    NotEvaluated,
    ProblemReport,
)

NO_CHANGE: Final = "No single change was found that lets it fit."


class State(StrEnum):
    """A pod's scheduling state. The values are public API."""

    RUNNING = "Running"
    WAITING = "Waiting"
    NOMINATED = "Nominated"
    GATED = "Gated"
    DELETED = "Deleted"
    FINISHED = "Finished"
    DENIED = "Denied"
    QUEUED = "Queued"
    RESERVED = "Reserved"
    STARTING = "Starting"
    REJECTED = "Rejected"


class Verdict(StrEnum):
    """When all pods of a job start. The values are public API."""

    SCHEDULED = "Scheduled"
    STARTS_NOW = "StartsNow"
    AFTER_SCALE_UP = "StartsAfterScaleUp"
    AFTER_PREEMPTION = "StartsAfterPreemption"
    WAITS_FOR_QUOTA = "WaitsForQuota"
    WAITS_FOR_NODES = "WaitsForNodes"
    WAITS_FOR_PODS = "WaitsForPods"
    NEVER = "Never"
    UNKNOWN = "Unknown"


STARTING: Final = frozenset({Verdict.SCHEDULED, Verdict.STARTS_NOW})
GETTING_ROOM: Final = frozenset({Verdict.STARTS_NOW, Verdict.AFTER_SCALE_UP})
"""The verdicts on pending pods that start while all other pods keep running."""
WAITING: Final = frozenset({Verdict.WAITS_FOR_QUOTA, Verdict.WAITS_FOR_NODES})
"""The verdicts on pending pods that start once other pods have ended."""
VERDICT_TITLES: Final = {
    Verdict.NEVER: "Never starts",
    Verdict.WAITS_FOR_NODES: "Waits for nodes",
    Verdict.WAITS_FOR_QUOTA: "Waits for quota",
    Verdict.WAITS_FOR_PODS: "Waits for its pods",
    Verdict.UNKNOWN: "Unknown",
    Verdict.AFTER_SCALE_UP: "Needs new nodes",
    Verdict.AFTER_PREEMPTION: "Preempts others",
    Verdict.STARTS_NOW: "Starts now",
    Verdict.SCHEDULED: "Scheduled",
}
"""The most urgent comes first."""
STUCK: Final = "Stuck"
"""The title of a job with an overdue step, whatever its verdict."""


def without_subject(answer: str) -> str:
    """Return what follows the "It" that starts an answer, to put a name in its place."""
    return answer.removeprefix("It ")


class DeviceReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A device, its free resources, and the first check that rejects it, if any."""

    family: str
    id: str
    type: str
    reason: str
    memory_free: int = msgspec.field(name="memoryFreeMiB")
    memory: int = msgspec.field(name="memoryMiB")
    cores_free: int
    cores: int
    slots_free: int
    slots: int


class NodeDevices(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The evaluated devices of one node."""

    node: str
    devices: tuple[DeviceReport, ...]


class NodesVerdict(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Nodes with the same result: the pod fits, or the filter `rule` rejects it.

    `reason` is the filter's message, and `sentence` adds figures. `devices` is set with
    `--all-nodes`, unless a scheduler filter rejects the node first.
    """

    nodes: tuple[str, ...]
    fits: bool
    rule: str = ""
    reason: str = ""
    sentence: str = ""
    devices: tuple[NodeDevices, ...] = ()


class MoveReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod to evict from the node `source`; its replacement fits the node `destination`."""

    pod: str
    source: str
    destination: str


class ChangeReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A change that would let the pod fit, verified against all filters.

    `text` describes it. `subject` changes from `before` to `after`, where applicable. The pod then
    fits `node`; `pods` would be evicted. `moves` has their destinations, in the order to follow.
    `command` makes the change, and is quoted for a POSIX shell. If the pod would leave the nodes
    that it selects, `pool` is where it would run.
    """

    kind: ChangeKind
    text: str
    subject: str
    before: str = ""
    after: str = ""
    node: str = ""
    pods: tuple[str, ...] = ()
    moves: tuple[MoveReport, ...] = ()
    command: str = ""
    pool: str = ""


class PodDemand(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`pods` that each request an `amount` of a device `resource`, or else of `cpu` in millicores.

    `model` is set if all nodes that they may use have the same GPUs. Claimed devices count under
    the resource of their DeviceClass, and claims without a number of accelerators as
    `resourceClaims`. `text` is one pod's request in words, such as "8 H100".
    """

    pods: int
    resource: str
    amount: int
    model: str = ""
    text: str = ""


class ObstacleReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What keeps a pod off the `nodes` that come nearest to taking it; `text` is a clause.

    For a shortage, the nearest `node` has `free` of its `allocatable` `resource`, of which the pod
    `requested` more. A new node of `group` would help, but for its `limit`. `fault` is set if no
    autoscaler is known to add a node that helps, and the repair of another node's devices would.
    """

    kind: ObstacleKind
    text: str
    nodes: int = 0
    node: str = ""
    resource: str = ""
    requested: int = 0
    free: int = 0
    allocatable: int = 0
    group: str = ""
    limit: str = ""
    fault: str = ""
    evidence: tuple[str, ...] = ()


class Advice(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A sentence that says what would help, and the `command` for it, if one is safe."""

    kind: str
    text: str
    command: str = ""


class WastedDevices(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`pods` that hold devices in vain, without which a job starts. `text` advises stopping them."""

    text: str
    pods: tuple[str, ...]


class CauseReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What decides a verdict, as a sentence and as facts. More kinds may be added.

    `obstacle` is what keeps `pod` off the nodes: as they are, or if nothing else ran for `Never`.
    `key` stays the same while the cause does. A later release may tell more causes apart.
    """

    kind: str
    text: str
    pod: str = ""
    obstacle: ObstacleReport | None = None
    key: str = ""


class OverdueStep(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A step that is overdue or was refused. More roles may be added.

    The `actor` is an `Operator`, `Queue`, `Scheduler`, `Provisioner`, `Kubelet` or `Holder`.
    `since` is given for a job, if it is known. `message` is the actor's latest word.
    """

    role: str
    actor: str
    since: str = ""
    message: str = ""


class TimelineEntry(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What happened to an `object`, named `Kind/namespace/name`, or what was reported about it.

    It happened `count` times, last at this `time`. `actor` is empty if the input does not show it.
    """

    time: str
    actor: str = ""
    object: str
    text: str
    count: int = 1


class PodWhy(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One pod, or several with the same explanation.

    `answer` is the headline, and `chain` adds the reasons and the smallest change. `message` is the
    predicted kube-scheduler message, and `last_message` the pod's actual PodScheduled condition.
    `changes` are in the order to try them. `remedy` is set if a configuration blocks the pod or a kind
    of node is missing. `fits` is false while the pod's gang is below its minimum. `obstacle`
    is set if no node takes the pod. A pod never `fits` with an `overdue` step, nor with a `failure`:
    it has failed, keeps crashing or reports an error. `wasted` comes before the `changes`, and is
    searched for only if the pod was asked about apart from its job.
    """

    pods: tuple[str, ...]
    state: State
    fits: bool
    node: str = ""
    answer: str
    chain: str
    message: str = ""
    last_message: str = ""
    verdicts: tuple[NodesVerdict, ...] = ()
    changes: tuple[ChangeReport, ...] = ()
    groups: tuple[GroupVerdict, ...] = ()
    remedy: str = ""
    gang: GangPlaces | None = None
    wants: PodDemand | None = None
    obstacle: ObstacleReport | None = None
    overdue: OverdueStep | None = None
    failure: str = ""
    wasted: WastedDevices | None = None


class AddedNodes(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The new nodes that a job needs of one group."""

    group: str
    nodes: int


class QuotaHolder(msgspec.Struct, frozen=True, rename="camel"):
    """A job that uses a queue's quota, and how much."""

    job: str
    amount: int


class ShortfallReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job's queue lacks `missing` of the `requested` amount. CPU is in millicores."""

    resource: str
    flavor: str = ""
    requested: int
    missing: int
    holders: tuple[QuotaHolder, ...] = ()


class Victim(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A workload or bare pod, named `Kind/namespace/name`, that is preempted for a job.

    It loses this many `pods`, which hold this many `devices`. A job `may_end` for good
    instead of running again.
    """

    job: str
    pods: int
    devices: int = 0
    may_end: bool = False


class JobWhy(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The verdict on a job, named `Kind/namespace/name`, beside the other pending pods.

    `answer` states it, and `remedy` is the smallest change or what is unknown. Of the job's
    `pending` pods, `starting` start now. `provisional` is the verdict that an unknown one would be
    if nothing were missing. `behind` is the job that blocks its queue. `victims` are preempted for
    it by `preemptedBy`: Kueue, kube-scheduler or the gang scheduler.

    The pending pods, the first of which was `created` then, have these `wants`, and `scheduled`
    others have a node. `evidence` supports the `cause`, and `advice` is in the order to try it.

    Depending on its timing, Kueue also preempts some of the `possibleVictims`.
    A job that waits for Kueue has its `place` in its ClusterQueue, from 1, and the first 100 jobs
    `ahead` of it. It starts once the running jobs `mustEnd` have ended. By the jobs' time limits,
    Kueue admits it at `latestStart`, if no job overtakes it.
    `reused` are the nodes to empty for it, as in the `moves` of a plan. The verdict is without them.
    A job with an `overdue` step is no success, and is `Unknown` if it would otherwise get its nodes.
    Nor is one with a `failure`, which says what does not work although nobody is late.
    The `timeline` of a stored job has the facts about it and about the pod that decides, the oldest first.
    If no autoscaler is known to add its new nodes, and its `cause` costs nothing to remove, it has a second
    verdict `withoutNewNodes`.
    The `outlook` says what comes of waiting, and decides when `--wait` ends.
    """

    job: str
    verdict: Verdict
    answer: str
    remedy: str = ""
    pending: tuple[str, ...] = ()
    starting: int = 0
    queue: str = ""
    flavors: tuple[str, ...] = ()
    scale_up: tuple[AddedNodes, ...] = ()
    shortfalls: tuple[ShortfallReport, ...] = ()
    behind: str = ""
    provisional: Verdict | None = None
    preempted_by: str = ""
    victims: tuple[Victim, ...] = ()
    created: str = ""
    wants: tuple[PodDemand, ...] = ()
    scheduled: int = 0
    cause: CauseReport | None = None
    evidence: tuple[str, ...] = ()
    advice: tuple[Advice, ...] = ()
    possible_victims: tuple[str, ...] = ()
    place: int | None = None
    ahead: tuple[str, ...] = ()
    must_end: tuple[str, ...] = ()
    latest_start: str = ""
    reused: tuple[ReusedNode, ...] = ()
    overdue: OverdueStep | None = None
    failure: str = ""
    timeline: tuple[TimelineEntry, ...] = ()
    outlook: Outlook = Outlook.WAITING
    without_new_nodes: Verdict | None = None

    @property
    def shown_verdict(self) -> Verdict:
        """Return the verdict that goes with its cause."""
        return self.without_new_nodes or self.verdict

    @property
    def starts_now(self) -> bool:
        return self.verdict in STARTING and self.overdue is None and not self.failure


class WaitingCause(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """This many `jobs` wait for `devices`, with one `verdict` and a cause of one `kind`.

    That is their verdict without new nodes, if they have one.
    `text` is true of them all. The `oldest` was `created` then, and `example` is its own cause, if
    that says more. Without a verdict, each of their pods was only checked on its own. If it
    `needsAttention`, waiting is not known to end the cause.
    """

    kind: str
    verdict: Verdict | None
    needs_attention: bool
    text: str
    jobs: int
    devices: str
    oldest: str
    created: str = ""
    example: str = ""


class WaitingJobs(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The oldest `jobs` of the `total` that have unscheduled pods, which wait for `devices`.

    If some are left out, each of the total counts in one of the `causes`, the most urgent first.
    That takes access to the whole cluster.
    """

    total: int
    devices: str
    jobs: tuple[JobWhy, ...]
    causes: tuple[WaitingCause, ...] = ()


class FailingJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job that waits for no node, `holds` devices or asks for some, and does not work.

    `why` is its verdict. `pods` are those that are not ready or have restarted. Its oldest pod was
    `created` then.
    """

    why: JobWhy
    holds: tuple[PodDemand, ...] = ()
    pods: tuple[str, ...] = ()
    created: str = ""


class WhyReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide why`. If `fits`, every pod runs, has finished or fits.

    `jobs` are those that were named or given as manifests. If `fits`, they all start now.
    Without any, `waiting` has the verdicts on the cluster's own jobs, which count likewise.
    The `failing` jobs are listed beside those, and do not count for `fits`.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Why"] = "Why"
    fits: bool
    pods: tuple[PodWhy, ...]
    not_evaluated: tuple[NotEvaluated, ...]
    extenders: tuple[ExtenderReport, ...] = ()
    problems: tuple[ProblemReport, ...]
    input: InputReport
    jobs: tuple[JobWhy, ...] = ()
    waiting: WaitingJobs | None = None
    failing: tuple[FailingJob, ...] = ()
