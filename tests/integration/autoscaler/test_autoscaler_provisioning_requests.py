"""ProvisioningRequests in virtual time. A node has one card, and a pod of `WHOLE` needs all of it."""

import asyncio
import itertools
import json
from math import inf

import pytest

from springtide.edge.cluster import ApiServerError
from springtide.engine.autoscaler.provisioning import (
    CHECK_CAPACITY,
    OWN_ATOMIC_SCALE_UP,
    OWN_CHECK_CAPACITY,
)
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.state.informers import watched_resources
from springtide.wire.k8s.api_resources import PROVISIONING_REQUESTS, TEMPLATE_RESOURCES
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP
from tests.support.builders import capacity
from tests.support.builders import dra_manifests as dra
from tests.support.builders.capacity import ATOMIC, CONSUME
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, HAMI_CONFIG, plain_node
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.fakes.scripted_server import scripted_server
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster

pytestmark = pytest.mark.virtual_time

REQUESTS, TEMPLATES = ("autoscaling.x-k8s.io", "provisioningrequests"), ("", "podtemplates")
WHOLE = 20_000
QUICK = {"boot_s": 10, "driver_s": 10}
EAGER = {"scale_down": ScaleDownOptions(unneeded_s=5, recheck_s=5), "delay_after_add_s": 0}
WAITING, NOT_FOUND = (
    ("Provisioned", "False", f"CapacityIs{reason}") for reason in ("BeingProvisioned", "NotFound")
)
PROVISIONED, FOUND = (
    ("Provisioned", "True", f"CapacityIs{reason}") for reason in ("Provisioned", "Found")
)


class RequestCluster(AutoscaledCluster):
    def __init__(self, **pools):
        super().__init__(**pools)
        quotas = (api for api in watched_resources() if api.kind == "ResourceQuota")
        self.resources += (PROVISIONING_REQUESTS, *TEMPLATE_RESOURCES, *quotas)

    def start(self, election=None, **settings):
        return super().start(election, **{"serves_requests": True, "scan_s": 10, **settings})

    def request(self, name, *counts, mib=WHOLE, kind=ATOMIC, template=None, **parameters):
        template = capacity.pod_template({GPU: 1, GPU_MEMORY: mib}, name, **(template or {}))
        self.store.create(TEMPLATES, "default", template)
        created = timestamp(self.wall_clock.unix_s())
        request = capacity.request(*counts, name=name, creationTimestamp=created)
        for pod_set in request["spec"]["podSets"]:
            pod_set["podTemplateRef"]["name"] = name
        request["spec"] |= {"provisioningClassName": kind, "parameters": parameters}
        self.store.create(REQUESTS, "default", request)

    def status_of(self, name):
        return self.store.read(REQUESTS, "default", name)["status"]

    def state(self, name):
        """Return the type, status and reason of the latest condition, if there is one."""
        conditions = self.status_of(name)["conditions"]
        return conditions and tuple(conditions[-1][key] for key in ("type", "status", "reason"))

    def message(self, name):
        return self.status_of(name)["conditions"][-1]["message"]


async def with_nodes(count, **pool):
    cluster = RequestCluster(a=Pool(target=count, boot_s=0, driver_s=0, **pool))
    await cluster.run(5)
    return cluster


async def test_a_request_is_provisioned_only_when_all_devices_are_registered():
    cluster = RequestCluster(a=Pool(boot_s=10, driver_s=30))
    cluster.start(**EAGER)
    cluster.request("train", 4, 2, mib=8000, color="red")

    await cluster.run(30)
    assert (cluster.state("train"), cluster.targets) == (WAITING, {"a": 2})
    assert "Waiting for 2 nodes of a" in cluster.message("train")
    assert "ignores the parameters color" in cluster.status_of("train")["conditions"][0]["message"]
    (shown,) = cluster.status.provisioning_requests
    assert (shown.name, shown.state, shown.pods) == ("default/train", "Pending", 6)

    await cluster.run(80)
    assert (cluster.state("train"), cluster.cloud.calls) == (PROVISIONED, [("a", 2)])
    assert cluster.events("CapacityIsProvisioned") == [cluster.message("train")]
    sample = cluster.context.metrics.registry.get_sample_value
    assert sample("springtide_autoscaler_provisioning_requests", {"state": "Booked"}) == 1
    assert sample("springtide_autoscaler_provisioning_request_wait_seconds_count") == 1

    for count, state in ((4, PROVISIONED), (6, ("BookingExpired", "True", "CapacityIsConsumed"))):
        cluster.deploy("train", count, 8000, {CONSUME: "train"})
        await cluster.run(25)
        assert (cluster.state("train"), cluster.cloud.calls) == (state, [("a", 2)])
    cluster.deploy("train", 0)
    await cluster.run(40)
    assert cluster.targets == {"a": 0}


