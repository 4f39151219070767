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

    `is_inherited` means that an earlier leader evicted the job, `is_stopped` that none of its pods
    runs, and `is_released` that its `return-hold` ended early. It `was_chosen` if a similar job
    could have been the victim. While it has no pods, the `job` as it was would get the `places`.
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
    """What the scheduler remembers of a workload. `home` has the node on which each rank last ran.

    `pending_s` has when each rank last waited, and `rejected_on` the nodes whose kubelets rejected
    a rank since it last ran. `name` is the owner's namespace, kind and name. `preemption` is set
    until an evicted workload runs again or ends, and `active_s` is when it last had its pods.
    `created` keeps the job's creation time from its first eviction. `streak` counts its evictions
    since another job, the `substitute`, was evicted in its place. It is reset only once that job
    runs again, since both may yet be evicted. Room for lost ranks is kept until `kept_until_s`.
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

    `is_held` says that `return-hold` keeps the nodes until `expires_s`, which a report may not
    know. A workload without pods is expected back until `absent_until_s`, otherwise infinite.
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
        """Return the claim of the gang's `return-hold` while that lasts, or else of its turn."""
        key, nodes = self.wanted.job, frozenset(self.preemption.places)
        if not self.is_held:
            return RoomClaim(
                holder=key, reason=ClaimReason.TURN, nodes=nodes, until_s=self.absent_until_s
            )
        nodes = frozenset(self.nodes.values())
        return RoomClaim(
            holder=key, reason=ClaimReason.RETURN_HOLD, nodes=nodes, until_s=self.expires_s
        )
