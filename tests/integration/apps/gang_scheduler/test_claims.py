"""`gang run` with volumes that wait for their first consumer, and with resource claims."""

from asyncio import sleep
from collections import Counter
from functools import partial

import pytest

from springtide.apps.gang_scheduler.claim_requests import STEPS_MAX, UNDO_S_MAX
from springtide.edge.cluster import (
    ApiServerError,
    ClusterTimeoutError,
    ForbiddenError,
    Interrupted,
    NotServedError,
    ThrottledError,
)
from springtide.edge.cluster.kinds import RESOURCE_CLAIMS
from springtide.model.gang_config import GangConfig
from tests.support.builders.gang_objects import (
    DRIVER,
    GPU,
    SELECTED_NODE,
    add_objects,
    claims,
    device_class,
    local_volume,
    mounts,
    resource_claim,
    resource_slice,
    storage_class,
    volume_claim,
)
from tests.support.harness.gang_commands import gpu_cluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
PVC, CLAIM = "PersistentVolumeClaim", "ResourceClaim"
SHORT = GangConfig(bind_timeout_s=8)
UNBOUND = {"g-0": None, "g-1": None}


def gang(nodes, *objects, spec, gpus=8):
    """Return a cluster with a gang of two. `spec` gives each pod's fields by its name."""
    cluster = gpu_cluster(nodes, 8)
    cluster.add_job("g", 2, gpus)
    for name, pod in cluster.pods.items():
        pod["spec"] |= spec(name)
    add_objects(cluster, *objects)
    return LiveGangs(cluster)


def dynamic(nodes="ab"):
    volumes = [volume_claim(name, "disk") for name in UNBOUND]
    return gang(nodes, storage_class("disk", "disk.example.com"), *volumes, spec=mounts)


def with_devices(nodes="ab", **device):
    slices = [resource_slice(node, **device) for node in nodes]
    return gang(nodes, device_class(), *slices, *map(resource_claim, UNBOUND), spec=claims)


def selected(live):
    metadata = (live.get(name, PVC)["metadata"] for name in UNBOUND)
    return [entry.get("annotations", {}).get(SELECTED_NODE) for entry in metadata]


def provision(live, claim, *nodes):
    live.store.create(RESOURCES["PersistentVolume"], "", local_volume(claim, *nodes))
    live.bind_volume(claim, claim)


def patch(live, kind, name, body):
    live.store.merge(RESOURCES[kind], "" if kind == "Node" else "default", name, body)


def failures(live):
    return [f["message"] for _, f in live.logged if f.get("reason") == "FailedBinding"]


def is_released(live, name):
    claim = live.get(name, CLAIM)
    return not (claim.get("status") or claim["metadata"].get("finalizers"))


async def test_each_pod_gets_a_local_volume_of_its_own_before_any_is_bound():
    volumes = [local_volume(node, node) for node in "bc"]
    objects = storage_class("local"), *volumes, *map(volume_claim, UNBOUND)
    live = gang("abc", *objects, spec=mounts, gpus=1)

    async with live.running():
        stored = live.store.list_objects(RESOURCES["PersistentVolume"])
        owners = {pv["spec"]["claimRef"]["name"]: pv["metadata"]["name"] for pv in stored}
        live.bind_volume(owners["g-0"], "g-0")
        await sleep(5)
        assert live.placement() == UNBOUND
        live.bind_volume(owners["g-1"], "g-1")
        await sleep(2)

    assert live.placement() == owners


async def test_volumes_that_are_not_bound_in_time_are_given_back():
    objects = storage_class("local"), local_volume("a", "a"), local_volume("b", "b")
    live = gang("ab", *objects, *map(volume_claim, UNBOUND), spec=mounts)

    async with live.running(config=SHORT):
        await sleep(12)

    stored = live.store.list_objects(RESOURCES["PersistentVolume"])
    assert [pv["spec"].get("claimRef") for pv in stored] == [None, None]
    assert live.placement() == UNBOUND
    assert "timed out after 8s" in failures(live)[0]


