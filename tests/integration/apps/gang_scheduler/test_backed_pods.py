"""`gang run` creates the claims of pods whose extended resource a DeviceClass supplies."""

from asyncio import sleep

import pytest

from bench.dra_forms import DRIVER, GPU, Form
from springtide.edge.cluster import ClusterTimeoutError, ForbiddenError
from tests.support.builders import gang_objects
from tests.support.harness.dra_gangs import DraGangCluster
from tests.support.harness.gang_commands import gpu_cluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
UNBOUND = {"g-0": None, "g-1": None}
BOUND = {"g-0": "a", "g-1": "b"}
WRITES = ("create_claim", "patch_status", "set_finalizers")


def gang(nodes="ab", **spec):
    cluster = DraGangCluster(Form.BACKED, nodes)
    cluster.add_job("g", 2, spec=spec)
    return cluster


def claims(live):
    return live.store.list_objects(RESOURCES["ResourceClaim"])


def devices(live):
    allocations = (claim.get("status", {}).get("allocation") for claim in claims(live))
    results = (item["devices"]["results"] for item in allocations if item)
    return [(result["pool"], result["device"]) for own in results for result in own]


def cordon(live, node):
    live.store.merge(RESOURCES["Node"], "", node, {"spec": {"unschedulable": True}})


def message(live, name):
    return live.get(name)["status"]["conditions"][0]["message"]


async def test_a_pod_has_its_claim_and_status_before_it_is_bound():
    live, seen = LiveGangs(gang()), {}

    def on_bind(name, bind):
        seen[name] = live.get(name)["status"]["extendedResourceClaimStatus"], len(devices(live))
        return bind()

    live.on_bind = on_bind
    async with live.running():
        await sleep(1)

    assert live.placement() == BOUND
    status, allocated = seen["g-0"]
    claim, uid = (
        live.get(status["resourceClaimName"], "ResourceClaim"),
        live.get("g-0")["metadata"]["uid"],
    )
    request = "container-0-request-1"
    assert status["requestMappings"] == [
        {"containerName": "main", "resourceName": GPU, "requestName": request}
    ]
    exactly = {"deviceClassName": DRIVER, "allocationMode": "ExactCount", "count": 8}
    assert claim["spec"] == {"devices": {"requests": [{"name": request, "exactly": exactly}]}}
    assert [owner["uid"] for owner in claim["metadata"]["ownerReferences"]] == [uid]
    assert claim["status"]["reservedFor"] == [{"resource": "pods", "name": "g-0", "uid": uid}]
    assert allocated == 16


async def test_a_pod_on_a_node_with_a_device_plugin_gets_no_claim():
    live = LiveGangs(gang("a"))
    live.create(gpu_cluster("b", 8))

    async with live.running():
        await sleep(1)

    assert set(live.placement().values()) == {"a", "b"}
    assert {pool for pool, _ in devices(live)} == {"a"}
    assert len(claims(live)) == 1


@pytest.mark.parametrize("verb", ["create", "delete"])
async def test_without_a_permission_the_job_says_so_and_evicts_nothing(verb):
    cluster = gang(priority=100)
    cluster.add_job("low", spec={"nodeName": "a"})
    live = LiveGangs(cluster)
    live.missing_permissions = {(verb, "resourceclaims")}

    async with live.running():
        await sleep(10)
        assert live.placement() == UNBOUND | {"low-0": "a"}
        assert f"grant the scheduler {verb} on resourceclaims.resource" in message(live, "g-0")
        live.missing_permissions = set()
        await sleep(25)

    assert "low-0" not in live.placement()


async def test_no_claim_is_left_after_a_write_whose_response_is_lost():
    live = LiveGangs(gang())
    create = live.create_claim

    async def lose_response(namespace, body):
        claim = await create(namespace, body)
        if body["metadata"]["name"].startswith("g-1"):
            cordon(live, "a")
            raise ClusterTimeoutError("no response")
        return claim

    live.create_claim = lose_response
    async with live.running():
        await sleep(5)

    assert (live.placement(), claims(live)) == (UNBOUND, [])
    assert "extendedResourceClaimStatus" not in live.get("g-0")["status"]


