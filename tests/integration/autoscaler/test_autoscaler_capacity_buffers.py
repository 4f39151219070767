"""CapacityBuffers in virtual time. A node has one card, which three pods of `THIRD` share."""

import pytest

from springtide.edge.cluster import QUOTAS, ApiServerError, ForbiddenError
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.wire.k8s.api_resources import CAPACITY_BUFFERS, TEMPLATE_RESOURCES
from tests.support.builders import capacity
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.harness.autoscaler import AutoscaledCluster

pytestmark = pytest.mark.virtual_time

BUFFERS, TEMPLATES = ("autoscaling.x-k8s.io", "capacitybuffers"), ("", "podtemplates")
DEPLOYMENTS = ("apps", "deployments")
THIRD, WHOLE = 8000, 20_000
QUICK = {"boot_s": 5, "driver_s": 5}
WEB = {"apiGroup": "apps", "kind": "Deployment", "name": "web"}
FULL = ("True", "FitsExistingCapacity")
THEIRS = {"type": "ReadyForProvisioning", "status": "True", "reason": "Resolved"}


class BufferCluster(AutoscaledCluster):
    def __init__(self, **pools):
        super().__init__(**pools)
        self.resources += (CAPACITY_BUFFERS, *TEMPLATE_RESOURCES, QUOTAS)

    def start(self, election=None, **settings):
        defaults = {
            "injects_buffers": True,
            "controls_buffers": True,
            "scan_s": 10,
            "scale_down": ScaleDownOptions(unneeded_s=5, recheck_s=5),
            "delay_after_add_s": 0,
        }
        return super().start(election, **defaults | settings)

    def buffer(self, name="spare", mib=THIRD, status=None, template=None, **spec):
        if "scalableRef" not in spec:
            shape = capacity.pod_template({GPU: 1, GPU_MEMORY: mib}, name, **(template or {}))
            self.store.create(TEMPLATES, "default", shape)
            spec["podTemplateRef"] = {"name": name}
        buffer = capacity.buffer(name, **spec) | {"status": status or {}}
        buffer["metadata"]["creationTimestamp"] = timestamp(self.wall_clock.unix_s())
        self.store.create(BUFFERS, "default", buffer)

    def web(self, replicas):
        spec = {"replicas": replicas, "template": capacity.template_of({GPU: 1, GPU_MEMORY: WHOLE})}
        self.store.create(DEPLOYMENTS, "default", {"metadata": {"name": "web"}, "spec": spec})

    def status_of(self, name="spare"):
        return self.store.read(BUFFERS, "default", name)["status"]

    def condition(self, kind="Provisioning", name="spare"):
        return next(item for item in self.status_of(name)["conditions"] if item["type"] == kind)

    def state(self, name="spare"):
        condition = self.condition(name=name)
        return condition["status"], condition["reason"]


def beside_another_autoscaler(monkeypatch):
    guard = "springtide.apps.autoscaler.other_autoscaler.OtherAutoscalerGuard"
    monkeypatch.setattr(f"{guard}.is_alone", False)


@pytest.mark.exhaustive
@pytest.mark.parametrize("optimize_s", [None, 1])
async def test_buffer_fills_refills_after_real_pods_and_leaves_nothing(optimize_s):
    cluster = BufferCluster(a=Pool(boot_s=10, driver_s=10))
    cluster.documents[0]["groups"][0]["price"] = 1
    cluster.start(optimize_s=optimize_s)
    cluster.buffer(replicas=4)

    await cluster.run(10)
    assert (cluster.state(), cluster.targets) == (("False", "RequiresNewCapacity"), {"a": 2})
    await cluster.run(60)
    assert (cluster.state(), cluster.status_of()["replicas"]) == (FULL, 4)

    cluster.deploy("web", 3)
    await cluster.run(5)
    assert not cluster.pending
    await cluster.run(60)
    assert (cluster.state(), cluster.cloud.calls) == (FULL, [("a", 2), ("a", 1)])
    sample = cluster.context.metrics.registry.get_sample_value
    assert sample("springtide_autoscaler_capacity_buffer_pods", {"state": "Ready"}) == 4
    assert [(item.name, item.pods) for item in cluster.status.capacity_buffers] == [
        ("default/spare", 4)
    ]
    assert "There is room for 4 pods." in cluster.events("FitsExistingCapacity")

    cluster.deploy("web", 0)
    cluster.store.delete(BUFFERS, "default", "spare", {})
    await cluster.run(50)
    assert cluster.targets == {"a": 0}


@pytest.mark.exhaustive
async def test_full_buffer_is_left_alone_for_long_and_across_a_restart():
    cluster = BufferCluster(a=Pool(**QUICK))
    process = cluster.start(scan_s=60)
    cluster.buffer(replicas=2, mib=WHOLE)
    await cluster.run(130)
    version = cluster.store.read(BUFFERS, "default", "spare")["metadata"]["resourceVersion"]

    await cluster.run(400)
    process.cancel()
    cluster.start()
    await cluster.run(40)

    assert (cluster.cloud.calls, cluster.events("TemplateMismatch")) == ([("a", 2)], [])
    assert cluster.store.read(BUFFERS, "default", "spare")["metadata"]["resourceVersion"] == version


