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

    def scale_up(self, now_s, pending):
        if now_s % SCAN_S:
            return
        # A node that has joined without its GPU is replaced by an empty copy with another hostname.
        machines = self._cloud.machines.values()
        upcoming = [(machine.pool, []) for machine in machines if not machine.has_card]
        for pod in pending:
            for pool, residents in upcoming:
                if fits(pod, new_node("upcoming", pool), residents):
                    residents.append(pod)
                    break
            else:
                if pool := self._pool_for(pod):
                    self._cloud.buy(now_s, pool)
                    upcoming.append((pool, [pod]))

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

    def _pool_for(self, pod):
        for pool in self._pools:
            size = sum(machine.pool == pool for machine in self._cloud.machines.values())
            if size < NODES_MAX and fits(pod, new_node("template", pool), ()):
                return pool
        return None
