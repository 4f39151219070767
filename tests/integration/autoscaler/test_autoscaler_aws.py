"""The autoscaler on an AWS that takes its time, throttles, denies and sells out."""

import asyncio

import pytest

from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.wire.autoscaler_status import describe_activity
from springtide.wire.k8s.api_resources import PROVISIONING_REQUESTS, TEMPLATE_RESOURCES
from tests.support.builders import capacity
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, plain_node, stored
from tests.support.fakes.aws_account import ATTEMPTS, SOLD_OUT
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, UNSCHEDULABLE
from tests.support.harness.aws_cluster import TAG, ZONE, aws_cluster

pytestmark = pytest.mark.virtual_time

WHOLE = 20_000
EAGER = {"scale_down": ScaleDownOptions(unneeded_s=5, recheck_s=5), "delay_after_add_s": 0}
DESCRIBE, ACTIVITIES = "DescribeAutoScalingGroups", "DescribeScalingActivities"
RESIZE, PROTECT = "SetDesiredCapacity", "SetInstanceProtection"
TERMINATE = "TerminateInstanceInAutoScalingGroup"
ZONES = ("us-east-1a", "us-east-1b", "us-east-1c")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("action", "code", "scope"),
    [
        (DESCRIBE, "Throttling", {"after": RESIZE}),
        (DESCRIBE, "InternalFailure", {"after": RESIZE}),
        (RESIZE, "Throttling", {}),
        (RESIZE, "ResourceContention", {}),
        (RESIZE, "InternalFailure", {"is_applied": True}),
        (ACTIVITIES, "Throttling", {}),
    ],
)
async def test_one_failed_call_causes_no_backoff_and_no_second_purchase(action, code, scope):
    with aws_cluster(a={"launch_s": 20}, b={}) as cluster:
        cluster.start()
        await cluster.run(5)
        cluster.account.fail(action, code, count=ATTEMPTS, **scope)
        cluster.deploy("web", 2, WHOLE)

        await cluster.run(70)

        assert (cluster.account.launched, cluster.pending) == (["a", "a"], [])
        assert (cluster.status.backoffs, cluster.account.faults[0].count) == ({}, 0)


@pytest.mark.exhaustive
async def test_throttled_group_delays_no_other_and_is_given_up_in_the_end():
    with aws_cluster(a={}, b={}) as cluster:
        cluster.account.fail(RESIZE, "Throttling", group="a")
        cluster.deploy("picky", 1, WHOLE, nodeSelector={"pool": "b"})
        cluster.deploy("web", 1, WHOLE)
        cluster.start(scan_s=30)
        await cluster.run(60)
        assert (cluster.targets, cluster.status.backoffs) == ({"a": 0, "b": 1}, {})
        assert cluster.problems == {("NodeGroup", "a", "Throttled")}

        await cluster.run(320)

        assert (cluster.targets, cluster.pending) == ({"a": 0, "b": 2}, [])
        assert cluster.account.calls.count(RESIZE) < 20 * ATTEMPTS


@pytest.mark.exhaustive
async def test_write_without_an_answer_is_given_up_when_it_does_not_show():
    with aws_cluster(a={}, b={}) as cluster:
        cluster.account.fail(RESIZE, "InternalFailure", group="a")
        cluster.deploy("web", 1, WHOLE)
        cluster.start()

        await cluster.run(110)

        assert (cluster.targets, cluster.pending) == ({"a": 0, "b": 1}, [])
        assert "InternalFailure" in cluster.status.backoffs["a"].error_message


@pytest.mark.exhaustive
async def test_throttled_listing_after_a_termination_leaves_the_removal_a_success():
    with aws_cluster(a={"desired": 2}) as cluster:
        cluster.account.fail(DESCRIBE, "Throttling", count=ATTEMPTS, after=TERMINATE)
        cluster.start(**EAGER)

        await cluster.run(80)

        assert (cluster.targets, cluster.events("ScaleDownFailed")) == ({"a": 0}, [])
        assert not [entry for entry in cluster.logs if entry["event"] == "autoscaler_error"]


@pytest.mark.exhaustive
async def test_unreadable_activities_of_one_group_stop_no_scaling():
    with aws_cluster(a={"desired": 1, "stock": 0}, b={}) as cluster:
        cluster.account.fail(ACTIVITIES, group="a")
        cluster.deploy("web", 1, WHOLE, nodeSelector={"pool": "b"})
        cluster.start()

        await cluster.run(40)

        assert (cluster.pending, cluster.status.message) == ([], "")
        assert cluster.problems == {("NodeGroup", "a", "Denied")}


async def test_group_with_an_invalid_option_is_frozen_and_named():
    with aws_cluster(a={"desired": 1}, b={}) as cluster:
        cluster.account.groups["a"].tags[f"{TAG}autoscaling-options/scaledownunneededtime"] = "soon"
        cluster.start(**EAGER)

        await cluster.run(60)

        assert (cluster.targets["a"], cluster.problems) == (1, {("NodeGroup", "a", "Invalid")})


