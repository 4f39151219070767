"""The extender's verbs, with recorded and constructed requests."""

import gzip
import json
from asyncio import sleep
from collections import Counter
from pathlib import Path

import pytest

from springtide.edge.cluster import DEPLOYMENTS
from springtide.model.npu import ASCEND_910
from springtide.state.informers import victim_owner_resources, watched_resources
from springtide.wire import yaml
from springtide.wire.gang_evictions import RECENT_KEY, decode_recent
from springtide.wire.k8s.api_resources import EVENTS
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

GPU = "nvidia.com/gpu"
RECORDED = Path(__file__).parents[3] / "recorded" / "volcano"


def task(live, name, status=1, node=""):
    pod = live.get(name)
    metadata, requests = pod["metadata"], pod["spec"]["containers"][0]["resources"]["requests"]
    scalars = {key: 1000 * count for key, count in requests.items() if "/" in key and count}
    return {
        "Job": f"default/{metadata['annotations'].get('scheduling.k8s.io/group-name')}",
        "Resreq": {"ScalarResources": scalars or None},
        "UID": metadata["uid"],
        "Status": status,
        "NodeName": node,
        "PodAnnotations": metadata["annotations"],
    }


async def scored(live, name, nodes):
    body = {"task": task(live, name), "nodes": [{"Name": node} for node in nodes]}
    return list((await live.post("prioritize", body))["nodeScore"])


async def veto(live, name, node, status=2):
    return (await live.post("allocateFunc", {"task": task(live, name, status, node)}))[
        "errorMessage"
    ]


def load_session(live, session):
    """Make the cluster what Volcano saw when it opened a session."""
    jobs = session["Jobs"].values()
    for kind, objects in {
        "Node": [node["Node"] for node in session["Nodes"].values()],
        "PodGroup": [job["PodGroup"] for job in jobs if job["PodGroup"]],
        "Pod": [info["Pod"] for job in jobs for info in job["Tasks"].values()],
    }.items():
        place = RESOURCES[kind]
        desired = {
            (item["metadata"].get("namespace", ""), item["metadata"]["name"]): item
            for item in objects
        }
        for key in live.store.objects[place].keys() - desired.keys():
            live.store.delete(place, *key, {})
        for key, item in desired.items():
            del item["metadata"]["resourceVersion"]
            if item["spec"].get("nodeName") and ASCEND_910 in str(item["spec"]):
                # The recorder chose no chips.
                item["metadata"]["annotations"][ASCEND_910] = ",".join(
                    f"Ascend910-{i}" for i in range(8)
                )
            if key in live.store.objects[place]:
                live.store.merge(place, *key, item)
            else:
                live.store.create(place, key[0], item)


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["gang-decides-victims", "extender-decides-victims"])
@pytest.mark.virtual_time
async def test_recorded_traffic_replays(name):
    lines = gzip.decompress((RECORDED / f"{name}.jsonl.gz").read_bytes()).splitlines()
    live, planned, accepted = LiveGangs(GangCluster()), {}, Counter()

    async with live.running(behind_volcano=True):
        for line in map(json.loads, lines):
            verb, request = line["verb"], line["request"]
            response = await live.post(verb, request)
            assert response.keys() == line["answer"].keys()
            if verb == "onSessionOpen":
                load_session(live, request)
                await sleep(0.1)
            elif verb == "prioritize" and request["nodes"]:
                assert response["nodeScore"].keys() <= {node["Name"] for node in request["nodes"]}
                planned[request["task"]["UID"]] = list(response["nodeScore"])
            elif verb == "allocateFunc":
                # Volcano chose its nodes without these scores, so some choices must be vetoed.
                placed = request["task"]
                for node in planned.pop(placed["UID"], ()):
                    assert bool(response["errorMessage"]) == (placed["NodeName"] != node)
                    corrected = await live.post(verb, {"task": placed | {"NodeName": node}})
                    accepted[placed["Name"]] += not corrected["errorMessage"]
            elif verb in {"preemptable", "reclaimable"}:
                assert all(victim in request["evictees"] for victim in response["victims"])
            else:
                assert response == line["answer"]

    assert {"train-0", "train-1"} <= set(+accepted)