@pytest.mark.exhaustive
async def test_buffer_keeps_as_few_nodes_as_it_needs():
    cluster = BufferCluster(a=Pool(target=4, boot_s=0, driver_s=0))
    cluster.buffer(replicas=5)
    cluster.deploy("web", 1)
    await cluster.run(10)
    cluster.start()

    await cluster.run(60)

    assert (cluster.targets, cluster.state(), cluster.cluster.evicted) == ({"a": 2}, FULL, [])


@pytest.mark.exhaustive
async def test_real_pods_get_the_last_node_before_a_buffer():
    cluster = BufferCluster(a=Pool(max_size=1, **QUICK), b=Pool(max_size=0))
    cluster.buffer(replicas=1, mib=WHOLE)
    cluster.deploy("web", 1)
    await cluster.run(5)
    cluster.start()

    await cluster.run(40)

    assert (cluster.pending, cluster.events("NotTriggerScaleUp")) == ([], [])
    assert cluster.state() == ("False", "CapacityIsNotFound")
    assert "max node group size reached" in cluster.condition()["message"]


@pytest.mark.exhaustive
async def test_percentage_follows_the_workload_within_the_limits():
    cluster = BufferCluster(a=Pool(**QUICK))
    cluster.web(replicas=3)
    cluster.buffer(scalableRef=WEB, percentage=50, limits={GPU: 3})
    cluster.start()
    await cluster.run(10)
    assert (cluster.status_of()["replicas"], cluster.targets) == (2, {"a": 2})

    cluster.store.merge(DEPLOYMENTS, "default", "web", {"spec": {"replicas": 20}})
    await cluster.run(45)

    assert (cluster.status_of()["replicas"], cluster.targets) == (3, {"a": 3})


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("group", "kind"), [("leaderworkerset.x-k8s.io", "LeaderWorkerSet"), ("argoproj.io", "Rollout")]
)
async def test_percentage_of_a_custom_workload_counts_its_pods(group, kind):
    cluster, template = BufferCluster(a=Pool()), capacity.template_of({GPU: 1, GPU_MEMORY: WHOLE})
    spec = {"replicas": 6, "template": template}
    if kind == "LeaderWorkerSet":
        spec = {"replicas": 2, "leaderWorkerTemplate": {"size": 3, "workerTemplate": template}}
    workload = {"metadata": {"name": "web"}, "spec": spec}
    cluster.store.create((group, f"{kind.lower()}s"), "default", workload)
    cluster.buffer(scalableRef={"apiGroup": group, "kind": kind, "name": "web"}, percentage=50)
    cluster.start()

    await cluster.run(5)

    assert (cluster.status_of()["replicas"], cluster.targets) == (3, {"a": 3})


@pytest.mark.exhaustive
async def test_claim_templates_of_a_stateful_set_decide_the_group():
    cluster = BufferCluster(a=Pool(**QUICK), b=Pool(**QUICK))
    cluster.add_watched(capacity.class_of_pool("b"))
    web = capacity.stateful_set({GPU: 1, GPU_MEMORY: WHOLE})
    cluster.store.create(("apps", "statefulsets"), "default", web)
    cluster.buffer(scalableRef=WEB | {"kind": "StatefulSet"}, replicas=2)
    cluster.start()

    await cluster.run(50)

    assert (cluster.state(), cluster.cloud.calls) == (FULL, [("b", 2)])


async def test_no_node_goes_while_the_workload_of_a_buffer_cannot_be_read(monkeypatch):
    cluster = BufferCluster(a=Pool(target=2, boot_s=0, driver_s=0))
    cluster.web(replicas=1)
    cluster.buffer(scalableRef=WEB, percentage=100)
    read = cluster.cluster.read

    async def failing(kind, *args, **kwargs):
        if kind.resource.kind == "Deployment":
            raise ApiServerError("etcd is down")
        return await read(kind, *args, **kwargs)

    with monkeypatch.context() as patch:
        patch.setattr(cluster.cluster, "read", failing)
        cluster.start()
        await cluster.run(60)
    assert (cluster.targets, "etcd is down" in cluster.status.message) == ({"a": 2}, True)
    assert cluster.problems == {("ScaleDown", "", "Unavailable")}

    await cluster.run(50)
    assert cluster.targets == {"a": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "message"),
    [("deployment/web", "spec.scalableRef.name: "), ("web", "spec.scalableRef: ")],
)
async def test_buffer_whose_workload_may_not_be_read_keeps_no_node(monkeypatch, name, message):
    cluster = BufferCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    cluster.buffer(scalableRef=WEB | {"name": name}, replicas=1)
    read = cluster.cluster.read

    async def denied(kind, *args, **kwargs):
        if kind.resource.kind == "Deployment":
            raise ForbiddenError("it is forbidden")
        return await read(kind, *args, **kwargs)

    monkeypatch.setattr(cluster.cluster, "read", denied)
    cluster.start()

    await cluster.run(50)

    ready = cluster.condition("ReadyForProvisioning")
    assert (cluster.targets, cluster.status.message) == ({"a": 0}, "")
    assert (ready["reason"], ready["message"][: len(message)]) == ("RejectedBySpringtide", message)