@pytest.mark.exhaustive
@pytest.mark.parametrize("tag", ["autoscaling-options/scaledownunneededtime", "taint/gpu"])
async def test_pod_is_told_which_tag_keeps_its_group_from_scaling(tag):
    with aws_cluster(a={}) as cluster:
        cluster.account.groups["a"].tags[TAG + tag] = "soon"
        cluster.deploy("web", 1, WHOLE)
        cluster.start()

        await cluster.run(5)

        assert tag in cluster.events("NotTriggerScaleUp")[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize("status", ["Failed", "Cancelled"])
async def test_stock_out_is_seen_behind_activities_in_progress(status):
    settings = {"desired": 3, "termination_hook_s": 3600, "failure": (status, SOLD_OUT)}
    with aws_cluster(a=settings, b={}) as cluster:
        cluster.account.page_size = 2
        cluster.start(**EAGER)
        await cluster.run(70)
        group = cluster.account.groups["a"]
        assert [instance.state for instance in group.instances] == ["Terminating:Wait"] * 3

        group.stock = 0
        cluster.deploy("web", 1, WHOLE)
        await cluster.run(40)

        assert (cluster.targets, cluster.pending) == ({"a": 0, "b": 1}, [])
        assert cluster.status.backoffs["a"].error_code == "InsufficientCapacity"


@pytest.mark.exhaustive
@pytest.mark.parametrize(("process", "group"), [("Launch", "b"), ("AZRebalance", "a")])
async def test_group_whose_launches_are_suspended_is_passed_over_at_once(process, group):
    with aws_cluster(a={"suspended": (process,)}, b={}) as cluster:
        cluster.deploy("web", 1, WHOLE)
        cluster.start()

        await cluster.run(30)

        assert (cluster.targets, cluster.pending) == ({"a": 0, "b": 0, group: 1}, [])
        activity = " ".join(describe_activity(cluster.status))
        assert ("Launch process of a is suspended" in activity) == (process == "Launch")


async def test_replacement_that_aws_has_launched_ahead_is_not_removed_as_empty():
    with aws_cluster(a={"desired": 1}) as cluster:
        cluster.deploy("web", 1, WHOLE)
        await cluster.run(30)
        cluster.account.groups["a"].surge = 1
        cluster.start(**EAGER)
        await cluster.run(60)
        assert (cluster.targets, len(cluster.account.groups["a"].alive)) == ({"a": 1}, 2)
        assert (cluster.tainted, cluster.events("ScaleDownEmpty")) == (set(), [])

        cluster.account.groups["a"].surge = 0
        cluster.deploy("web", 0)
        await cluster.run(120)

        assert (cluster.targets, cluster.account.launched) == ({"a": 0}, ["a", "a"])


async def test_instance_whose_root_volume_is_replaced_stays_in_its_group():
    with aws_cluster(a={"desired": 1}) as cluster:
        cluster.deploy("web", 1, WHOLE)
        await cluster.run(30)
        cluster.account.groups["a"].instances[0].state = "ReplacingRootVolume:Wait"
        cluster.start(registry=RegistryOptions(provision_s=30))

        await cluster.run(60)

        assert (cluster.targets, cluster.account.launched) == ({"a": 1}, ["a"])


@pytest.mark.exhaustive
async def test_missing_permission_is_named_at_start_up_and_tried_with_a_backoff():
    with aws_cluster(a={"desired": 1, "stock": 1}, b={}) as cluster:
        cluster.account.fail(PROTECT, group="a")
        cluster.deploy("web", 1, WHOLE)
        cluster.start(scan_s=5)
        await cluster.run(30)
        assert cluster.problems == {("NodeGroup", "a", "Denied")}
        assert "autoscaling:SetInstanceProtection" in cluster.status.problems[0].message

        cluster.deploy("web", 4, WHOLE)
        await cluster.run(150)
        assert (cluster.targets, cluster.pending) == ({"a": 4, "b": 3}, [])
        assert cluster.account.calls.count(PROTECT) < 12

        cluster.account.faults.clear()
        await cluster.run(150)
        assert (cluster.targets, cluster.problems) == ({"a": 1, "b": 3}, set())


async def test_groups_that_lack_the_same_permission_share_a_sentence():
    with aws_cluster(a={}, b={}) as cluster:
        cluster.account.fail(PROTECT)
        cluster.start()

        await cluster.run(5)

        (sentence,) = describe_activity(cluster.status)
        assert sentence.startswith("a, b (Denied): Allow autoscaling:SetInstanceProtection")


def fill_warm_pool(cluster, count):
    group = cluster.account.groups["a"]
    group.warm = [cluster.account.new_instance(group) for _ in range(count)]


@pytest.mark.exhaustive
@pytest.mark.parametrize("restarts", [False, True])
async def test_one_pod_starts_one_instance_of_a_warm_pool(restarts):
    with aws_cluster(a={"launch_hook_s": 15}) as cluster:
        fill_warm_pool(cluster, 4)
        await cluster.run(70)
        settings = {"registry": RegistryOptions(startup_s=60)}
        cluster.start(**settings)
        cluster.deploy("web", 1, WHOLE)
        await cluster.run(10)
        if restarts:
            cluster.process.cancel()
            cluster.start(**settings)

        await cluster.run(40)

        assert (cluster.account.launched, cluster.pending) == (["a"], [])


@pytest.mark.exhaustive
async def test_instance_that_returns_from_the_warm_pool_is_upcoming_again():
    with aws_cluster(a={"reuses_instances": True}) as cluster:
        cluster.start(**EAGER)
        for replicas in (1, 0, 1):
            cluster.deploy("web", replicas, WHOLE)
            await cluster.run(50)
            assert (cluster.targets, cluster.pending) == ({"a": replicas}, [])

        assert cluster.account.launched == ["a", "a"]


async def test_group_whose_new_node_stays_unready_adds_no_other():
    with aws_cluster(a={}) as cluster:
        fill_warm_pool(cluster, 3)
        cluster.cloud.boot_s = 3600
        cluster.deploy("web", 1, WHOLE)
        cluster.start(registry=RegistryOptions(startup_s=30))

        await cluster.run(120)

        assert cluster.account.launched == ["a"]
        assert "is not ready" in cluster.status.backoffs["a"].error_message


@pytest.mark.exhaustive
async def test_group_with_several_zones_is_not_bought_for_one_zone():
    requests = "autoscaling.x-k8s.io", "provisioningrequests"
    with aws_cluster(a={"zones": ZONES}) as cluster:
        cluster.resources += (PROVISIONING_REQUESTS, *TEMPLATE_RESOURCES)
        template = capacity.pod_template({GPU: 1, GPU_MEMORY: WHOLE}, "job")
        cluster.store.create(("", "podtemplates"), "default", template)
        request = capacity.request(4, name="job")
        request["spec"]["podSets"][0]["podTemplateRef"]["name"] = "job"
        request["spec"] |= {
            "provisioningClassName": capacity.ATOMIC,
            "parameters": {"topologyKey": ZONE},
        }
        cluster.store.create(requests, "default", request)
        cluster.deploy("zonal", 1, WHOLE, nodeSelector={ZONE: ZONES[0]})
        cluster.start(serves_requests=True)
        await cluster.run(20)
        conditions = cluster.store.read(requests, "default", "job")["status"]["conditions"]
        assert (cluster.targets, "is unknown" in conditions[-1]["message"]) == ({"a": 0}, True)

        cluster.deploy("anywhere", 1, WHOLE)
        await cluster.run(10)

        assert cluster.targets == {"a": 1}


@pytest.mark.exhaustive
async def test_zone_that_a_tag_states_is_believed():
    with aws_cluster(a={"zones": ZONES}) as cluster:
        cluster.account.groups["a"].tags[f"{TAG}label/{ZONE}"] = ZONES[1]
        cluster.deploy("zonal", 1, WHOLE, nodeSelector={ZONE: ZONES[1]})
        cluster.start()

        await cluster.run(10)

        assert cluster.targets == {"a": 1}


def add_pending(cluster, pod):
    pod["metadata"] |= {"labels": {"app": ""}, "annotations": {}}
    pod["status"] = {"phase": "Pending", "conditions": [UNSCHEDULABLE]}
    cluster.store.create(POD_KIND, "default", pod)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("instance_type", "entry", "target"),
    [
        ("g6.48xlarge", {}, 0),
        ("g6.48xlarge", {"template": {"draDriver": dra.DRIVER}}, 1),
        ("g6.48xlarge", {"template": {"draDriver": dra.DRIVER}, "instanceType": "g6.48xlarge"}, 1),
        ("new.large", {"template": {"draDriver": dra.DRIVER, "capacity": {"cpu": 8, GPU: 1}}}, 1),
    ],
)
async def test_entry_adds_its_driver_to_the_labels_and_taints_of_the_tags(
    instance_type, entry, target
):
    with aws_cluster(a={"instance_type": instance_type}) as cluster:
        tags = {"test": "", f"{TAG}label/pool": "a", f"{TAG}taint/gpu": "true:NoSchedule"}
        cluster.account.groups["a"].tags = tags
        cluster.entries["a"] |= entry
        del cluster.documents[1:]
        cluster.store.create(NODE_KIND, "", plain_node("plugin-1", {GPU: 1, "cpu": 1}))
        cluster.add_watched(dra.device_class())
        claim = dra.claim_template("card")["spec"]["spec"]
        cluster.add_watched(dra.claim_template("card") | {"kind": "ResourceClaim", "spec": claim})
        spec = {
            "nodeSelector": {"pool": "a"},
            "tolerations": [{"key": "gpu", "operator": "Exists"}],
        }
        pod = dra.claiming_pod("claiming", "card", **spec)
        pod["spec"]["resourceClaims"][0] |= {"resourceClaimName": "card"}
        del pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"]
        add_pending(cluster, stored("cpu", {"cpu": 4}))
        cluster.start()
        await asyncio.sleep(5)
        assert cluster.targets == {"a": 0}

        add_pending(cluster, pod)
        await asyncio.sleep(5)

        assert cluster.targets == {"a": target}
        assert any("draDriver" in text for text in cluster.events("NotTriggerScaleUp")) != target
