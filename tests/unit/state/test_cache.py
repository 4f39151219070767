"""The incremental cluster state agrees with one that is built from scratch."""

import asyncio
import random

import pytest

from springtide.edge.cluster import (
    PODS,
    ClusterUnreachableError,
    ForbiddenError,
    GoneError,
    Interrupted,
    NotServedError,
    Resumed,
    Synced,
)
from springtide.edge.machine import MachineClock
from springtide.runtime import virtual_time
from springtide.state.cache import REBUILD_AFTER_PODS, ClusterCache
from springtide.state.cluster_state import build_cluster_state
from springtide.state.informers import ClusterInformers
from springtide.state.registry import PlacementPolicies
from tests.support.builders import dra_manifests as dra
from tests.support.builders import profiles
from tests.support.builders.gpu_clusters import hami_node, plain_node, stored
from tests.support.builders.manifests import REQUIRED
from tests.support.builders.scale_down import decoded, running_pod
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore

NODE_KIND, POD_KIND = ("", "nodes"), ("", "pods")


def watch(cluster, scenario):
    async def main():
        informers = ClusterInformers(cluster, log=lambda *_, **__: None)
        task = asyncio.create_task(informers.run())
        await informers.synced.wait()
        await scenario(informers)
        task.cancel()

    virtual_time.run(main())


