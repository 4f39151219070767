"""What the live scheduler wants done in the cluster, and what came of it.

Commands are performed in order, each within a deadline of the shell's; those about one pod or node never
overtake each other, so that what takes an annotation off cannot meet a later one that was written. Where
`bind` is not empty, what came of the command is told by `Live.outcome`, and nothing more is asked for that
bind before. Other operations that need an outcome put their own key in `bind`.
"""

from collections.abc import Mapping
from enum import StrEnum

import msgspec

from springtide.model.event import RecordEvent

MetadataPatch = Mapping[str, str | None]
"""Annotations or labels of a merge patch: None deletes."""


class PatchNode(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Change annotations of a node; with a `version`, only if its resource version is still this one."""

    name: str
    annotations: MetadataPatch
    version: str = ""
    bind: str = ""


class PatchPod(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Change annotations and labels of a pod, of the one with this uid only."""

    uid: str
    namespace: str
    name: str
    annotations: MetadataPatch
    labels: MetadataPatch = {}
    bind: str = ""


class ReadNode(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Read a node from the API server itself, `after_s` from now; its outcome is `NodeRead`."""

    name: str
    after_s: float = 0.0
    bind: str = ""


class ReadPod(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Read a pod from the API server itself, `after_s` from now; its outcome is `PodRead`.

    With a `uid`, another pod of the same name counts as not found.
    """

    namespace: str
    name: str
    uid: str = ""
    after_s: float = 0.0
    bind: str = ""


class CreateBinding(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Bind a pod to a node."""

    uid: str
    namespace: str
    name: str
    node: str
    bind: str = ""


class EvictPod(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Evict the pod with this UID through the Eviction API."""

    uid: str
    namespace: str
    name: str
    bind: str = ""


class AnswerBind(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Answer the bind call of this pod: an empty error is success. There is no outcome."""

    uid: str
    error: str = ""


Command = (
    PatchNode | PatchPod | ReadNode | ReadPod | CreateBinding | EvictPod | AnswerBind | RecordEvent
)
Commands = tuple[Command, ...]


class FailureKind(StrEnum):
    """Why a command failed, sorted by what follows from it."""

    CONFLICT = "Conflict"
    NOT_FOUND = "NotFound"
    OTHER = "Other"


class CommandSucceeded(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The command was performed; `version` is the new resource version of what was patched."""

    version: str = ""


class CommandFailed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The command failed, in the words of the API server. A lost answer is `OTHER`."""

    fault: FailureKind
    message: str


class NodeRead(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A node was read: all of its annotations, and its resource version."""

    annotations: Mapping[str, str]
    version: str


class PodRead(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A pod was read, with its node if it is bound; one that is not there is `Failed`, `NOT_FOUND`."""

    is_finished: bool
    node: str = ""


CommandResult = CommandSucceeded | CommandFailed | NodeRead | PodRead
