"""No move costs a ready replica, and every move ends, through faults, edits and changes of leader."""

import asyncio
import random
from collections import Counter

import pytest

from springtide.apps.cleanup.objects import MarkRemover
from springtide.base.annotations import REPLICA, SAFE_TO_EVICT
from springtide.edge.cluster import ClusterError
from springtide.engine.gang_scheduler import cycle, moves
from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_config import GangConfig
from springtide.model.move import MoveMark
from springtide.state.marks import Server
from springtide.state.shared_taints import ScaledNodes
from springtide.wire.k8s.successors import FIRST_TO_GO
from tests.support.harness.gang_service import RESOURCES
from tests.support.harness.serving_cluster import GPU, PODS, ServingCluster, name_of, node_of
from tests.support.sampling import sampled

pytestmark = pytest.mark.virtual_time

LIMITS = {"PLACE_S_MAX": 10, "LOAD_S_MAX": 30, "JOIN_S_MAX": 10, "PAUSE_S": 5}
LAST_MOVE_S = 75
"""The longest life of a move, with time for its writes."""
KINDS = {
    "plain": {},
    "patient": {"minReadySeconds": 8},
    "apart": {},
    "unsafe": {"metadata": {"annotations": {SAFE_TO_EVICT: "false"}}},
    "member": {"metadata": {"annotations": {REPLICA: "{}"}}},
    "recreate": {"strategy": {"type": "Recreate"}},
}
MOVABLE = ("plain", "patient", "apart")


@pytest.fixture(autouse=True)
def short_limits(monkeypatch):
    for name, seconds in LIMITS.items():
        monkeypatch.setattr(moves, name, seconds)
    monkeypatch.setattr(cycle, "PLAN_INTERVAL_S", 3)


class History:
    """Each write may fail before or after it takes effect, and may be slow."""

    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        nodes = "abcdefgh"[: rng.randint(5, 8)]
        self.cluster = cluster = ServingCluster(nodes)
        self.apps, free = [], dict.fromkeys(nodes[1:], 6)
        for index, kind in enumerate([*rng.choices(MOVABLE, k=3), rng.choice(list(KINDS))]):
            gpus, app = rng.choice((1, 1, 2, 4)), f"{kind}{index}"
            places = [node for node in rng.sample(list(free), 2) if free[node] >= gpus]
            free |= {node: free[node] - gpus for node in places}
            cluster.deploy(
                app, places, gpus, pod=_apart(app) if kind == "apart" else {}, **KINDS[kind]
            )
            self.apps.append(app)
        self.size = sum(left == 6 for left in free.values()) + rng.randint(2, 3)
        cluster.train(size=self.size)
        cluster.load_s, stuck = rng.choice((1, 5, 12)), rng.choice("0123456789abcdef")
        cluster.is_stuck = lambda pod: self.is_faulty and name_of(pod)[-1] == stuck
        self.is_faulty = True
        for method in ("create_pod", "patch", "patch_object", "delete", "evict", "bind"):
            setattr(cluster, method, self._unreliable(getattr(cluster, method)))
        cluster.store.listeners.append(self._check)

    def _unreliable(self, write):
        async def attempt(*arguments, **options):
            fault = self.rng.random() if self.is_faulty else 1
            await asyncio.sleep(2 if fault < 0.1 else 0.01)
            if fault < 0.05:
                raise ClusterError("the request was lost")
            result = await write(*arguments, **options)
            if 0.1 < fault < 0.15:
                raise ClusterError("the response was lost")
            return result

        return attempt

    def _check(self, change):
        """Check the laws that hold at every moment."""
        cluster = self.cluster
        if change.resource != PODS or change.after is None:
            return
        mark = MoveMark.of(change.after["metadata"].get("annotations", {}))
        if mark and not mark.deployment.startswith(MOVABLE):
            cluster.broken.append(f"{mark.replica} must not move")
        if mark and node_of(change.after) not in {None, mark.node}:
            cluster.broken.append(f"the successor of {mark.replica} is on another node")
        if mark and "Unschedulable" in str(change.after["status"]):
            cluster.broken.append(f"the successor of {mark.replica} asks for a node")
        used = Counter()
        for pod in filter(node_of, cluster.store.list_objects(PODS)):
            used[node_of(pod)] += pod["spec"]["containers"][0]["resources"]["limits"][GPU]
            if name_of(pod).startswith("apart"):
                used[node_of(pod), pod["metadata"]["labels"]["app"]] += 8
        cluster.broken += [f"{place} is overfull" for place, gpus in used.items() if gpus > 8]

    def disturb(self):
        rng, cluster = self.rng, self.cluster
        app, kind = rng.choice(self.apps), rng.randrange(9)
        pods = list(filter(node_of, cluster.pods(app)))
        if kind == 0:
            cluster.change(app, replicas=rng.randint(1, 3))
        elif kind == 1:
            cluster.change(
                app, template={"metadata": {"annotations": {"build": str(rng.random())}}}
            )
        elif kind == 2 and pods:
            cluster.stop(rng.choice(pods))
        elif kind == 3 and pods:
            cluster.make_unready(rng.choice(pods))
        elif kind == 4:
            cluster.store.protected = set(map(name_of, pods)) - cluster.store.protected
        elif kind == 5:
            cluster.syncs_replica_sets = rng.random() < 0.5
        elif not any(name_of(pod).startswith("train") for pod in cluster.store.list_objects(PODS)):
            cluster.train(size=self.size)

    async def play(self):
        rng, cluster = self.rng, self.cluster
        config = GangConfig(return_hold_s=rng.choice((0, 3600)))
        for _ in range(rng.randint(2, 4)):
            async with cluster.scheduling(config=config, moves_replicas=rng.random() < 0.85):
                for _ in range(rng.randint(1, 5)):
                    await asyncio.sleep(rng.uniform(0, 8))
                    self.disturb()
        self.is_faulty, cluster.syncs_replica_sets = False, True
        for pod in cluster.store.list_objects(PODS):
            if name_of(pod).startswith("train"):
                cluster.remove(name_of(pod))

    async def uninstall(self):
        cluster = self.cluster
        cluster.discover = lambda _resource: asyncio.sleep(0)
        remover = MarkRemover(
            cluster=cluster,
            servers=[Server.GANG],
            scheduler_name=GANG_SCHEDULER,
            scaled=ScaledNodes.of(()),
            report=lambda _line: None,
        )
        await remover.run()
        assert not remover.errors
        cluster.reconcile()


def _apart(app):
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}
    return {
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    }


@pytest.mark.parametrize("seed", sampled(range(300), 37))
async def test_no_move_costs_a_ready_replica_and_every_move_ends(seed):
    history = History(seed)
    cluster = history.cluster
    await history.play()
    if seed % 3:
        async with cluster.scheduling():
            await asyncio.sleep(LAST_MOVE_S)
        costs = {pod["metadata"]["annotations"].get(COST_ANNOTATION) for pod in cluster.pods()}
        assert FIRST_TO_GO[COST_ANNOTATION] not in costs
    else:
        await history.uninstall()

    assert not cluster.broken
    assert all(name.startswith("train") for name in cluster.evicted)
    assert not cluster.successors()
    for replica_set in cluster.store.list_objects(RESOURCES["ReplicaSet"]):
        assert len(cluster.nodes_of(f"{name_of(replica_set)}-")) == replica_set["spec"]["replicas"]


@pytest.mark.exhaustive
async def test_most_histories_have_a_move():
    histories = [History(seed) for seed in range(20)]
    for history in histories:
        await history.play()

    assert sum(bool(history.cluster.created) for history in histories) >= 15
