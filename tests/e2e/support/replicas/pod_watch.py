"""Records changes of the pods' Target and Ready labels, and their values at deletion."""

import json
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

import msgspec

from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS

WATCH_S: Final = 2
GRACE_S: Final = 10

PodListener = Callable[[str, Object], None]


class LabelChange(msgspec.Struct, frozen=True):
    """A pod's labels at one moment; `is_deleted` marks the start of deletion."""

    pod: str
    target: str
    ready: str
    is_deleted: bool
    at_s: float

    @property
    def short(self) -> str:
        return f"T{self.target}R{self.ready}" + (" deleted" if self.is_deleted else "")


class PodWatch:
    def __init__(self, plane: ControlPlane) -> None:
        self.listeners: list[PodListener] = []
        self.stopped = threading.Event()
        self._plane = plane
        self._last: dict[str, tuple[str, str, bool]] = {}
        self._changes: list[LabelChange] = []

    def changes(self, prefix: str, *, since_s: float = 0.0) -> list[LabelChange]:
        """Return the changes of pods with this name prefix, in order."""
        return [
            change
            for change in self._changes
            if change.pod.startswith(prefix) and change.at_s >= since_s
        ]

    def deletions(self, prefix: str, *, since_s: float = 0.0) -> list[LabelChange]:
        return [change for change in self.changes(prefix, since_s=since_s) if change.is_deleted]

    def run(self) -> None:
        """Watch until stopped."""
        pod_list = self._plane.request("GET", PODS)
        for item in pod_list["items"]:
            self._on_event("ADDED", item)
        version = pod_list["metadata"]["resourceVersion"]
        while not self.stopped.is_set():
            for kind, pod in self._stream(version):
                version = pod["metadata"]["resourceVersion"]
                self._on_event(kind, pod)

    def _stream(self, version: str) -> Iterator[tuple[str, Object]]:
        query = f"watch=1&timeoutSeconds={WATCH_S}&resourceVersion={version}"
        request = urllib.request.Request(
            f"{self._plane.url}{PODS}?{query}", headers={"Authorization": "Bearer admin-token"}
        )
        with urllib.request.urlopen(
            request, context=self._plane.trust, timeout=WATCH_S + GRACE_S
        ) as lines:
            for line in lines:
                event: dict[str, Any] = json.loads(line)
                assert event["type"] != "ERROR", event
                yield event["type"], event["object"]

    def _on_event(self, kind: str, pod: Object) -> None:
        metadata = pod["metadata"]
        labels = metadata.get("labels", {})
        state = (
            labels.get(TARGET_LABEL, ""),
            labels.get(READY_LABEL, ""),
            "deletionTimestamp" in metadata,
        )
        if kind != "DELETED" and self._last.get(metadata["uid"]) != state:
            self._last[metadata["uid"]] = state
            self._changes.append(LabelChange(metadata["name"], *state, time.monotonic()))
        for listener in self.listeners:
            listener(kind, pod)


@contextmanager
def watching(plane: ControlPlane) -> Iterator[PodWatch]:
    """Watch pods in a thread, and assert that the thread survives."""
    watch = PodWatch(plane)
    thread = threading.Thread(target=watch.run)
    thread.start()
    try:
        yield watch
        assert thread.is_alive(), "the watch ended early"
    finally:
        watch.stopped.set()
        thread.join()
