"""A model of Cluster Autoscaler 1.36 on AKS, with its default timers.

No node advertises HAMi's resources, so it serves only placeholders and removes only empty nodes.
"""

from tests.support.harness.autoscaler import NODE_KIND
from tests.support.harness.mixed.cloud import new_node
from tests.support.harness.mixed.filters import fits
from tests.support.harness.mixed.pools import NODES_MAX

SCAN_S, UNNEEDED_S, DELAY_AFTER_ADD_S = 10, 600, 600
SCALE_DOWN_DISABLED = "cluster-autoscaler.kubernetes.io/scale-down-disabled"


class ClusterAutoscaler:
    def __init__(self, store, cloud, pools):
        self._store, self._cloud, self._pools = store, cloud, pools
        self._needed_s = {}

    def scale_up(self, now_s, pending, placed):
        if now_s % SCAN_S or not pending:
            return
        # A node that has joined without its GPU is replaced by an empty copy with another hostname.
        starting = {name: item for name, item in self._cloud.machines.items() if not item.has_card}
        copies = [new_node(f"copy-of-{name}", item.pool) for name, item in starting.items()]
        placed = [(pod, node) for pod, node in placed if node["metadata"]["name"] not in starting]
        for pod in pending:
            node = next((copy for copy in copies if fits(pod, copy, placed)), None)
            if not node and (pool := self._pool_for(pod, placed)):
                self._cloud.buy(now_s, pool)
                node = new_node(f"new-{len(copies)}", pool)
                copies.append(node)
            if node:
                placed.append((pod, node))

    def scale_down(self, now_s):
        for name, machine in list(self._cloud.machines.items()):
            if not machine.has_card:
                continue
            annotations = self._store.read(NODE_KIND, "", name)["metadata"]["annotations"]
            if machine.shapes or annotations.get(SCALE_DOWN_DISABLED) == "true":
                self._needed_s[name] = now_s
            is_unneeded = now_s - self._needed_s.setdefault(name, now_s) >= UNNEEDED_S
            if is_unneeded and now_s - self._cloud.bought[-1].bought_s >= DELAY_AFTER_ADD_S:
                self._cloud.remove(now_s, name)

    def _pool_for(self, pod, placed):
        for pool in self._pools:
            size = sum(machine.pool == pool for machine in self._cloud.machines.values())
            if size < NODES_MAX and fits(pod, new_node("template", pool), placed):
                return pool
        return None
