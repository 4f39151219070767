"""`cleanup` undoes what a server that is gone has written, and nothing of a user's or a running one's."""

import asyncio
from copy import deepcopy

import pytest

from springtide.apps.cleanup.run import clean_up
from springtide.apps.cleanup.servers import Installation
from springtide.base.annotations import AVOIDED_CARDS, OWNED_LABEL, PROTECTED_WITH
from springtide.base.taints import CANDIDATE_TAINT, DELETION_TAINT, SCHEDULER_TAINT
from springtide.model.deletion_costs import COST_ANNOTATION as COST
from springtide.model.deletion_costs import MANAGED_COST_ANNOTATION as MANAGED
from springtide.model.device_profile import MISMATCH_TAINT
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.node_protection import SCALE_DOWN_DISABLED as DISABLED
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.state.marks import MARKS
from springtide.vendors.nvidia.request import AVOID_TYPES
from springtide.wire.k8s.eviction_terms import SUSPENDED_RESOURCES
from springtide.wire.providers.cluster_api import DELETE_MACHINE
from tests.integration.autoscaler.test_autoscaler_companion import aks_pool, serve, warm
from tests.support.fakes.cloud import Pool
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.autoscaler import EPOCH_S, NODE_KIND, POD_KIND, AutoscaledCluster
from tests.support.harness.companion import (
    CLAIMS,
    CONFIG_MAPS,
    EVENTS,
    SYSTEM,
    CompanionCluster,
    ListingCluster,
)

pytestmark = pytest.mark.virtual_time

GANG = "springtide-gang"
KINDS = {
    "Node": NODE_KIND,
    "Pod": POD_KIND,
    "NodeClaim": CLAIMS,
    "Machine": ("cluster.x-k8s.io", "machines"),
    "Deployment": ("apps", "deployments"),
    "ConfigMap": CONFIG_MAPS,
    "Lease": ("coordination.k8s.io", "leases"),
    **{api.kind: (api.group, api.plural) for api in SUSPENDED_RESOURCES},
}
ELECTION = LeaderElectionConfig(
    namespace=SYSTEM, name="springtide-autoscaler", identity="a", is_beside=False
)
PROTECTED = {DISABLED: "true", PROTECTED_WITH: DISABLED}


class Bed:
    def __init__(self, store=None):
        self.store, self.lines = store or ObjectStore(), []
        self.cluster = ListingCluster(self.store)

    def add(self, kind, annotations=(), labels=(), name="a", **fields):
        """Return a function that reads the object."""
        namespace = "" if kind.startswith("Node") else SYSTEM
        metadata = {"name": name, "annotations": dict(annotations), "labels": dict(labels)}
        self.store.objects.setdefault(KINDS[kind], {})
        obj = {"metadata": metadata, "spec": {"schedulerName": GANG}, **fields}
        self.store.create(KINDS[kind], namespace, obj)
        return lambda: self.store.objects[KINDS[kind]].get((namespace, name))

    async def clean(self, namespace=SYSTEM, scheduler=GANG):
        installation = Installation(namespace=namespace, scheduler_name=scheduler)
        return await clean_up(self.cluster, installation, self.lines.append)


def tainted(*pairs):
    return {"taints": [{"key": key, "value": text, "effect": "NoSchedule"} for key, text in pairs]}


async def scaling_companion(election=ELECTION):
    cluster = warm(CompanionCluster(aks_pool()))
    cluster.driver_s = 600
    cluster.start(election)
    await serve(cluster, 6, seconds=120)
    await serve(cluster, 8, seconds=5)
    assert len(cluster.placeholders) == 5
    return cluster


async def test_nothing_is_left_of_a_companion_that_is_killed_in_a_scale_up():
    cluster = await scaling_companion()
    cluster.process.cancel()
    bed = Bed(cluster.store)

    async with asyncio.timeout(20):
        assert await bed.clean() == []

    del cluster.store.objects[EVENTS]
    assert "springtide" not in str(cluster.store.objects.values())
    assert DISABLED not in str(cluster.store.objects)
    assert list(cluster.store.objects[CONFIG_MAPS]) == [(SYSTEM, "cluster-autoscaler-status")]
    deleted = [line for line in bed.lines if line.startswith("Deleted Pod")]
    assert ["anchor" in line for line in deleted] == [False, False, False, True, True]


@pytest.mark.parametrize(("election", "namespace"), [(ELECTION, "wrong"), (None, SYSTEM)])
async def test_an_autoscaler_that_runs_outside_the_cluster_keeps_everything(election, namespace):
    bed = Bed((await scaling_companion(election)).store)

    assert await bed.clean(namespace) == []

    (line,) = bed.lines
    assert line.startswith("The autoscaler keeps its marks: it still writes")


async def test_an_autoscaler_that_takes_its_grace_period_to_stop_is_waited_for():
    cluster = await scaling_companion()
    asyncio.get_running_loop().call_later(40, cluster.process.cancel)

    await Bed(cluster.store).clean()

    assert cluster.placeholders == []


