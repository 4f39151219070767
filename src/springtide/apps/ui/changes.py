"""Tells the changes that the page shows at once from those of a cluster in which nothing happens."""

import re
from collections.abc import Container
from typing import Final

from msgspec import MsgspecError

from springtide.apps.why.wait.pacing import can_matter
from springtide.base.errors import SpringtideError
from springtide.edge.kube.mirror import ObjectChange
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_pod
from springtide.wire.k8s.input_events import read_event

_KIND: Final = re.compile(rb'\{(?:"(?:kind|apiVersion)": ?"[^"]*", ?)*')
_VERSION_OR_TIME: Final = re.compile(
    rb'"resourceVersion": ?"\d+"|\d{4}-\d\d-\d\d[T ]\d\d:\d\d:[\d.]+'
)


def is_news(change: ObjectChange, waiting: Container[tuple[str, str]]) -> bool:
    """`waiting` has the namespaces and names of the objects whose events may explain a wait."""
    kind, before, after = change.resource.kind, change.before, change.after
    if kind == "Event":
        return _event_differs(before, after, waiting)
    if before is None or after is None or kind == "Node":
        return can_matter(kind, before, after)
    if kind == "Pod":
        return _pods_differ(before, after)
    # Controllers rewrite their status every few seconds, with nothing new but the time.
    return _content(before) != _content(after)


def _content(data: bytes) -> bytes:
    """An object from a watch has its kind, and one from a list has not."""
    return _VERSION_OR_TIME.sub(b"", _KIND.sub(b"", data, 1))


def _event_differs(
    before: bytes | None, after: bytes | None, waiting: Container[tuple[str, str]]
) -> bool:
    old, new = before and read_event(before), after and read_event(after)
    is_repeated = old and new and old[1].message == new[1].message
    if is_repeated or not (labelled := new or old):
        return False
    kind, *key = labelled[0].split("/")
    return kind == "NodeClaim" or tuple(key) in waiting


def _pods_differ(before: bytes, after: bytes) -> bool:
    cache = DecodeCache()
    try:
        return decode_pod(before, cache) != decode_pod(after, cache)
    except SpringtideError, MsgspecError:
        return True