async def test_a_claim_whose_creation_got_no_response_is_used():
    live = LiveGangs(gang())
    create = live.create_claim

    async def lose_response(namespace, body):
        await create(namespace, body)
        raise ClusterTimeoutError("no response")

    live.create_claim = lose_response
    async with live.running():
        await sleep(1)

    assert (live.placement(), len(devices(live))) == (BOUND, 16)


async def test_a_job_whose_claims_are_refused_leaves_the_nodes_to_others():
    live = LiveGangs(gang(priority=100))
    create = live.create_claim

    async def refuse(namespace, body):
        if body["metadata"]["name"].startswith("g-"):
            raise ForbiddenError("the webhook says no")
        return await create(namespace, body)

    live.create_claim = refuse
    live.submit("low", 1, {GPU: 8})
    async with live.running():
        await sleep(10)

    assert live.placement() == UNBOUND | {"low-0": "a"}
    assert "the webhook says no" in message(live, "g-0")


async def test_after_a_denied_bind_no_claim_is_left_and_the_pod_avoids_device_plugins():
    cluster = DraGangCluster(Form.BACKED, "a")
    cluster.add_job("g")
    live = LiveGangs(cluster)

    async def deny(_name, _bind):
        raise ForbiddenError("denied")

    live.on_bind = deny
    async with live.running():
        await sleep(8)
        assert claims(live) == []
        live.on_bind = lambda _name, bind: bind()
        live.create(gpu_cluster("b", 8))
        await sleep(5)
        assert live.placement() == {"g-0": None}
        await sleep(60)

    assert (live.placement(), len(devices(live))) == ({"g-0": "a"}, 8)


@pytest.mark.parametrize("still_fits", [True, False])
@pytest.mark.parametrize(
    "writes", [4, *(pytest.param(n, marks=pytest.mark.exhaustive) for n in (1, 2, 3, 5, 6, 7, 8))]
)
async def test_a_killed_leader_leaves_no_claim_and_causes_no_eviction(writes, still_fits):
    cluster = gang("abc", priority=100)
    cluster.add_job("low", spec={"nodeName": "c", "priority": 0 if still_fits else 1000})
    channel = gang_objects.resource_claim("channel")
    gang_objects.add_objects(cluster, gang_objects.device_class(), channel)
    gang_objects.add_objects(cluster, *map(gang_objects.resource_slice, "abc"))
    cluster.pods["g-1"]["spec"] |= gang_objects.claims("channel")
    live, done = LiveGangs(cluster), []

    def dying(write):
        async def send(*arguments, **options):
            if len(done) >= writes:
                await sleep(3600)
            result = await write(*arguments, **options)
            done.append(write)
            await sleep(3600 if len(done) >= writes else 0)
            return result

        return send

    methods = {name: getattr(live, name) for name in WRITES}
    vars(live).update({name: dying(write) for name, write in methods.items()})
    async with live.running():
        assert live.placement() == UNBOUND | {"low-0": "c"}
    vars(live).update(methods)
    if not still_fits:
        cordon(live, "b")

    async with live.running():
        await sleep(3)

    assert live.placement() == (BOUND if still_fits else UNBOUND) | {"low-0": "c"}
    assert len(devices(live)) == (25 if still_fits else 8)
    assert len(claims(live)) == (4 if still_fits else 2)


@pytest.mark.parametrize(("gpus", "phase"), [(16, "Inqueue"), (17, "Pending")])
async def test_min_resources_are_compared_with_the_published_devices(gpus, phase):
    cluster = DraGangCluster(Form.BACKED, "ab")
    cluster.add_job("g", 2, minResources={GPU: gpus}, spec={"schedulingGates": [{"name": "a/b"}]})
    live = LiveGangs(cluster)

    async with live.running(enqueues=True):
        await sleep(2)

    assert live.get("g", "PodGroup")["status"].get("phase", "Pending") == phase