@pytest.mark.virtual_time
async def test_only_the_planned_node_is_accepted_and_the_pod_is_annotated_first():
    live = LiveGangs(GangCluster("a", "b"))

    async with live.running(behind_volcano=True):
        live.submit("job", 2)
        assert await scored(live, "job-1", "ab") == ["b"]
        assert await veto(live, "job-1", "a") == "the plan of default/job puts rank 1 on b"
        assert not await veto(live, "job-1", "b", status=4)
        assert ASCEND_910 not in live.get("job-1")["metadata"]["annotations"]
        assert not await veto(live, "job-1", "b")
        half = {"TaskStatusIndex": {"2": {task(live, "job-1")["UID"]: {}}}}
        assert await live.post("jobReady", {"job": half}) == {"status": False}

    assert {ASCEND_910, "predicate-time"} <= live.get("job-1")["metadata"]["annotations"].keys()


@pytest.mark.parametrize(("status", "is_vetoed"), [(2, False), (4, True)])
@pytest.mark.virtual_time
async def test_a_pod_with_claims_is_allocated_but_never_pipelined(status, is_vetoed):
    live = LiveGangs(GangCluster("a", resource=GPU))

    async with live.running(behind_volcano=True):
        live.submit("job", 1, {GPU: 8})
        assert await scored(live, "job-0", "a") == ["a"]
        pod = {"spec": {"resourceClaims": [{"name": "channel"}]}}
        placed = task(live, "job-0", status, "a") | {"Pod": pod}
        response = await live.post("allocateFunc", {"task": placed})

    assert bool(response["errorMessage"]) == is_vetoed


@pytest.mark.virtual_time
async def test_volcano_cannot_bind_with_the_chips_of_an_earlier_plan():
    objects = GangCluster("a")
    objects.add_pod("pod", 1, annotations={ASCEND_910: "Ascend910-7"})
    live = LiveGangs(objects)

    async with live.running(behind_volcano=True):
        assert "earlier plan" in await veto(live, "pod", "a")
        assert not await veto(live, "pod", "a")


@pytest.mark.virtual_time
async def test_a_node_that_volcano_keeps_rejecting_is_replaced():
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("job")

    async with live.running(behind_volcano=True):
        scores = [await sleep(1, await scored(live, "job-0", "b")) for _ in range(35)]

    assert (scores[0], scores[-1]) == ([], ["b"])


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_accepted", [False, True])
@pytest.mark.virtual_time
async def test_an_offer_expires_unless_its_bind_may_be_under_way(is_accepted):
    live = LiveGangs(GangCluster("a"))
    live.submit("first")

    async with live.running(behind_volcano=True):
        live.submit("second")
        await veto(live, "first-0", "a")
        if not is_accepted:
            await live.post("deallocateFunc", {"task": task(live, "first-0")})
        await sleep(35)
        assert bool(await veto(live, "second-0", "a")) == is_accepted


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("resource", "requests"),
    [(ASCEND_910, 8), (GPU, 8), (ASCEND_910, {"cpu": 192})],
    ids=["NPU", "GPU", "CPU"],
)
@pytest.mark.virtual_time
async def test_a_gang_is_evicted_once_volcano_evicts_one_of_its_pods(resource, requests):
    objects = GangCluster("a", "b", resource=resource)
    objects.add_job("low", 2)
    objects.cycle()
    objects.add_job("high", 1, requests, spec={"priority": 9})
    live = LiveGangs(objects)
    body = {"evictor": task(live, "high-0"), "evictees": [task(live, "low-0", 32, "a")]}

    async with live.running(behind_volcano=True):
        await sleep(5, await live.post("preemptable", body))
        assert (await live.post("preemptable", body))["victims"] == body["evictees"]
        assert len(live.placement()) == 3
        await sleep(3, await live.post("deallocateFunc", {"task": task(live, "low-0", 64, "a")}))
        assert live.placement() == {"high-0": None}
        assert not await veto(live, "high-0", "a")

    (entry,) = decode_recent(live.get("volcano-status", "ConfigMap")["data"][RECENT_KEY])
    assert (entry.evicted_for, entry.pods) == ("PodGroup/default/high", 2)


@pytest.mark.virtual_time
async def test_a_gpu_job_that_cannot_be_planned_is_left_to_volcano_and_splits_no_gang():
    objects = GangCluster("a", "b", resource=GPU)
    objects.add_job("gang", 2, 4)
    objects.add_job("single", 1, 4)
    objects.cycle()
    objects.add_job("shared", 1, {GPU: 1, "nvidia.com/gpumem": 1000}, spec={"priority": 9})
    live = LiveGangs(objects)
    evictees = [task(live, "gang-0", 32, "a"), task(live, "single-0", 32, "b")]
    body = {"evictor": task(live, "shared-0"), "evictees": evictees}

    async with live.running(behind_volcano=True):
        assert not await veto(live, "shared-0", "b")
        assert await live.post("preemptable", body) == {"status": 1, "victims": evictees[1:]}
        assert await live.post("reclaimable", body) == {"status": 1, "victims": []}