async def test_a_request_that_cannot_have_all_nodes_gets_none_and_fails_in_the_end():
    cluster = RequestCluster(a=Pool(max_size=3))
    cluster.start()
    cluster.request("train", 4, ValidUntilSeconds="30")

    await cluster.run(15)
    assert cluster.state("train") == NOT_FOUND
    assert "room for 3 of 4 pods" in cluster.message("train")
    assert not cluster.status.pending_pods

    await cluster.run(30)
    assert cluster.state("train") == ("Failed", "True", "Expired")
    assert "max node group size reached" in cluster.message("train")
    assert not cluster.cloud.calls


@pytest.mark.exhaustive
@pytest.mark.parametrize("end", ["deleted", "expired"])
async def test_the_nodes_of_a_request_that_ends_midway_are_released(end):
    cluster = RequestCluster(a=Pool(**QUICK))
    cluster.start()
    cluster.request("train", 2, ValidUntilSeconds="8" if end == "expired" else "600")
    await cluster.run(5)
    if end == "deleted":
        cluster.store.delete(REQUESTS, "default", "train", {})

    await cluster.run(50)

    assert (cluster.cloud.calls[0], cluster.targets) == (("a", 2), {"a": 0})


async def test_a_request_that_lacks_a_node_keeps_none_of_the_others():
    cluster = RequestCluster(a=Pool(available=3, **QUICK))
    cluster.start()
    cluster.request("train", 4)

    await cluster.run(60)

    assert (cluster.state("train"), cluster.cloud.calls[0]) == (NOT_FOUND, ("a", 4))
    assert cluster.targets == {"a": 0}


async def test_a_check_gets_the_room_that_is_too_small_for_an_atomic_request():
    cluster = await with_nodes(1, max_size=1)
    cluster.request("atomic", 2)
    cluster.request("check", 1, kind=CHECK_CAPACITY, noRetry="true")
    cluster.start()

    await cluster.run(5)

    assert (cluster.state("atomic"), cluster.state("check")) == (NOT_FOUND, FOUND)


@pytest.mark.exhaustive
@pytest.mark.parametrize("mode", ["WaitForFirstConsumer", "Immediate"])
async def test_the_ephemeral_volumes_of_a_request_decide_its_group(mode):
    cluster = RequestCluster(a=Pool(**QUICK), b=Pool(**QUICK))
    cluster.add_watched(capacity.class_of_pool("b", volumeBindingMode=mode))
    cluster.request("train", 2, template={"volumes": [capacity.SCRATCH]})
    cluster.start(**EAGER)

    await cluster.run(60)
    assert (cluster.state("train"), cluster.cloud.calls) == (PROVISIONED, [("b", 2)])

    cluster.store.delete(REQUESTS, "default", "train", {})
    await cluster.run(5)
    assert not cluster.context.informers.cache.input().storage.claims


async def test_checks_count_the_devices_of_a_claim_template_once():
    cluster = await with_nodes(1, registered_node=lambda name, _: plain_node(name))
    del cluster.documents[1:]
    cards = [dra.gpu("a-1", index) for index in range(3)]
    for obj in (dra.device_class(), dra.resource_slice("a-1", cards), dra.claim_template("one")):
        cluster.add_watched(obj)
    claims = [{"name": "gpu", "resourceClaimTemplateName": "one"}]
    for name in ("first", "second"):
        cluster.request(name, 2, kind=CHECK_CAPACITY)
        template = capacity.template_of({"cpu": 1}, resourceClaims=claims)
        cluster.store.merge(TEMPLATES, "default", name, {"template": template})
    cluster.start()

    await cluster.run(15)

    assert (cluster.state("first"), cluster.state("second")) == (FOUND, NOT_FOUND)
    assert "room for 1 of 2 pods" in cluster.message("second")


