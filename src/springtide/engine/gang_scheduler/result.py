"""What one cycle of the gang scheduler has decided."""

from collections.abc import Mapping, Sequence, Set
from math import inf

import msgspec

from springtide.engine.gang_scheduler.likely_nodes import Pull
from springtide.engine.gang_scheduler.queues import QueueAccount
from springtide.model.gang_job import Assignment, Blocker, Eviction, Task, Waiting
from springtide.model.move import Move, NewMove
from springtide.model.room_claim import RoomClaim


class CycleResult(msgspec.Struct, kw_only=True):
    """The steps of a cycle fill in these fields, and the caller carries them out."""

    assignments: tuple[Assignment, ...] = ()
    evictions: list[Eviction] = []
    waiting: dict[str, Waiting] = {}  # By job, as are `blockers` and `refused_pulls`.
    blockers: dict[str, Blocker] = {}
    claims: Sequence[RoomClaim] = ()
    reserved: Sequence[Assignment] = ()  # The places that preemptors get once their victims leave.
    nominations: dict[str, str] = {}  # The `nominatedNodeName` of waiting pods, by uid.
    accounts: Sequence[QueueAccount] = ()
    external_faults: Sequence[tuple[Task, str]] = ()  # Pods for their operator to restart, and why.
    outdated_marks: Sequence[Task] = ()  # Pods whose `FIRST_BIND_ANNOTATION` must be removed.
    surplus: Set[str] = frozenset()  # Uids of pods that evict nothing, as `Updates` explains.
    undecided: Set[str] = frozenset()
    moves: list[Move] = []
    new_moves: Sequence[NewMove] = ()
    deletion_costs: Mapping[str, int] = {}  # By uid.
    pulls: list[Pull] = []  # The most urgent first.
    refused_pulls: dict[str, str] = {}
    problems: Sequence[str] = ()
    due_s: float = inf  # The time of the next cycle, unless the cluster changes before.
