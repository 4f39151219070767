"""Keeps the devices charged that a stray pod may have taken from another pod.

A stray pod requests devices and has no allocation. The device plugin gives it those of the lock's
owner, which then fails. Nothing records who received them, so they stay charged for as long as any
stray pod is on the node. After a restart, only the failed pods that still exist show them.
"""

from collections import defaultdict
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, BIND_SUCCESS, NODE, RESERVED_AT
from springtide.engine.extender.allocations import AllocationStore, PodAllocation
from springtide.engine.extender.reservations import PodTracker
from springtide.model.pod import Pod

_WORK_LIST: Final = "-to-allocate"
_RECORD: Final = "-allocated"


def is_consumed(pod: Pod) -> bool:
    """Return whether a device plugin has handed out any of a pod's devices, to whichever pod."""
    annotations = pod.annotations
    return annotations.get(BIND_PHASE) == BIND_SUCCESS or any(
        text != annotations.get(key.removesuffix(_WORK_LIST) + _RECORD, text)
        for key, text in annotations.items()
        if key.endswith(_WORK_LIST)
    )


class StrayGrants:
    """The consumed allocations that their own pods do not use, by node."""

    def __init__(self, pods: PodTracker, allocations: AllocationStore) -> None:
        self._pods = pods
        self._allocations = allocations
        self._by_node: dict[str, dict[str, PodAllocation]] = defaultdict(dict)
        self._failed: dict[str, PodAllocation] = {}

    def on_updated(self, pod: Pod) -> None:
        """Handle a pod after the tracker has."""
        if pod.has_failed_allocation or not pod.node_name:
            entry = self._add(pod)
            if entry is not None and pod.has_failed_allocation:
                # A list may deliver the stray pod later.
                self._failed[pod.uid] = entry
        self._sync(pod.node_name or pod.annotations.get(NODE, ""))

    def on_deleted(self, uid: str, bound: Pod | None, *, was_admitted: bool) -> None:
        """Handle a deletion after the tracker has; `bound` is the pod if it held devices."""
        if failed := self._failed.pop(uid, None):
            self._sync(failed.node)
        if bound is not None:
            if not was_admitted:
                self._add(bound)
            self._sync(bound.node_name)

    def _add(self, pod: Pod) -> PodAllocation | None:
        """Record a pod's allocation, if it is consumed, as one that belongs to no pod."""
        node = pod.annotations.get(NODE)
        entry = self._pods.decode(pod, node=node) if node and is_consumed(pod) else None
        if entry is None:
            return None
        # The pod itself may get another reservation.
        key = f"{pod.uid}@{entry.node}@{pod.annotations.get(RESERVED_AT)}"
        entry = replace(entry, uid=key, namespace="", amounts=())
        return self._by_node[entry.node].setdefault(key, entry)

    def _sync(self, node: str) -> None:
        """Charge a node's entries if it has a stray pod, and release them otherwise."""
        entries = self._by_node.get(node)
        if not entries:
            return
        pods = (self._pods.bound.get(uid) for uid in self._allocations.on(node))
        has_stray = any(pod is not None and NODE not in pod.annotations for pod in pods)
        for key, entry in list(entries.items()):
            if not has_stray:
                self._allocations.release(key)
                if self._failed.get(key.partition("@")[0]) is not entry:
                    del entries[key]
            elif key not in self._allocations:
                self._allocations.hold(entry)
        if not entries:
            del self._by_node[node]
