"""A model of HAMi 2.10's scheduler: its extender, and the retries of its kube-scheduler."""

from tests.support.harness.autoscaler import ALLOCATED, NODE_KIND, POD_KIND, TICK_S
from tests.support.harness.mixed.pools import PODS_PER_CARD

POLL_S = 15
RETRY_S = 315
"""Five minutes, and half the period at which kube-scheduler looks for such pods."""


class HamiScheduler:
    def __init__(self, store, rng):
        self._store, self._rng = store, rng
        self._poll_offset_s = rng.randrange(POLL_S // TICK_S) * TICK_S
        self._known_nodes, self._is_poll_due = set(), False
        self._retry_at_s = {}
        store.listeners.append(self._on_change)

    def schedule(self, now_s, pods, machines, tainted):
        """Try the pending pods that are due, and add a tick to the waits of those that remain."""
        registered = [machine for machine in machines if machine.has_card]
        if self._is_poll_due or now_s % POLL_S == self._poll_offset_s:
            self._known_nodes = {machine.name for machine in registered}
            self._is_poll_due = False
        usable = [machine for machine in registered if machine.name not in tainted]
        for pod in pods:
            stored = self._store.read(POD_KIND, "default", pod.name)
            fitting = [m for m in usable if m.pool.holds([*m.shapes, pod.shape])]
            annotations = stored["metadata"]["annotations"]
            allowed = [m for m in fitting if allows(annotations, m.pool.card_type, m.card_id)]
            best = self._choose(allowed, stored["status"].get("nominatedNodeName"))
            if now_s >= self._retry_at_s.get(pod.name, 0):
                self._retry_at_s[pod.name] = now_s + RETRY_S
                if best:
                    self._bind(pod, best)
                    continue
            pod.pending_s += TICK_S
            if fitting:
                pod.beside_card_s += TICK_S
            if allowed:
                pod.beside_allowed_card_s += TICK_S

    def _choose(self, machines, nominated):
        """Take the nominated node, or else the fullest, as the policy `binpack` does."""

        def rank(machine):
            memory = sum(shape.card_mib for shape in machine.shapes) / machine.pool.card_mib
            score = len(machine.shapes) / PODS_PER_CARD + memory
            return machine.name == nominated, score, self._rng.random()

        known = (machine for machine in machines if machine.name in self._known_nodes)
        return max(known, key=rank, default=None)

    def _bind(self, pod, machine):
        pod.node, machine.was_used = machine.name, True
        machine.shapes.append(pod.shape)
        share = f"{pod.shape.card_mib},0" if pod.shape.card_mib else f"{machine.pool.card_mib},100"
        annotations = {
            "hami.io/vgpu-node": machine.name,
            ALLOCATED: f"{machine.card_id},NVIDIA,{share}:;",
        }
        bound = {
            "metadata": {"annotations": annotations},
            "spec": {"nodeName": machine.name},
            "status": {"phase": "Running", "conditions": None, "nominatedNodeName": None},
        }
        self._store.merge(POD_KIND, "default", pod.name, bound)

    def _on_change(self, change):
        """An extender has no queueing hints, so any cluster event retries the pods it rejected."""
        before, after = change.before, change.after
        if change.resource == NODE_KIND:
            if not before or not after:
                self._is_poll_due = True  # HAMi does not react to the update of a node.
                self._retry_at_s.clear()
            elif _is_edited(before, after) or before["status"] != after["status"]:
                self._retry_at_s.clear()
        elif change.resource == POD_KIND and before:
            if not after and "nodeName" in before["spec"]:
                self._retry_at_s.clear()
            elif after and _is_edited(before, after):
                self._retry_at_s.pop(after["metadata"]["name"], None)


def allows(annotations, card_type, card_id):
    """Apply a pod's choice of cards, as `CheckType` and `CheckUUID` do."""
    matchers = {
        "gputype": lambda item: item and item.upper() in card_type.upper(),
        "gpuuuid": lambda item: item == card_id,
    }
    for suffix, matches in matchers.items():
        for prefix, is_wanted in (("use", True), ("nouse", False)):
            items = annotations.get(f"nvidia.com/{prefix}-{suffix}", "").strip()
            if items and any(matches(item.strip()) for item in items.split(",")) != is_wanted:
                return False
    return True


def _is_edited(before, after):
    return before["spec"] != after["spec"] or any(
        before["metadata"].get(key) != after["metadata"].get(key)
        for key in ("labels", "annotations")
    )