@pytest.mark.parametrize(
    ("requests", "is_vetoed"), [({"cpu": 1}, False), ({GPU: 1}, False), (1, True)]
)
@pytest.mark.virtual_time
async def test_only_npu_pods_must_be_known_to_the_sidecar(requests, is_vetoed):
    objects = GangCluster("a")
    objects.add_pod("pod", requests, spec={"schedulerName": "another-name-of-volcano"})
    live = LiveGangs(objects)

    async with live.running(behind_volcano=True):
        assert bool(await veto(live, "pod", "a")) == is_vetoed


def test_the_example_configuration_asks_the_sidecar_about_every_preemptor():
    path = RECORDED.parents[2] / "examples" / "shared-cluster" / "volcano-scheduler.conf"
    first_tier = yaml.load_documents(path.read_bytes(), path.name)[0].value["tiers"][0]

    assert "extender.managedResources" not in first_tier["plugins"][-1]["arguments"]


@pytest.mark.virtual_time
async def test_readiness_fails_while_volcano_binds_npu_pods_without_asking():
    live = LiveGangs(GangCluster("a", "b"))

    async def bind(name, node):
        live.store.bind("default", name, {"metadata": {}, "target": {"name": node}})
        await sleep(2)
        return "".join(check.why for check in live.service.readiness())

    async with live.running(behind_volcano=True):
        await sleep(1, live.submit("old"))
        problem = await bind("old-0", "a")
        live.submit("new")
        assert not await veto(live, "new-0", "b")
        assert await bind("new-0", "b") == ""

    assert "default/old-0 without calling allocateFunc" in problem
    assert "Volcano 1.13" in problem


@pytest.mark.virtual_time
async def test_the_sidecar_does_nothing_while_volcano_is_silent():
    live = LiveGangs(GangCluster("a"))

    async with live.running(behind_volcano=True):
        await sleep(65)
        live.submit("job")
        version = live.store.version
        await sleep(65)
        assert await live.post("prioritize", {"task": task(live, "job-0")}) == 503
        assert live.store.version == version


@pytest.mark.parametrize("is_current", [True, False])
@pytest.mark.parametrize("is_best_effort", [True, False])
@pytest.mark.virtual_time
async def test_backfill_never_gets_an_error_instead_of_scores(is_current, is_best_effort):
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("job")

    async with live.running(behind_volcano=True):
        if not is_current:
            await sleep(65)
        placed = task(live, "job-0") | {"BestEffort": is_best_effort}
        response = await live.post("prioritize", {"task": placed, "nodes": [{"Name": "b"}]})

    assert (response == {"nodeScore": {}, "errorMessage": ""}) == is_best_effort


def test_the_example_role_allows_every_watch():
    path = RECORDED.parents[2] / "examples" / "shared-cluster" / "volcano-rbac.yaml"
    rules = yaml.load_documents(path.read_bytes(), path.name)[0].value["rules"]

    allowed = {
        (group, name)
        for rule in rules
        if "watch" in rule["verbs"]
        for group in rule["apiGroups"]
        for name in rule["resources"]
    }

    watched = (*watched_resources(), *victim_owner_resources(), DEPLOYMENTS, EVENTS)
    assert allowed == {(resource.group, resource.plural) for resource in watched}


@pytest.mark.virtual_time
async def test_malformed_requests_change_nothing():
    live = LiveGangs(GangCluster("a"))
    live.submit("job")
    good = task(live, "job-0", 2, "a")
    bodies = [b"", b"[]", b"{}", b'{"task":{"UID":"\xff"}}', b'{"x":' + b"[" * 100_000]
    bodies += [
        {"task": good | {"Status": "2"}},
        {"task": good, "nodes": [None], "evictor": good, "evictees": [1]},
    ]

    async with live.running(behind_volcano=True):
        version = live.store.version
        verbs = ("prioritize", "allocateFunc", "deallocateFunc", "preemptable", "jobReady")
        assert {await live.post(verb, body) for verb in verbs for body in bodies} == {400}
        assert live.store.version == version
