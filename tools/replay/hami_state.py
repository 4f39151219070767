"""The device state of a replayed scenario, tracked by the extender's own `DeviceScheduler`.

Pods go through its informer handlers. Nodes are registered when the recording shows that HAMi
registered them; `hami_live` replays the registration itself.
"""

from collections.abc import Mapping
from typing import Final

from msgspec import structs

from springtide.base.annotations import NODE
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Allocation, Inventory
from springtide.model.node import Node
from springtide.model.pod import Pod
from tools.replay.hami_quotas import QuotaLimits

NOW_S: Final = 0.0
"""The clock stands still, so no reservation expires."""


class State:
    """Feeds a scenario's pods, nodes and quotas to the product.

    `unpadded` are the pods whose allocation HAMi wrote without entries for containers that have no
    devices. With `reads_unpadded`, those pods hold what HAMi reads back from such a list.
    """

    def __init__(self, families: Mapping[str, DeviceFamily], *, is_strict: bool = False) -> None:
        self.families = families
        self.is_strict = is_strict
        self.live = DeviceScheduler(families, DeviceSchedulerSettings())
        self.ledger = self.live.ledger
        self.tables = self.live.picker.tables
        if is_strict:
            self.tables = ClassTables(self.ledger, self.tables.framework, families, is_strict=True)
        self.registered: dict[str, dict[str, Inventory]] = {}
        self.unpadded: set[str] = set()
        self.reads_unpadded = False
        self.limits = QuotaLimits(families.values())
        self.delivered: dict[str, Pod] = {}

    def sync_nodes(self) -> None:
        """Apply `registered` to the ledger."""
        for name in dict.fromkeys((*self.ledger.rows, *self.registered)):
            self.live.allocations.set_node(Node(name=name), dict(self.registered.get(name, {})), ())

    def sync_quotas(self) -> None:
        """Apply `limits` to the ledger."""
        self.live.set_quota_limits(self.limits.scaled())

    def track(self, pod: Pod) -> None:
        """Deliver a pod's add or update event, then undo the documented differences from HAMi.

        HAMi charges the annotated node wherever the pod runs, and keeps a node open despite an
        unreadable allocation. Doing the same keeps the later steps comparable.
        """
        self.delivered[pod.uid] = pod
        self.live.update_pod(pod, now_s=NOW_S)
        holder = self.live.allocations.get(pod.uid)
        if holder is None:
            return
        adopted = structs.replace(holder, node=holder.node or pod.annotations[NODE], blocked=())
        if self.reads_unpadded and pod.uid in self.unpadded:
            shifted = tuple(self._read_unpadded(pod, item.family) for item in holder.allocations)
            adopted = structs.replace(adopted, allocations=shifted)
        if adopted != holder:
            self.live.allocations.release(pod.uid)
            self.live.allocations.hold(adopted)

    def untrack(self, uid: str) -> None:
        """Deliver a pod's delete event."""
        self.delivered.pop(uid, None)
        self.live.delete_pod(uid, now_s=NOW_S)

    def is_tracked(self, pod: Pod) -> bool:
        """Return the recording's `tracked`, which includes assigned pods without an allocation."""
        if holder := self.live.allocations.get(pod.uid):
            return bool(holder.allocations)
        if pod.uid not in self.delivered or NODE not in pod.annotations or pod.is_finished:
            return False
        return all(family.decode(pod) is None for family in self.families.values())

    def reread(self, *, reads_unpadded: bool) -> None:
        """Set `reads_unpadded` and deliver the affected pods again."""
        self.reads_unpadded = reads_unpadded
        for uid in sorted(self.unpadded & self.delivered.keys()):
            pod = self.delivered[uid]
            self.untrack(uid)
            self.track(pod)

    def _read_unpadded(self, pod: Pod, family: str) -> Allocation:
        """Return the allocation as HAMi reads its short list: entries move to the front."""
        decoded = self.families[family].decode(structs.replace(pod, is_init_done=False))
        assert isinstance(decoded, Allocation)
        moved = tuple(grants for grants in decoded.containers if grants)
        if pod.is_init_done:
            moved = ((),) * decoded.init_count + moved[decoded.init_count :]
        return structs.replace(decoded, containers=moved)