@pytest.mark.exhaustive
async def test_booked_capacity_is_not_promised_twice_or_removed_until_the_booking_ends():
    cluster = await with_nodes(3)
    cluster.request("first", 2, kind=CHECK_CAPACITY)
    cluster.request("second", 2, kind=CHECK_CAPACITY)
    cluster.request("third", 2, kind=CHECK_CAPACITY, noRetry="true")
    cluster.start(**EAGER)

    await cluster.run(590)
    assert (cluster.state("first"), cluster.state("second")) == (FOUND, NOT_FOUND)
    assert cluster.state("third") == ("Failed", "True", "CapacityIsNotFound")
    assert cluster.cloud.calls == [("a", -1)]

    await cluster.run(30)
    assert cluster.state("first") == ("BookingExpired", "True", "CapacityReservationTimeExpired")
    assert cluster.state("second") == FOUND


async def test_a_check_does_not_get_the_nodes_that_an_atomic_request_has_so_far():
    cluster = await with_nodes(1)
    cluster.cloud.pools["a"].boot_s = 100
    cluster.request("atomic", 2)
    cluster.request("check", 1, kind=CHECK_CAPACITY)
    cluster.start()

    await cluster.run(15)

    assert (cluster.state("atomic"), cluster.state("check")) == (WAITING, NOT_FOUND)


@pytest.mark.exhaustive
async def test_bookings_survive_a_change_of_leader():
    def election(identity):
        return LeaderElectionConfig(namespace="n", name="l", identity=identity, is_beside=False)

    cluster = await with_nodes(2)
    cluster.request("first", 2)
    leader = cluster.start(election("x"), **EAGER)
    await cluster.run(10)
    cluster.start(election("y"), **EAGER)
    leader.cancel()
    cluster.request("second", 1, kind=CHECK_CAPACITY)

    await cluster.run(80)

    assert (cluster.state("first"), cluster.state("second")) == (PROVISIONED, NOT_FOUND)
    assert not cluster.cloud.calls


async def test_a_verdict_that_cannot_be_written_still_holds_its_capacity():
    async def reject(*_):
        raise ApiServerError("down")

    cluster = await with_nodes(1)
    cluster.request("z", 1, kind=CHECK_CAPACITY)
    cluster.cluster.patch_status = reject
    cluster.start()
    await cluster.run(5)
    cluster.request("atomic", 1)
    await cluster.run(5)
    del cluster.cluster.patch_status

    await cluster.run(15)

    assert (cluster.state("z"), cluster.targets) == (FOUND, {"a": 2})


async def test_a_booking_that_other_pods_have_taken_ends():
    cluster = await with_nodes(1)
    cluster.request("train", 1)
    cluster.start()
    await cluster.run(5)

    cluster.deploy("web", 1, WHOLE)
    await cluster.run(20)

    assert cluster.state("train") == ("BookingExpired", "True", "CapacityIsLost")


async def test_a_booking_moves_only_within_its_domain():
    cluster = RequestCluster(**{name: Pool(target=1, boot_s=0, driver_s=0) for name in "ab"})
    await cluster.run(5)
    cluster.request("train", 1, topologyKey="pool")
    cluster.start()
    await cluster.run(5)
    assert cluster.status_of("train")["provisioningClassDetails"] == {"pool": "a"}

    cluster.store.merge(NODE_KIND, "", "a-1", {"spec": {"unschedulable": True}})
    await cluster.run(20)

    assert cluster.state("train") == ("BookingExpired", "True", "CapacityIsLost")


async def test_the_booking_of_another_controller_is_respected_and_not_answered():
    cluster = await with_nodes(1)
    cluster.request("theirs", 2, kind="queued-provisioning.gke.io")
    now = timestamp(cluster.wall_clock.unix_s())
    conditions = [{"type": "Provisioned", "status": "True", "lastTransitionTime": now}]
    cluster.store.merge(REQUESTS, "default", "theirs", {"status": {"conditions": conditions}})
    cluster.request("ours", 1, kind=CHECK_CAPACITY)
    cluster.start(**EAGER)

    await cluster.run(40)

    assert (cluster.state("ours"), cluster.cloud.calls) == (NOT_FOUND, [])
    assert cluster.status_of("theirs") == {"conditions": conditions}


