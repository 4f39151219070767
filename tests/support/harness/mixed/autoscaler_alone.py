"""The baseline: a model of Cluster Autoscaler alone, on one-card nodes that advertise their totals.

With one card in a node, the totals tell exactly which pods fit. No companion runs. The cloud, HAMi
and the controllers of the pods are the same models as beside the companion, so waits are comparable.
"""

from tests.support.harness.autoscaler import NODE_KIND
from tests.support.harness.mixed.cluster import MixedCluster
from tests.support.harness.mixed.cluster_autoscaler import DELAY_AFTER_ADD_S, SCAN_S, UNNEEDED_S
from tests.support.harness.mixed.hami import POLL_S
from tests.support.harness.mixed.pools import PODS_PER_CARD

UTILIZATION_THRESHOLD = 0.5
"""A share of HAMi's slots, because Cluster Autoscaler measures a GPU node by `nvidia.com/gpu`."""


class AutoscalerAloneCluster(MixedCluster):
    """The timers are the defaults. Pools may be empty, and no Job is evicted."""

    def __init__(self, pools, seed):
        super().__init__(pools, seed)
        self._pools = sorted(pools, key=lambda pool: pool.usd_per_hour)
        self._needed_s, self._advertised = {}, set()

    def _autoscale(self, now_s):
        self._advertise_totals(now_s)
        if now_s % SCAN_S:
            return
        pending = [pod.shape for pod in self.pods.values() if not pod.node]
        self._scale_up(now_s, pending)
        unneeded = self._long_unneeded(now_s)
        if not unneeded or now_s - self.cloud.bought[-1].bought_s < DELAY_AFTER_ADD_S:
            return
        # Empty nodes go together. Drains go one at a time, and never compete with pending pods.
        may_drain = not pending
        for machine in unneeded:
            if not machine.shapes:
                self.cloud.remove(now_s, machine.name)
            elif may_drain:
                self._drain(now_s, machine)
                may_drain = False

    def _advertise_totals(self, now_s):
        """Update each node just after HAMi has read its card, which retries the pending pods.

        That is the best moment for the baseline. After an earlier update, a pod could wait beside
        the card until kube-scheduler's next retry.
        """
        for name, machine in self.cloud.machines.items():
            if name not in self._advertised and now_s >= machine.registers_s + POLL_S:
                self._advertised.add(name)
                totals = {"nvidia.com/gpumem": str(machine.pool.card_mib)}
                self.store.merge(NODE_KIND, "", name, {"status": {"allocatable": totals}})

    def _scale_up(self, now_s, pending):
        """Grow one pool in a scan: the cheapest that helps, as a priority expander would choose."""
        nodes = [(machine.pool, machine.shapes) for machine in self.cloud.machines.values()]
        unplaced = _left_over(pending, nodes)
        for pool in self._pools:
            wanted = [shape for shape in unplaced if pool.holds([shape])]
            if not wanted:
                continue
            while wanted:
                self.cloud.buy(now_s, pool)
                wanted = _left_over(wanted, [(pool, [])])
            return

    def _long_unneeded(self, now_s):
        """Return the nodes whose timer ran out: those with the fewest pods, then the dearest."""
        unneeded = []
        for name, machine in self.cloud.machines.items():
            if self._is_needed(machine):
                self._needed_s[name] = now_s
            elif now_s - self._needed_s[name] >= UNNEEDED_S:
                unneeded.append(machine)
        return sorted(unneeded, key=lambda item: (len(item.shapes), -item.pool.usd_per_hour))

    def _is_needed(self, machine):
        if not machine.has_card or len(machine.shapes) / PODS_PER_CARD > UTILIZATION_THRESHOLD:
            return True
        if any(pod.duration_s for pod in self._pods_on(machine)):
            return True
        # An empty node is no destination, because it is about to be removed too.
        others = [
            (other.pool, other.shapes)
            for other in self.cloud.machines.values()
            if other.shapes and other is not machine
        ]
        return bool(_left_over(machine.shapes, others))

    def _drain(self, now_s, machine):
        for pod in self._pods_on(machine):
            self._delete(pod)
            self.cluster.evicted.append(pod.name)
        self.cloud.remove(now_s, machine.name)

    def _pods_on(self, machine):
        return [pod for pod in self.pods.values() if pod.node == machine.name]


def _left_over(shapes, nodes):
    """Return the shapes that find no room, if the largest go first, each to the first node with room.

    `nodes` pairs the pool of each node with the shapes that the node has already.
    """
    nodes = [(pool, list(held)) for pool, held in nodes]
    left_over = []
    for shape in sorted(shapes, key=lambda item: (not item.card_mib, item), reverse=True):
        for pool, held in nodes:
            if pool.holds([*held, shape]):
                held.append(shape)
                break
        else:
            left_over.append(shape)
    return left_over
