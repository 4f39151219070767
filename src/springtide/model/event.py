"""Something that happened to an object, for people to read among the object's events."""

import msgspec


class ObjectReference(msgspec.Struct, frozen=True, kw_only=True):
    """The object that it happened to."""

    kind: str
    name: str
    namespace: str = ""
    uid: str = ""
    api_version: str = "v1"


class KubeEvent(msgspec.Struct, frozen=True, kw_only=True):
    """One event; `first` and `last` are times as RFC 3339 has them, `count` how often until then."""

    name: str
    namespace: str
    regarding: ObjectReference
    reason: str
    message: str
    component: str
    first: str
    last: str
    count: int = 1
    is_warning: bool = False


class RecordEvent(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Record an event on a pod. There is no outcome."""

    uid: str
    namespace: str
    name: str
    reason: str
    message: str
    is_warning: bool = False