@pytest.mark.parametrize(
    ("settings", "answered"),
    [
        ({}, {"atomic", "check", "own-atomic", "own-check"}),
        ({"processor_instance": "us"}, {"to-us", "own-atomic", "own-check"}),
        ({"serves_requests": False}, set()),
    ],
)
async def test_only_the_requests_that_are_addressed_to_us_are_answered(settings, answered):
    cluster = RequestCluster(a=Pool())
    kinds = {"atomic": ATOMIC, "check": CHECK_CAPACITY, "other": "example.com"}
    kinds |= {"own-atomic": OWN_ATOMIC_SCALE_UP, "own-check": OWN_CHECK_CAPACITY}
    for name, kind in kinds.items():
        cluster.request(name, 1, kind=kind)
    for name in ("us", "them"):
        cluster.request(f"to-{name}", 1, kind=CHECK_CAPACITY, processorInstance=name)
    cluster.start(**settings)

    await cluster.run(5)

    assert {name for name in (*kinds, "to-us", "to-them") if cluster.state(name)} == answered


async def test_the_standard_classes_are_left_to_an_autoscaler_that_holds_its_lease():
    cluster = RequestCluster(a=Pool())
    now = timestamp(cluster.wall_clock.unix_s())
    spec = {"holderIdentity": "ca-0", "leaseDurationSeconds": 40, "renewTime": now}
    lease = {"metadata": {"name": "ca"}, "spec": spec}
    cluster.store.create(("coordination.k8s.io", "leases"), "other", lease)
    status = {"clusterWide": {"health": {"lastProbeTime": now}}, "nodeGroups": [{"name": "cpu"}]}
    stored = {"metadata": {"name": STATUS_CONFIG_MAP}, "data": {"status": json.dumps(status)}}
    cluster.store.create(("", "configmaps"), "other", stored)
    cluster.request("standard", 1)
    cluster.request("own", 1, kind=OWN_ATOMIC_SCALE_UP)
    cluster.start(other_leases=(("other", "ca"),))

    await cluster.run(5)

    assert (cluster.state("standard"), cluster.state("own")) == ([], WAITING)


async def test_the_anti_affinity_of_a_template_and_an_extender_decide_the_nodes():
    def reject_pool_a(_, body):
        nodes = body["Nodes"]["items"]
        return {"Nodes": {"items": [n for n in nodes if n["metadata"]["labels"]["pool"] != "a"]}}

    labels = {"app": "train"}
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster = RequestCluster(a=Pool(), b=Pool(**QUICK))
    with scripted_server(reject_pool_a) as server:
        extender = {"urlPrefix": server.url, "filterVerb": "filter"}
        cluster.documents.append(HAMI_CONFIG | {"extenders": [*HAMI_CONFIG["extenders"], extender]})
        template = {"metadata": {"labels": labels}, "affinity": affinity}
        cluster.request("train", 2, mib=1000, template=template)
        cluster.start()

        await cluster.run(35)

    assert (cluster.state("train"), cluster.cloud.calls) == (PROVISIONED, [("b", 2)])


