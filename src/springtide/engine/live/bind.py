"""One bind as it stands: what it is doing, what it knows of its node's lock, what can happen to it."""

from collections.abc import Callable, Mapping
from enum import Enum

import msgspec

from springtide.engine.live.commands import Command, Notes, Outcome
from springtide.engine.live.lock import Owner
from springtide.engine.placement.family import NodeLockSpec


class Phase(Enum):
    """What a bind is doing."""

    QUEUED = "queued"
    READING = "reading the lock"
    PROBING = "looking for the owner of the lock"
    WAITING = "waiting for the lock"
    LOCKING = "taking the lock"
    MARKING = "marking the pod"
    CREATING = "creating the binding"
    CHECKING = "looking whether the binding was created after all"
    LOOKING = "looking at the lock to release it"
    RELEASING = "releasing the lock"
    ENDED = "ended"


class Rules(msgspec.Struct, frozen=True, kw_only=True):
    """What a bind goes by: when locks are void, and whether a pod is there that a node may yet serve.

    `is_meant_elsewhere` says of a pod that is not bound whether it is to go to another node.
    `is_allocating` returns whether a pod is bound to the node and still waits for its device plugin.
    `objection` is asked once the node is locked, with the pod's uid: why it must not be bound, if so.
    """

    lock_timeout_s: float
    is_alive: Callable[[Owner, str], bool]
    is_meant_elsewhere: Callable[[Owner, str], bool]
    is_allocating: Callable[[Owner, str], bool]
    objection: Callable[[str], str]


class Bind(msgspec.Struct, frozen=True, kw_only=True):
    """One bind. It takes all `locks` in one patch, and waits until `deadline_s`.

    `annotations` and `labels` are written on the pod as it is marked as being bound, `marked_s` is when.
    `attempts` counts the changes of the lock that were tried, and `error` is why the bind has failed.
    `seen` has the node's locks at resource version `version`, and `written` those it last wrote.
    """

    uid: str
    namespace: str
    name: str
    node: str
    locks: tuple[NodeLockSpec, ...]
    begun_s: float
    deadline_s: float
    annotations: Notes = {}
    labels: Notes = {}
    phase: Phase = Phase.QUEUED
    marked_s: int = 0
    attempts: int = 0
    error: str = ""
    seen: Mapping[str, str] = {}
    written: Mapping[str, str] = {}
    version: str = ""

    @property
    def lock(self) -> str | None:
        """Return the value of the lock that names its owner, if the bind needs it and it is set."""
        return next((self.seen.get(each.key) for each in self.locks if each.names_owner), None)

    @property
    def owner(self) -> Owner:
        """Return how the pod is named in a lock."""
        return self.namespace, self.name

    @property
    def is_ended(self) -> bool:
        """Return whether there is an answer."""
        return self.phase is Phase.ENDED

    @property
    def waits(self) -> bool:
        """Return whether the bind is waiting for something that is nobody's answer."""
        return self.phase in {Phase.QUEUED, Phase.WAITING}


class LockSeen(msgspec.Struct, frozen=True, kw_only=True):
    """The node's lock as it is known now, with the resource version; none if it must be read."""

    values: Mapping[str, str]
    version: str


class TimePassed(msgspec.Struct, frozen=True):
    """Nothing but time has passed, or the owner of the lock may be gone."""


Event = Outcome | LockSeen | TimePassed
Step = tuple[Bind, Command | None]
