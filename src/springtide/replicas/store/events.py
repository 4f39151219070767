"""Events that a store emits, in the order it observed them.

Each carries full state, not a delta. A store that lost its data emits an absent status first.
"""

from typing import Final, TypeAlias

import msgspec

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import ValueFolder

ABSENT: Final = 0
"""The revision of a missing object, and the token of a free lock."""


class StatusRead(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The stored status, or None if there is none."""

    status: ScalingStatus | None
    revision: int = ABSENT


class StatusDamaged(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The stored status is undecodable or has a newer schema."""

    why: str
    revision: int


class MembersRead(msgspec.Struct, frozen=True, tag=True):
    """All visible members, including those of other workloads.

    A Deployment `is_updating` while it has pods of several templates, started or not. `pods` has the
    workload's pods that are not terminating, if the store knows them.
    """

    members: tuple[Member, ...]
    is_updating: bool = False
    pods: tuple[WorkloadPod, ...] = ()


class RecordsRead(msgspec.Struct, frozen=True, tag=True):
    """Protection records by member index."""

    records: dict[int, ProtectionRecord]


class ValuesRead(msgspec.Struct, frozen=True, tag=True):
    """Values of the watched folders by subkey. A missing folder has not been read yet."""

    values: dict[ValueFolder, dict[str, str]]


class NumbersRead(msgspec.Struct, frozen=True, tag=True):
    """The holder of each claimed index. A member not listed has lost its claim."""

    holders: dict[int, str]


class LockRead(msgspec.Struct, frozen=True, tag=True):
    """The lock's token and holder; the token is ABSENT if it is free."""

    token: int
    holder: str = ""


class Confirmed(msgspec.Struct, frozen=True, tag=True):
    """A read has just confirmed that the emitted state is current."""


class StoreUnavailable(msgspec.Struct, frozen=True, tag=True):
    """The store is unavailable and is being retried indefinitely."""

    why: str


StoreEvent: TypeAlias = (
    StatusRead
    | StatusDamaged
    | MembersRead
    | RecordsRead
    | ValuesRead
    | NumbersRead
    | LockRead
    | Confirmed
    | StoreUnavailable
)