@pytest.mark.exhaustive
async def test_gang_keeps_its_nodes_while_volumes_are_provisioned_and_across_a_restart():
    live = dynamic()
    async with live.running():
        assert selected(live) == ["a", "b"]
        provision(live, "g-0", "a")

    async with live.running():
        live.submit("rival", 1, {GPU: 8})
        await sleep(4)
        assert not any(live.placement().values())
        provision(live, "g-1", "b")
        await sleep(2)

    assert live.placement() == {"g-0": "a", "g-1": "b", "rival-0": None}


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_refused", [True, False])
async def test_another_node_is_tried_when_provisioning_fails_or_times_out(is_refused):
    live = dynamic("abc")

    async with live.running(config=SHORT):
        provision(live, "g-0", "a")
        if is_refused:
            patch(live, PVC, "g-1", {"metadata": {"annotations": {SELECTED_NODE: None}}})
        await sleep(7 if is_refused else 11)
        assert (live.placement(), selected(live)) == (UNBOUND, ["a", "c"])
        provision(live, "g-1", "c")
        await sleep(2)

    assert live.placement() == {"g-0": "a", "g-1": "c"}


async def test_pods_follow_a_shared_volume_that_does_not_reach_all_planned_nodes():
    objects = storage_class("disk", "disk.example.com"), volume_claim("shared", "disk")
    live = gang("abc", *objects, spec=lambda _: mounts("shared"))

    async with live.running():
        provision(live, "shared", "a", "c")
        await sleep(4)

    assert set(live.placement().values()) == {"a", "c"}


@pytest.mark.exhaustive
async def test_no_pod_is_bound_if_a_node_is_cordoned_during_the_wait():
    live = dynamic()

    async with live.running():
        patch(live, "Node", "b", {"spec": {"unschedulable": True}})
        provision(live, "g-0", "a")
        provision(live, "g-1", "b")
        await sleep(4)

    assert live.placement() == UNBOUND


@pytest.mark.exhaustive
async def test_later_pods_of_a_gang_wait_for_the_volumes_of_its_minimum():
    live = dynamic("abc")

    async with live.running():
        live.submit("g", 3, {GPU: 8})
        await sleep(5)
        assert not any(live.placement().values())
        provision(live, "g-0", "a")
        provision(live, "g-1", "b")
        await sleep(2)

    assert live.placement() == {"g-0": "a", "g-1": "b", "g-2": "c"}


async def test_provisioning_that_an_earlier_leader_began_on_a_lost_node_is_withdrawn():
    live = dynamic("abc")
    async with live.running():
        live.store.delete(RESOURCES["Node"], "", "b", {})

    async with live.running(config=SHORT):
        await sleep(12)

    assert set(selected(live)) == {"a", "c"}


async def test_claims_are_allocated_with_the_configuration_of_class_and_claim():
    def opaque(source):
        return {"opaque": {"driver": DRIVER, "parameters": {"from": source}}}

    objects = [resource_claim(name, config=[opaque("claim")]) for name in UNBOUND]
    objects += [device_class(config=[opaque("class")]), resource_slice("b"), resource_slice("c")]
    live = gang("abc", *objects, spec=claims, gpus=1)

    async with live.running():
        await sleep(1)

    assert live.placement() == {"g-0": "b", "g-1": "c"}
    claim, uid = live.get("g-0", CLAIM), live.get("g-0")["metadata"]["uid"]
    assert claim["metadata"]["finalizers"] == ["resource.kubernetes.io/delete-protection"]
    assert claim["status"]["reservedFor"] == [{"resource": "pods", "name": "g-0", "uid": uid}]
    assert claim["status"]["allocation"]["devices"] == {
        "results": [{"request": "channel", "driver": DRIVER, "pool": "b", "device": "channel-0"}],
        "config": [
            {"source": "FromClass", **opaque("class")},
            {"source": "FromClaim", **opaque("claim")},
        ],
    }


