"""The move of a Deployment's replica to another node, which makes room for a waiting gang.

A *successor* is a copy of the replica without the label `pod-template-hash`. Services send it
traffic once it is ready, but the ReplicaSet does not count it until it gets that label.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple, Self

import msgspec

from springtide.model.pod import Pod

MOVE_ANNOTATION: Final = "springtide.io/move"
"""On a successor: `v1/DEPLOYMENT/GENERATION/HASH/REPLICA/NODE/GANG`. It is all that a move stores."""
_VERSION: Final = "v1"
_MARK_CHARS_MAX: Final = 1500


class MoveMark(msgspec.Struct, frozen=True, kw_only=True):
    """A move, as its annotation states it: the `replica` goes to the `node`, for the `gang`.

    `gang` is a `Kind/namespace/name`, and `revision` the ReplicaSet's hash. The move is valid only
    for this `generation` of the Deployment.
    """

    deployment: str
    generation: str
    revision: str
    replica: str
    node: str
    gang: str

    @classmethod
    def of(cls, annotations: Mapping[str, str]) -> Self | None:
        """Return the move in a pod's annotations, or None if there is none of this version."""
        text, names = annotations.get(MOVE_ANNOTATION, ""), cls.__struct_fields__
        version, *values = text[:_MARK_CHARS_MAX].split("/", len(names))
        if version != _VERSION or len(values) != len(names):
            return None
        return cls(**dict(zip(names, values, strict=True)))

    def workload(self, pod: Pod) -> str:
        """Return the Deployment as `Kind/namespace/name`, given one of its pods."""
        return f"Deployment/{pod.namespace}/{self.deployment}"

    def __str__(self) -> str:
        return "/".join((_VERSION, *msgspec.structs.astuple(self)))


class DeploymentState(msgspec.Struct, frozen=True, kw_only=True):
    """A Deployment, which `may_move` if settled, and if one more pod is allowed and harmless."""

    generation: str
    replicas: int
    min_ready_s: int = 0
    may_move: bool = True


class MoveStep(StrEnum):
    """The next step of a move.

    The successor gets its node, becomes available, and joins the ReplicaSet, which then shrinks. To
    undo a move, the ReplicaSet gets a ready successor as the first pod to delete.
    """

    PLACE = "Placing"
    LOAD = "Loading"
    JOIN = "Joining"
    SHRINK = "Shrinking"
    UNMARK = "Unmarking"
    RETURN = "Returning"
    DELETE = "Deleting"


class Move(NamedTuple):
    """A move that is under way. `replica` is None once that pod is gone or terminating."""

    mark: MoveMark
    successor: Pod
    replica: Pod | None
    step: MoveStep


class NewMove(NamedTuple):
    """A move whose successor is to be created, for the waiting job with the key `gang_key`."""

    mark: MoveMark
    replica: Pod
    gang_key: str