@pytest.mark.exhaustive
async def test_quota_limits_a_buffer_until_it_is_deleted():
    cluster, quotas = BufferCluster(a=Pool(**QUICK)), ("", "resourcequotas")
    quota = {"metadata": {"name": "gpus"}, "spec": {"hard": {f"requests.{GPU}": "1"}}}
    cluster.store.create(quotas, "default", quota)
    cluster.buffer(replicas=2, mib=WHOLE)
    cluster.start()
    await cluster.run(10)
    assert (cluster.status_of()["replicas"], cluster.targets) == (1, {"a": 1})
    assert "exceeded quota default/gpus" in cluster.condition("LimitedByQuotas")["message"]

    cluster.store.delete(quotas, "default", "gpus", {})
    await cluster.run(20)

    assert (cluster.condition("LimitedByQuotas")["status"], cluster.targets) == ("False", {"a": 2})


async def test_invalid_buffers_say_why_and_affect_no_other(monkeypatch):
    monkeypatch.setattr("springtide.apps.autoscaler.capacity_buffers.PODS_TOTAL_MAX", 10)
    cluster = BufferCluster(a=Pool(target=3, boot_s=0, driver_s=0))
    cluster.buffer("huge", replicas=10**9)
    cluster.buffer("large", replicas=11)
    cluster.buffer("orphan", scalableRef=WEB, replicas=1)
    cluster.buffer("odd", replicas=1, template={"schedulerName": "unheard-of"})
    cluster.buffer(replicas=1)
    cluster.start()

    await cluster.run(50)

    assert (cluster.targets, cluster.state()) == ({"a": 1}, FULL)
    for name, message in {
        "huge": "spec.replicas: 1,000,000,000 pods are more than the limit",
        "large": "leave room for 10 more virtual pods",
        "orphan": "spec.scalableRef: Deployment default/web does not exist",
        "odd": 'its scheduler "unheard-of"',
    }.items():
        ready = cluster.condition("ReadyForProvisioning", name)
        assert (ready["status"], message in ready["message"]) == ("False", True)


async def test_buffer_of_another_autoscaler_is_only_respected(monkeypatch):
    beside_another_autoscaler(monkeypatch)
    cluster = BufferCluster(a=Pool(target=3, boot_s=0, driver_s=0))
    status = {"replicas": 2, "conditions": [THEIRS]}
    cluster.buffer(replicas=2, mib=WHOLE, status=status)
    cluster.start()
    await cluster.run(50)
    assert cluster.targets == {"a": 2}

    cluster.deploy("web", 1, WHOLE)
    await cluster.run(50)

    assert (cluster.targets, cluster.status_of()) == ({"a": 2}, status)


async def test_no_node_goes_while_the_buffer_of_another_autoscaler_is_not_understood(monkeypatch):
    beside_another_autoscaler(monkeypatch)
    cluster = BufferCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    status = {"replicas": 1, "conditions": [THEIRS]}
    cluster.buffer(replicas=1, provisioningStrategy="example.com/standby", status=status)
    cluster.start()

    await cluster.run(50)

    assert (cluster.targets, "provisioningStrategy" in cluster.status.message) == ({"a": 1}, True)


@pytest.mark.exhaustive
async def test_buffer_that_another_autoscaler_leaves_alone_becomes_ours(monkeypatch):
    beside_another_autoscaler(monkeypatch)
    cluster = BufferCluster(a=Pool(**QUICK))
    cluster.buffer(replicas=1)
    cluster.start()
    await cluster.run(20)
    assert (cluster.targets, cluster.status_of()) == ({"a": 0}, {})

    await cluster.run(50)

    assert (cluster.targets, cluster.state()) == ({"a": 1}, FULL)
    assert "provisioningStrategy" not in cluster.status_of()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("settings", "target"),
    [
        ({"injects_buffers": False, "controls_buffers": False}, 0),
        ({"is_dry_run": True}, 0),
        ({"controls_buffers": False}, 1),
    ],
)
async def test_only_the_controller_writes_a_status(settings, target):
    cluster = BufferCluster(a=Pool(**QUICK))
    cluster.buffer(replicas=1)
    cluster.start(**settings)

    await cluster.run(15)

    assert (cluster.targets, cluster.status_of()) == ({"a": target}, {})
