"""Kubernetes Event records."""

from typing import Final

import msgspec

REPLICAS_COMPONENT: Final = "springtide-replicas"
"""The source of the events of a sidecar that sets its workload's count."""


class ObjectReference(msgspec.Struct, frozen=True, kw_only=True):
    """The object that an event is about."""

    kind: str
    name: str
    namespace: str = ""
    uid: str = ""
    api_version: str = "v1"


class KubeEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An event that occurred `count` times. Timestamps are in RFC 3339 format."""

    name: str
    namespace: str
    regarding: ObjectReference
    reason: str
    message: str
    component: str
    first_timestamp: str
    last_timestamp: str
    count: int = 1
    is_warning: bool = False


class RecordEvent(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Record an event, by default on a pod. Has no result."""

    uid: str
    namespace: str
    name: str
    reason: str
    message: str
    is_warning: bool = False
    kind: str = "Pod"
    api_version: str = "v1"


class InputEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An event of the input. `uid` is that of its object.

    It occurred `count` times, from `first_s` to `seen_s`, in Unix seconds.
    """

    reason: str
    message: str
    component: str = ""
    uid: str = ""
    seen_s: float = 0.0
    is_warning: bool = True
    first_s: float = 0.0
    count: int = 1
