"""What the gang scheduler knows of a workload, whether or not the workload has pods."""

from typing import Self

import msgspec

from springtide.model.gang_job import DEFAULT_QUEUE, Job
from springtide.model.room_claim import ClaimReason, RoomClaim


class Wanted(msgspec.Struct, frozen=True, kw_only=True):
    """What a workload asks for: accelerators for these `ranks`, in a job that needs `minimum` pods."""

    job: str = ""
    workload: str = ""
    queue: str = DEFAULT_QUEUE
    priority: int = 0
    minimum: int = 0
    ranks: tuple[int, ...] = ()

    @classmethod
    def of(cls, job: Job) -> Self:
        return cls(
            job=job.key,
            workload=job.workload,
            queue=job.queue,
            priority=job.priority,
            minimum=job.minimum,
            ranks=tuple([task.rank for task in job.tasks if task.count]),
        )


class Preemption(msgspec.Struct):
    """When a job was evicted, and for which other job and workload.

    An earlier leader did it if it `is_inherited`. The job `is_stopped` once none of its pods runs.
    It `was_chosen` if a like job could have been the victim. Its `return-hold` has ended early if
    it `is_released`. While it lacks its pods, a `job` like the evicted one would get the `places`.
    """

    at_s: float
    preemptor: str
    workload: str = ""
    is_inherited: bool = False
    is_stopped: bool = False
    was_chosen: bool = False
    is_released: bool = False
    job: Job | None = None
    places: tuple[str, ...] = ()

    @property
    def cause(self) -> str:
        return self.workload or self.preemptor


class WorkloadRecord(msgspec.Struct, kw_only=True):
    """`home` has the node on which each rank last ran, and `pending_s` when each last waited.

    `rejected_on` has the nodes whose kubelets have rejected a rank since it last ran.
    `name` is the owner's namespace, kind and name. `preemption` is set until an evicted workload
    runs again or ends, and `active_s` is when it last had its pods.
    `created` is the age of its job at its first eviction.
    `streak` counts how often it was chosen since another job was the victim in its place. That job
    is the `substitute` until it restarts, since a peak may yet evict both.
    While a running gang lacks ranks, room for them is `kept_until_s`.
    """

    seen_s: float
    name: str | None = None
    home: dict[int, str] = {}
    pending_s: dict[int, float] = {}
    rejected_on: dict[int, set[str]] = {}
    wanted: Wanted = Wanted()
    preemption: Preemption | None = None
    active_s: float = 0
    created: str = ""
    streak: int = 0
    substitute: str = ""
    kept_until_s: float = 0


class Home(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes to which an evicted workload returns, by rank.

    It `is_held` within `return-hold`, which `expires_s`. A report may not know that time.
    A workload without its pods is expected back until `absent_until_s`, which is otherwise infinite.
    """

    wanted: Wanted
    preemption: Preemption
    nodes: dict[int, str]
    is_held: bool
    expires_s: float
    absent_until_s: float
    created: str

    @property
    def sort_key(self) -> tuple[int, bool, str, str]:
        return Job(
            key=self.wanted.job, priority=self.wanted.priority, created=self.created
        ).sort_key

    @property
    def claim(self) -> RoomClaim:
        """Return the claim of `return-hold` if the home is held, or else that of the gang's turn."""
        key, nodes = self.wanted.job, frozenset(self.preemption.places)
        if not self.is_held:
            return RoomClaim(
                holder=key, reason=ClaimReason.TURN, nodes=nodes, until_s=self.absent_until_s
            )
        nodes = frozenset(self.nodes.values())
        return RoomClaim(
            holder=key, reason=ClaimReason.RETURN_HOLD, nodes=nodes, until_s=self.expires_s
        )