async def test_shared_claim_is_allocated_once_and_reserved_for_every_pod():
    objects = device_class(), resource_slice("b"), resource_claim("shared")
    live = gang("ab", *objects, spec=lambda _: claims("shared"), gpus=1)

    async with live.running():
        await sleep(1)

    assert live.placement() == {"g-0": "b", "g-1": "b"}
    consumers = live.get("shared", CLAIM)["status"]["reservedFor"]
    assert [entry["name"] for entry in consumers] == ["g-0", "g-1"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("outcome", ["Attached", "Failed"])
async def test_gang_waits_for_the_binding_conditions_of_its_devices(outcome):
    live = with_devices(bindingConditions=["Attached"], bindingFailureConditions=["Failed"])

    async with live.running():
        for name, node, condition in (("g-0", "a", "Attached"), ("g-1", "b", outcome)):
            assert live.placement() == UNBOUND
            device = {"driver": DRIVER, "pool": node, "device": "channel-0"}
            device["conditions"] = [{"type": condition, "status": "True"}]
            patch(live, CLAIM, name, {"status": {"devices": [device]}})
            await sleep(5)

    is_bound = outcome == "Attached"
    assert [bool(node) for node in live.placement().values()] == [is_bound] * 2
    assert ["allocation" in live.get(name, CLAIM)["status"] for name in UNBOUND] == [is_bound] * 2


async def test_claims_are_released_after_a_write_whose_response_is_lost():
    live = with_devices()
    write = live.patch_status

    async def lose_response(target, status):
        await write(target, status)
        if target.name == "g-1" and status.get("allocation"):
            patch(live, "Node", "a", {"spec": {"unschedulable": True}})
            raise ClusterTimeoutError("no response")

    live.patch_status = lose_response
    async with live.running():
        await sleep(5)

    assert live.placement() == UNBOUND
    assert all(is_released(live, name) for name in UNBOUND)


@pytest.mark.exhaustive
@pytest.mark.parametrize("still_fits", [True, False])
@pytest.mark.parametrize("writes", range(1, 5))
async def test_next_leader_finishes_or_releases_the_claims_of_a_killed_one(writes, still_fits):
    live, done = with_devices(), []
    methods = live.set_finalizers, live.patch_status

    def dying(write):
        async def send(target, body):
            if len(done) >= writes:
                await sleep(3600)
            version = await write(target, body)
            done.append(target)
            await sleep(3600 if len(done) >= writes else 0)
            return version

        return send

    live.set_finalizers, live.patch_status = map(dying, methods)
    async with live.running():
        assert live.placement() == UNBOUND
    live.set_finalizers, live.patch_status = methods
    patch(live, "Node", "b", {"spec": {"unschedulable": not still_fits}})

    async with live.running():
        await sleep(2)

    assert live.placement() == ({"g-0": "a", "g-1": "b"} if still_fits else UNBOUND)
    statuses = [live.get(name, CLAIM).get("status", {}) for name in UNBOUND]
    assert [len(status.get("reservedFor", ())) for status in statuses] == [still_fits] * 2
    assert ["allocation" in status for status in statuses] == [still_fits] * 2


def intercept(live, around):
    """Pass each request about a claim to `around`, with its method's name and a call that sends it."""

    def wrapped(name):
        send = getattr(live, name)

        async def request(target, *arguments, **options):
            call = partial(send, target, *arguments, **options)
            if target.resource != RESOURCE_CLAIMS:
                return await call()
            return await around(name, arguments[0] if name == "read" else target.name, call)

        return request

    for name in ("read", "set_finalizers", "patch_status"):
        setattr(live, name, wrapped(name))


@pytest.mark.parametrize("takes_effect", [False, True])
@pytest.mark.parametrize("error", [ThrottledError, ApiServerError, ClusterTimeoutError])
async def test_a_gang_starts_although_each_kind_of_request_fails_once(error, takes_effect):
    live, failed = with_devices(), set()

    async def fail_once(method, claim, call):
        if (method, claim) in failed:
            return await call()
        failed.add((method, claim))
        if takes_effect:
            await call()
        raise error("not now")

    intercept(live, fail_once)
    async with live.running():
        await sleep(2)

    assert (live.placement(), failures(live)) == ({"g-0": "a", "g-1": "b"}, [])


async def test_claims_are_written_at_once_within_a_bound_and_in_three_calls_each():
    size, calls, running = STEPS_MAX + 6, Counter(), Counter()
    cluster = gpu_cluster("a", size)
    cluster.add_job("g", size, 1)
    for name, pod in cluster.pods.items():
        pod["spec"] |= claims(name)
    add_objects(cluster, device_class(), resource_slice("a", size))
    add_objects(cluster, *map(resource_claim, cluster.pods))
    live = LiveGangs(cluster)

    async def count(method, _claim, call):
        calls[method] += 1
        running["now"] += 1
        running["most"] = max(running["most"], running["now"])
        await sleep(0.01)
        running["now"] -= 1
        return await call()

    intercept(live, count)
    async with live.running():
        assert all(live.placement().values())

    assert running["most"] == STEPS_MAX
    assert calls == {"read": size, "set_finalizers": size, "patch_status": size}


@pytest.mark.parametrize("outage_s", [10, 10 * UNDO_S_MAX])
async def test_a_roll_back_repeats_only_what_failed_and_ends_by_itself(outage_s):
    live, reads, is_down = with_devices(), Counter(), False

    async def fail(method, claim, call):
        nonlocal is_down
        if (method, claim) == ("patch_status", "g-0") and not reads:
            # By now, the other claim is allocated.
            await sleep(1)
            patch(live, "Node", "b", {"spec": {"unschedulable": True}})
            is_down, reads["g-0"] = True, 0
            raise ForbiddenError("no")
        if is_down:
            reads[claim] += method == "read"
            if claim == "g-1":
                raise ApiServerError("down")
        return await call()

    intercept(live, fail)
    async with live.running():
        live.submit("rival", 1, {GPU: 8})
        await sleep(min(outage_s, UNDO_S_MAX + 5))
        assert bool(live.placement()["rival-0"]) == (outage_s > UNDO_S_MAX)
        assert reads["g-0"] == 2
        is_down = False
        await sleep(15)

    assert live.placement() == UNBOUND | {"rival-0": "a"}
    assert all(is_released(live, name) for name in UNBOUND)


@pytest.mark.parametrize("consumers", [[], [{"resource": "pods", "name": "other", "uid": "other"}]])
async def test_an_allocation_on_a_lost_node_is_given_up_unless_it_has_a_consumer(consumers):
    live = with_devices()
    result = {"request": "channel", "driver": DRIVER, "pool": "lost", "device": "channel-0"}
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["lost"]}]}
    allocation = {"devices": {"results": [result]}, "nodeSelector": {"nodeSelectorTerms": [term]}}
    patch(live, CLAIM, "g-1", {"status": {"allocation": allocation, "reservedFor": consumers}})

    async with live.running():
        await sleep(2)

    assert live.placement() == (UNBOUND if consumers else {"g-0": "a", "g-1": "b"})


async def test_without_a_known_version_of_dra_a_pod_with_a_claim_says_so_and_evicts_nothing():
    live = gang("ab", spec=lambda name: claims(name) | {"priority": 100})
    live.submit("low", 1, {GPU: 8}, spec={"nodeName": "a"})
    follow = live.follow

    async def follow_served(kind, deliver, **options):
        if kind.resource.group == RESOURCE_CLAIMS.group:
            await deliver(Interrupted(NotServedError("not served"), 1))
            await sleep(3600)
        await follow(kind, deliver, **options)

    live.follow = follow_served
    async with live.running():
        await sleep(5)

    assert live.placement() == UNBOUND | {"low-0": "a"}
    assert "turn on DRA in Kubernetes 1.32" in live.get("g-0")["status"]["conditions"][0]["message"]
