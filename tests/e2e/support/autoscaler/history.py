"""Records every version of some kinds of objects, for assertions about the order of events."""

import json
import threading
import time
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from springtide.edge import cluster as api
from springtide.wire.k8s.api_resources import ApiResource
from tests.support.harness.polling import TIMEOUT_S


class Change(NamedTuple):
    """If the object `is_gone`, then `item` is its last version."""

    at_s: float
    resource: ApiResource
    item: dict
    is_gone: bool = False

    @property
    def name(self):
        return self.item["metadata"]["name"]

    @property
    def labels(self):
        return self.item["metadata"].get("labels", {})

    @property
    def annotations(self):
        return self.item["metadata"].get("annotations", {})

    @property
    def taints(self):
        return {taint["key"] for taint in self.item["spec"].get("taints", ())}

    @property
    def is_deleted(self):
        return self.is_gone or "deletionTimestamp" in self.item["metadata"]


class History:
    """Starts with the objects that exist. Times are in seconds since then."""

    def __init__(self):
        self._start_s = time.monotonic()
        self._changes = []
        self._last = {}

    def changes(self, resource):
        return [change for change in list(self._changes) if change.resource == resource]

    def first_s(self, resource, condition=lambda _: True):
        """Return when each object first met the condition, by its name and in that order."""
        times_s = {}
        for change in filter(condition, self.changes(resource)):
            times_s.setdefault(change.name, change.at_s)
        return times_s

    def evictions(self):
        """Return the time and the node of each running pod's deletion, by the pod's name."""
        found = {}
        for change in self.changes(api.PODS):
            if change.is_deleted and (node := change.item["spec"].get("nodeName")):
                found.setdefault(change.name, (change.at_s, node))
        return found

    async def record(self, resource, synced, event):
        at_s = time.monotonic() - self._start_s
        if isinstance(event, api.Added | api.Updated):
            self._last[event.uid] = event.record
            self._changes.append(Change(at_s, resource, event.record))
        elif isinstance(event, api.Deleted):
            self._changes.append(Change(at_s, resource, self._last.pop(event.uid), is_gone=True))
        elif isinstance(event, api.Synced):
            synced.set()


@contextmanager
def recording(sandbox, *resources):
    """Yield the history of the nodes, the pods of the default namespace, and these resources."""
    history, watches = History(), []
    scopes = dict.fromkeys((api.NODES, *resources), api.WatchScope())
    scopes[api.PODS] = api.WatchScope(namespace="default")
    try:
        for resource, scope in scopes.items():
            synced = threading.Event()
            typed = api.TypedResource(resource, lambda raw: json.loads(bytes(raw)))
            on_event = partial(history.record, resource, synced)
            watches.append(sandbox.loop.start(sandbox.cluster.follow(typed, on_event, scope=scope)))
            assert synced.wait(TIMEOUT_S)
        yield history
        # A watch that has failed would make an empty history look like a quiet cluster.
        assert not any(watch.done() for watch in watches)
    finally:
        for watch in watches:
            watch.cancel()