@pytest.mark.parametrize(
    "mark", [m for m in MARKS if not (m.undo or m.is_shared)], ids=lambda mark: mark.key
)
async def test_a_mark_goes_only_once_its_deployment_is_gone(mark):
    bed, values = Bed(), {mark.key: "v1", "example.com/own": "1"}
    place = (
        {"spec": tainted(*values.items())} if mark.field == "taint" else {f"{mark.field}s": values}
    )
    objects = [bed.add(kind, **place) for kind in mark.kinds]
    labels = {
        "app.kubernetes.io/name": f"springtide-{mark.server}",
        "app.kubernetes.io/part-of": "springtide",
    }
    bed.add("Deployment", labels=labels, spec={"replicas": 0, "template": {"spec": {}}})

    await bed.clean()
    assert all(mark.key in str(read()) for read in objects)

    bed.store.delete(KINDS["Deployment"], SYSTEM, "a", {})
    await bed.clean()
    assert all(mark.key not in str(read()) and "example.com/own" in str(read()) for read in objects)


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        ("Node", PROTECTED | {DO_NOT_DISRUPT: "true"}, {DO_NOT_DISRUPT: "true"}),
        ("Node", {DISABLED: "true"}, {DISABLED: "true"}),
        ("Node", PROTECTED | {DISABLED: "false"}, {DISABLED: "false"}),
        ("Node", {PROTECTED_WITH: "a/b", "a/b": "true"}, {"a/b": "true"}),
        ("NodeClaim", {DO_NOT_DISRUPT: "true", PROTECTED_WITH: DO_NOT_DISRUPT}, {}),
        ("Pod", {AVOIDED_CARDS: "v1/1/Tesla T4", AVOID_TYPES: "Tesla T4"}, {}),
        ("Pod", {AVOIDED_CARDS: "v1/1/A100,T4", AVOID_TYPES: "L4,A100,T4"}, {AVOID_TYPES: "L4"}),
        ("Pod", {AVOID_TYPES: "L4", COST: "5"}, {AVOID_TYPES: "L4", COST: "5"}),
        ("Pod", {COST: "5", MANAGED: "5"}, {}),
        ("Pod", {COST: "7", MANAGED: "5"}, {COST: "7"}),
        ("Pod", {"springtide.io/last-checkpoint": "1"}, {"springtide.io/last-checkpoint": "1"}),
        ("Machine", {DELETE_MACHINE: "springtide"}, {}),
        ("Machine", {DELETE_MACHINE: "yes"}, {DELETE_MACHINE: "yes"}),
    ],
)
async def test_a_users_own_value_stays(kind, before, after):
    bed = Bed()
    read = bed.add(kind, before)

    await bed.clean()

    assert read()["metadata"]["annotations"] == after


async def test_a_value_that_a_user_sets_meanwhile_stays():
    bed = Bed()
    read, patch_object = bed.add("Pod", {COST: "5", MANAGED: "5"}), bed.cluster.patch_object

    async def overtaken(*arguments):
        bed.cluster.patch_object = patch_object
        bed.store.merge(POD_KIND, SYSTEM, "a", {"metadata": {"annotations": {COST: "7"}}})
        await patch_object(*arguments)

    bed.cluster.patch_object = overtaken

    assert await bed.clean() == []
    assert read()["metadata"]["annotations"] == {COST: "7"}


async def test_only_the_named_gang_scheduler_loses_its_pods_and_nominations():
    bed, nominated = Bed(), {"nominatedNodeName": "n"}
    ours = bed.add("Pod", status=nominated)
    pull = bed.add("Pod", labels={"springtide.io/pre-pull": GANG}, name="springtide-pull-1")
    others = [
        bed.add(
            "Pod", {MANAGED: "5"}, name="b", spec={"schedulerName": "volcano"}, status=nominated
        ),
        bed.add("Pod", labels={"springtide.io/pre-pull": "volcano"}, name="springtide-pull-2"),
        bed.add("Pod", labels={OWNED_LABEL: "true"}, name="copied-labels"),
        bed.add("Lease", name="volcano"),
    ]
    before = deepcopy([read() for read in others])

    await bed.clean()
    assert (ours()["status"], pull()) == ({}, None)
    assert [read() for read in others] == before

    await bed.clean(scheduler="volcano")
    assert (others[0]()["status"], others[0]()["metadata"]["annotations"]) == (nominated, {})
    assert [read() for read in others[1:]] == [None, *before[2:]]


@pytest.mark.parametrize(("image", "count"), [("projecthami/hami", 0), ("ml/springtide", 1)])
async def test_a_mismatch_taint_stays_if_it_is_a_users_or_hamis_chart_runs_our_image(image, count):
    bed = Bed()
    ours = bed.add("Node", spec=tainted((MISMATCH_TAINT, "l4")))
    users = bed.add("Node", name="b", spec=tainted((MISMATCH_TAINT, "")))
    spec = {"template": {"spec": {"containers": [{"image": image}]}}}
    bed.add("Deployment", labels={"app.kubernetes.io/component": "hami-scheduler"}, spec=spec)

    await bed.clean()

    assert [len(read()["spec"]["taints"]) for read in (ours, users)] == [count, 1]