def random_pod(rng, name):
    node = rng.choice(["", "", "n-0", "n-1", "n-2", "n-3"])
    requests = {"cpu": rng.choice([1, 20]), "nvidia.com/gpu": 1, "nvidia.com/gpumem": 15000}
    pod = stored(name, requests, nodeName=node)
    pod["metadata"]["labels"] = {"app": rng.choice("ab")}
    if node:
        allocation = rng.choice([f"GPU-{node}-0,NVIDIA,15000,0:;"] * 4 + ["a,NVIDIA,x,y:;"])
        pod["metadata"]["annotations"] = {
            "hami.io/vgpu-node": node,
            "hami.io/vgpu-devices-allocated": allocation,
        }
    pod["status"] = rng.choice([{}, {}, {"phase": "Succeeded"}, {"nominatedNodeName": "n-1"}])
    if rng.random() < 0.1:
        term = {"topologyKey": "pool", "labelSelector": {"matchLabels": {"app": "a"}}}
        pod["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    return pod


def summary(state):
    ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
    ledger.check()
    return (
        {
            uid: (ledger.names[holding.row], holding.shares)
            for uid, holding in ledger.holdings.items()
        },
        {name: {pod.key for pod in residents.on(row)} for name, row in ledger.rows.items()},
        {
            pod.key: {
                ledger.names[row] for row in state.tables.candidates(state.classifier.classify(pod))
            }
            for pod in state.snapshot.pending
        },
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(4))
def test_any_sequence_of_changes_gives_the_state_of_a_full_build(seed):
    rng, store = random.Random(seed), ObjectStore()

    def change():
        if rng.random() < 0.3:
            name = f"n-{rng.randrange(4)}"
            kind, namespace, obj = NODE_KIND, "", hami_node(name, rng.choice([1, 2]))
        else:
            name = f"p{rng.randrange(12)}"
            kind, namespace, obj = POD_KIND, "default", random_pod(rng, name)
        if (namespace, name) in store.objects[kind]:
            store.delete(kind, namespace, name, {})
        if rng.random() < 0.7:
            store.create(kind, namespace, obj)

    async def scenario(informers):
        for _ in range(30):
            for _ in range(rng.randrange(1, 8)):
                change()
            await asyncio.sleep(1)
            cache = informers.flush()
            with cache.open(clock=virtual_time.LoopClock()) as state:
                assert summary(state) == summary(build_cluster_state(cache.input()))

    watch(MemoryCluster(store), scenario)


def test_claims_that_change_apart_from_their_pods_give_the_state_of_a_full_build():
    rng, store = random.Random(0), ObjectStore()
    group = "resource.k8s.io"
    store.create(NODE_KIND, "", plain_node("a"))
    store.create((group, "deviceclasses"), "", dra.device_class())
    store.create(
        (group, "resourceslices"), "", dra.resource_slice("a", [dra.gpu("a", n) for n in range(3)])
    )
    store.create((group, "resourceclaimtemplates"), "default", dra.claim_template("two", 2))
    store.create(POD_KIND, "default", dra.claiming_pod("waiting", "two"))
    fitting = set()

    def change():
        index = rng.randrange(3)
        pod = dra.claiming_pod(f"p{index}", "one", nodeName="a")
        claim = dra.allocated_claim(pod, [f"gpu-{rng.choice((index, 0))}"])
        kind, obj = rng.choice(((POD_KIND, pod), ((group, "resourceclaims"), claim)))
        if ("default", f"p{index}") in store.objects[kind]:
            store.delete(kind, "default", f"p{index}", {})
        if rng.random() < 0.6:
            store.create(kind, "default", obj)

    async def scenario(informers):
        for _ in range(40):
            change()
            await asyncio.sleep(1)
            cache = informers.flush()
            with cache.open(clock=virtual_time.LoopClock()) as state:
                rebuilt = build_cluster_state(cache.input())
                assert summary(state) == summary(rebuilt)
                held = [each.snapshot.ledger.held_claims.counts() for each in (state, rebuilt)]
                assert held[0] == held[1]
                fitting.add(bool(summary(state)[2]["default/waiting"]))

    watch(MemoryCluster(store), scenario)

    assert fitting == {False, True}


def test_slices_that_change_give_the_state_of_a_full_build():
    rng, store = random.Random(0), ObjectStore()
    group = "resource.k8s.io"
    for name in "abc":
        store.create(NODE_KIND, "", plain_node(name))
    store.create((group, "deviceclasses"), "", dra.device_class())
    selector = f"{dra.ATTRIBUTES}.productName == 'NVIDIA L4'"
    template = dra.claim_template("two", 2, selector)
    store.create((group, "resourceclaimtemplates"), "default", template)
    store.create(POD_KIND, "default", dra.claiming_pod("waiting", "two"))
    fitting = set()

    def change():
        name, product = rng.choice(["a", "b", "c", "all"]), rng.choice(["NVIDIA L4"] * 3 + ["T4"])
        obj = dra.resource_slice(
            name, [dra.gpu(name, n, product) for n in range(rng.choice([1, 2]))]
        )
        if name == "all":
            obj["spec"] |= {"nodeName": "", "allNodes": True}
        if ("", name) in store.objects[group, "resourceslices"]:
            store.delete((group, "resourceslices"), "", name, {})
        if rng.random() < 0.6:
            store.create((group, "resourceslices"), "", obj)

    async def scenario(informers):
        for _ in range(60):
            change()
            await asyncio.sleep(1)
            cache = informers.flush()
            with cache.open(clock=virtual_time.LoopClock()) as state:
                assert summary(state) == summary(build_cluster_state(cache.input()))
                fitting.add(len(summary(state)[2]["default/waiting"]))

    watch(MemoryCluster(store), scenario)

    assert fitting == {0, 1, 2, 3}


@pytest.mark.exhaustive
def test_equal_pods_share_a_class_until_a_new_selector_tells_them_apart():
    def pod(name, avoided=""):
        obj = stored(name, {"cpu": 1})
        obj["metadata"]["labels"] = {"app": name}
        term = {"topologyKey": "pool", "labelSelector": {"matchLabels": {"app": avoided}}}
        if avoided:
            obj["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
        (result,) = decoded([obj]).pods
        return result.key, result

    def classes():
        with cache.open(clock=MachineClock()) as state:
            pods = (cache.pods[f"default/{name}"] for name in "abc")
            return [
                state.classifier.classify(pod).info.labels for pod in pods
            ], state.snapshot.ledger

    cache = ClusterCache(decoded([plain_node("n")]), PlacementPolicies())
    for entry in (pod("a"), pod("b"), pod("c"), pod("guard", avoided="other")):
        cache.set_pod(*entry)
    before, ledger = classes()
    cache.set_pod(*pod("rival", avoided="b"))

    assert before == [(), (), ()]
    assert classes() == ([(), (("app", "b"),), ()], ledger)


def test_ledger_is_rebuilt_after_heavy_pod_churn():
    objects = decoded([hami_node("a-1", 1), running_pod("job"), running_pod("web")])
    cache, (job, web) = ClusterCache(decoded([]), PlacementPolicies()), objects.pods
    cache.set_node("a-1", objects.nodes[0])
    cache.set_pod(web.key, web)
    with cache.open(clock=MachineClock()) as state:
        old, before = state.snapshot.ledger, summary(state)

    for pod in (job, None) * (REBUILD_AFTER_PODS + 1):
        cache.set_pod(job.key, pod)

    with cache.open(clock=MachineClock()) as state:
        assert state.snapshot.ledger is not old
        assert summary(state) == before


def test_unreadable_objects_are_reported_until_they_are_deleted():
    store, kind = ObjectStore(), ("springtide.io", "deviceprofiles")
    store.create(kind, "", profiles.document())
    store.create(POD_KIND, "default", stored("bad", {"cpu": "much"}))

    async def scenario(informers):
        assert [profile.name for profile in informers.flush().objects.profiles] == ["a10"]
        assert list(informers.unreadable) == ["Pod/default/bad"]

        store.delete(POD_KIND, "default", "bad", {})
        store.delete(kind, "", "a10", {})
        await asyncio.sleep(1)

        assert not informers.flush().objects.profiles
        assert not informers.unreadable

    watch(MemoryCluster(store), scenario)


def test_a_watch_is_stale_until_it_has_caught_up_and_unserved_kinds_are_empty():
    handlers = {}

    class PartialCluster:
        async def follow(self, kind, deliver, **_):
            handlers[kind.resource] = deliver
            is_served = kind.resource.is_essential
            await deliver(Synced("1") if is_served else Interrupted(NotServedError("404"), 9))
            await asyncio.Event().wait()

    async def scenario(informers):
        for event, reason in [
            (Interrupted(ClusterUnreachableError("refused"), 1), "pods: refused"),
            (Resumed(), ""),
            (Interrupted(GoneError("too old"), 1), "pods: too old"),
            (
                Interrupted(ForbiddenError("Denied."), 2),
                "pods: Denied. Grant list and watch on pods to continue.",
            ),
            (Synced("2"), ""),
        ]:
            await handlers[PODS](event)
            assert informers.stale_reason == reason

    watch(PartialCluster(), scenario)


def test_mindcluster_reports_are_applied_one_by_one():
    store, kind = ObjectStore(), ("", "configmaps")
    for namespace, node in (("kube-system", "a"), ("kube-system", "b"), ("tenant", "c")):
        metadata = {"name": f"mindx-dl-deviceinfo-{node}", "labels": {"mx-consumer-cim": "true"}}
        store.create(kind, namespace, {"metadata": metadata, "data": {"DeviceInfoCfg": "{}"}})

    async def scenario(informers):
        first, second = informers.flush().objects.config_maps

        store.delete(kind, "kube-system", first.name, {})
        await asyncio.sleep(1)

        (remaining,) = informers.flush().objects.config_maps
        assert remaining is second

    watch(MemoryCluster(store), scenario)