async def test_an_invalid_request_fails_with_its_field_and_affects_no_other():
    cluster = await with_nodes(2)
    required = {"annotations": {"kueue.x-k8s.io/podset-required-topology": "rack"}}
    invalid = {
        "limit of 16,384; ask for fewer": ((16_000, 385), {}),
        "spec.podSets[0].count: use 1 or more": ((0,), {}),
        "spec.parameters.ValidUntilSeconds: use a": ((1,), {"ValidUntilSeconds": "1h"}),
        "spec.parameters.noRetry: use": ((1,), {"noRetry": "yes"}),
        "spec.parameters.topologyKey: use": ((1,), {"topologyKey": "a b"}),
        "own required topology": ((1,), {"topologyKey": "z", "template": {"metadata": required}}),
        "spec.podSets[0].podTemplateRef: PodTemplate": ((1,), {"mib": "much"}),
        'scheduler "unknown" are not known': ((1,), {"template": {"schedulerName": "unknown"}}),
        "does not exist; create it": ((1,), {}),
    }
    for index, (counts, options) in enumerate(invalid.values()):
        cluster.request(f"bad-{index}", *counts, **options)
    cluster.store.delete(TEMPLATES, "default", "bad-8", {})
    cluster.request("good", 1)
    cluster.start(**EAGER)

    await cluster.run(15)
    assert (cluster.state("good"), cluster.state("bad-8")) == (PROVISIONED, NOT_FOUND)
    await cluster.run(60)

    for index, text in enumerate(invalid):
        assert cluster.state(f"bad-{index}")[:2] == ("Failed", "True"), text
        assert text in cluster.message(f"bad-{index}")
    assert cluster.cloud.calls == [("a", -1)]


async def test_a_request_whose_pods_a_resource_quota_would_deny_gets_no_node():
    cluster = RequestCluster(a=Pool())
    quota = {"metadata": {"name": "q"}, "spec": {"hard": {"pods": "2"}}}
    cluster.store.create(("", "resourcequotas"), "default", quota)
    cluster.request("large", 3)
    cluster.request("small", 2)
    cluster.start()

    await cluster.run(5)

    assert "exceeded quota default/q" in cluster.message("large")
    assert (cluster.state("small"), cluster.targets) == (WAITING, {"a": 2})


async def test_a_dry_run_answers_no_request():
    cluster = await with_nodes(1)
    cluster.request("train", 1)
    cluster.start(is_dry_run=True)

    await cluster.run(15)

    assert not cluster.state("train")
    assert [entry.get("reason") for entry in cluster.logs].count("CapacityIsProvisioned") == 1


async def test_a_request_is_served_while_costs_are_optimized():
    cluster = RequestCluster(a=Pool(**QUICK))
    cluster.documents[0]["groups"][0]["price"] = 1
    cluster.request("train", 4, mib=8000)
    cluster.deploy("web", 1, 8000)
    cluster.start(optimize_s=5)

    await cluster.run(50)

    assert (cluster.state("train"), cluster.cloud.calls) == (PROVISIONED, [("a", 2)])


async def move_to_the_second_zone(stock_out, crash_at=inf):
    """Kill the autoscaler at the nth point before or after a write. Return the number of points."""
    cluster = RequestCluster(a=Pool(available=2, stock_out=stock_out, **QUICK), b=Pool(**QUICK))
    registry, points = RegistryOptions(provision_s=40), itertools.count()

    def killable(method):
        async def crash():
            if next(points) == crash_at:
                cluster.process.cancel()
                cluster.start(registry=registry)
                await asyncio.Event().wait()

        async def call(*args, **options):
            await crash()
            result = await method(*args, **options)
            await crash()
            return result

        return call

    for target, names in (
        (cluster.cloud, "increase_size decrease_target delete_instances"),
        (cluster.cluster, "patch_status patch_data create_config_map taint untaint"),
    ):
        for name in names.split():
            setattr(target, name, killable(getattr(target, name)))
    cluster.request("train", 3, topologyKey="pool")
    cluster.start(registry=registry)

    await cluster.run(160 if stock_out == "silent" else 60)

    assert cluster.state("train") == PROVISIONED
    assert cluster.status_of("train")["provisioningClassDetails"] == {"pool": "b"}
    assert [call for call in cluster.cloud.calls if call[0] == "b"] == [("b", 3)]
    assert cluster.cloud.calls[0] == ("a", 3)
    assert (cluster.targets, cluster.tainted) == ({"a": 0, "b": 3}, set())
    cluster.process.cancel()
    return next(points)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("stock_out", "stride"),
    [
        ("instance", 13),
        *(pytest.param(how, 1, marks=pytest.mark.soak) for how in ("instance", "silent")),
    ],
)
async def test_a_kill_around_any_write_leaves_no_duplicate_or_idle_node(stock_out, stride):
    for point in range(0, await move_to_the_second_zone(stock_out), stride):
        await move_to_the_second_zone(stock_out, point)