async def stopped_with_an_unneeded_node():
    cluster = AutoscaledCluster(gpu=Pool())
    cluster.start()
    cluster.deploy("app", 1)
    await cluster.run(200)
    cluster.deploy("app", 0)
    await cluster.run(360)
    cluster.process.cancel()
    assert CANDIDATE_TAINT in str(cluster.store.objects[NODE_KIND])
    return Bed(cluster.store)


def edit_status(bed, **data):
    return bed.store.merge(CONFIG_MAPS, SYSTEM, "cluster-autoscaler-status", {"data": data})["data"]


async def test_cluster_autoscalers_taints_go_only_from_the_nodes_that_we_scaled():
    bed = await stopped_with_an_unneeded_node()
    foreign = bed.add("Node", spec=tainted((DELETION_TAINT, "1")))

    await bed.clean()

    assert CANDIDATE_TAINT not in str(bed.store.objects[NODE_KIND])
    assert DELETION_TAINT in str(foreign())
    assert f"kubectl taint node a {DELETION_TAINT}-" in str(bed.lines)


async def test_cluster_autoscaler_keeps_its_taints_and_status_once_it_has_taken_over():
    bed = await stopped_with_an_unneeded_node()
    edit_status(bed, status="autoscalerStatus: Running", pausedStatus=edit_status(bed)["status"])

    await bed.clean()

    assert CANDIDATE_TAINT in str(bed.store.objects[NODE_KIND])
    assert edit_status(bed) == {"status": "autoscalerStatus: Running"}


async def test_the_record_of_protected_instances_is_kept_and_is_an_error():
    bed = await stopped_with_an_unneeded_node()
    edit_status(bed, provider='{"version":1,"holds":{"gpu":{"added":["i-1"],"known":[]}}}')

    (error,) = await bed.clean()

    assert "set-instance-protection" in error
    assert "i-1" in edit_status(bed)["provider"]


async def test_a_forbidden_kind_is_an_error_that_keeps_the_state_and_stops_nothing_else():
    bed = await stopped_with_an_unneeded_node()
    bed.cluster.forbidden.add("pods")

    assert await bed.clean() == ["pods is forbidden"]
    assert CANDIDATE_TAINT not in str(bed.store.objects[NODE_KIND])
    assert "groups" in edit_status(bed)


async def test_a_taint_that_is_newer_than_our_status_is_not_ours():
    bed = await stopped_with_an_unneeded_node()
    later = tainted((DELETION_TAINT, str(int(EPOCH_S) + 3600)))
    bed.store.merge(NODE_KIND, "", "gpu-1", {"spec": later})

    assert await bed.clean() == []
    assert DELETION_TAINT in str(bed.store.objects[NODE_KIND])


async def test_the_taint_of_a_paused_autoscaler_is_an_error_with_its_remedy():
    bed = await stopped_with_an_unneeded_node()
    edit_status(bed, status=edit_status(bed)["status"] + "message: The cloud denies access.")

    (error,) = await bed.clean()

    assert error.endswith(f"kubectl taint node gpu-1 {CANDIDATE_TAINT}-")
    assert "status" in edit_status(bed)


async def test_an_old_lease_does_not_hide_an_autoscaler_that_runs_without_one():
    cluster = await scaling_companion(None)
    await cluster.run(120)
    bed = Bed(cluster.store)
    bed.add("Lease", name=ELECTION.name, spec={"renewTime": "2020-01-01T00:00:00.000000Z"})

    await bed.clean()

    (line,) = bed.lines
    assert "still writes ConfigMap" in line


async def test_a_users_taint_for_the_scheduler_is_named_and_stays():
    bed = Bed()
    read = bed.add("Node", spec=tainted((SCHEDULER_TAINT, GANG)))
    bed.add("Node", name="b", spec=tainted((SCHEDULER_TAINT, "other")))

    assert await bed.clean() == []

    message, remedy = bed.lines
    assert "springtide-gang is gone, but your taint springtide.io/scheduler" in message
    assert remedy.endswith("run `kubectl taint nodes a springtide.io/scheduler-`.")
    assert read()["spec"] == tainted((SCHEDULER_TAINT, GANG))


@pytest.mark.parametrize(
    ("scheduler", "name", "args"),
    [
        (GANG, "springtide-gang", []),
        (GANG, "volcano", ["gang", "volcano"]),
        ("volcano", "volcano", []),
    ],
)
async def test_a_taint_is_not_named_while_a_scheduler_needs_it(scheduler, name, args):
    bed, template = Bed(), {"spec": {"containers": [{"args": args}]}}
    bed.add("Node", spec=tainted((SCHEDULER_TAINT, scheduler)))
    labels = {"app.kubernetes.io/name": name}
    bed.add("Deployment", labels=labels, spec={"replicas": 0, "template": template})

    assert await bed.clean(scheduler=scheduler) == []

    assert SCHEDULER_TAINT not in str(bed.lines)
