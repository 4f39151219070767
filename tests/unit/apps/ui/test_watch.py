"""What the live page computes again, and when."""

import asyncio
import json

import pytest

from bench import clusters
from springtide.apps.ui.watch import RECHECK_S
from springtide.apps.usage.samples.history import Measurement
from springtide.state.present import present_s
from springtide.wire.documents import decode
from springtide.wire.k8s import watched_objects
from springtide.wire.source import InputSource
from tests.support.builders import kueue
from tests.support.builders.card_truth import WINDOW
from tests.support.builders.device_holders import RUNNING, exited, with_containers
from tests.support.builders.every_state import every_state_cluster, every_state_samples
from tests.support.builders.statuses import stored_pod, warning
from tests.support.fakes.kube_api import ApiReply
from tests.support.fakes.sample_store import measurement_of
from tests.support.harness.live_page import LivePage, RecordingBuilder

pytestmark = pytest.mark.virtual_time

NODES, PODS = ("", "nodes"), ("", "pods")
NODE = "gpu-a100-80g-00000"


class TwoNodes(LivePage):
    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        self.load(clusters.node(row, 1, images=0) for row in range(2))

    def cordon(self, *, is_cordoned=True):
        self.store.merge(NODES, "", NODE, {"spec": {"unschedulable": is_cordoned}})


@pytest.fixture
def live(monkeypatch):
    return TwoNodes(monkeypatch)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("section", "expected"),
    [
        ("usage", ["counts"]),
        ("attention", ["counts", "plan", "verdicts", "consolidation"]),
        ("hasAdvice", ["counts", "consolidation", "savings"]),
    ],
)
async def test_change_runs_only_the_simulations_of_the_open_view(live, section, expected):
    async with live.showing(section):
        live.cordon()
        assert await live.computed() == expected
        assert live.data["status"]["updating"] == []

        live.browser.cancel()
        live.cordon(is_cordoned=False)
        assert await live.computed() == ["counts"]


async def test_simulations_are_at_the_servers_time(live):
    live.now_s = 1000
    async with live.showing("usage"):
        assert await live.feed.answer(present_s) == 1000


async def test_ages_advance_with_the_servers_clock_while_nothing_is_computed(live):
    pod = clusters.pod(0, clusters.shapes(1)[0], placed=None)
    pod["metadata"]["creationTimestamp"] = "1970-01-01T00:01:00Z"
    live.store.create(PODS, pod["metadata"]["namespace"], pod)
    live.now_s = 1000
    async with live.showing("waiting", "ages"):
        assert list(live.data["ages"].values()) == ["15m"]

        live.now_s = 1030

        assert await live.computed() == []
        assert list(live.data["ages"].values()) == ["16m"]


async def test_handshakes_and_node_locks_compute_nothing(live):
    annotations = {"hami.io/node-handshake": "Reported_now", "hami.io/mutex.lock": "now,a,b"}
    async with live.showing("attention"):
        live.store.merge(NODES, "", NODE, {"metadata": {"annotations": annotations}})

        assert await live.computed() == []


async def test_kubelet_heartbeat_after_a_handshake_computes_nothing(live):
    (node, _) = live.store.list_objects(NODES)
    conditions = [item | {"lastHeartbeatTime": "later"} for item in node["status"]["conditions"]]
    async with live.showing("usage"):
        for patch in (
            {"metadata": {"annotations": {"hami.io/node-handshake": "Reported_now"}}},
            {"status": {"conditions": conditions}},
        ):
            live.store.merge(NODES, "", NODE, patch)
            assert await live.computed() == []


async def test_change_that_is_undone_before_it_is_counted_leaves_no_trace(live):
    async with live.showing("usage"):
        live.cordon()
        live.cordon(is_cordoned=False)
        await live.computed()

        assert live.data["usage"]["total"]["idle"] == 16


async def test_handshake_counts_if_the_kubelet_does_not_list_the_devices(live):
    unlisted = {"status": {key: {"nvidia.com/gpu": None} for key in ("capacity", "allocatable")}}
    live.store.merge(NODES, "", NODE, unlisted)
    async with live.showing("usage"):
        assert live.data["usage"]["total"]["idle"] == 8

        annotations = {"hami.io/node-handshake": "Reported_now"}
        live.store.merge(NODES, "", NODE, {"metadata": {"annotations": annotations}})
        await live.computed(RECHECK_S)
        assert live.data["usage"]["total"]["idle"] == 16


@pytest.mark.exhaustive
async def test_waste_follows_the_state_of_a_container(live):
    pod = clusters.pod(0, clusters.shapes(1)[0], placed=(NODE, "GPU-00000-1"), memory_mib=2048)
    containers = [container["name"] for container in pod["spec"]["containers"]]
    live.store.create(PODS, "team-0", pod)
    async with live.showing("usage"):
        for state, devices in (RUNNING, 0), (exited(1), 1), (RUNNING, 0):
            status = with_containers(pod, **dict.fromkeys(containers, state))["status"]
            live.store.merge(PODS, "team-0", pod["metadata"]["name"], {"status": status})
            await live.computed()

            assert live.data["usage"]["bill"]["notRunning"]["devices"] == devices


@pytest.mark.parametrize("has_manifest", [False, True])
async def test_crashing_pod_is_listed_until_it_runs(live, has_manifest):
    pod = stored_pod("train", 1, node=NODE)
    name = pod["spec"]["containers"][0]["name"]
    crash = {"name": name, "restartCount": 9, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    crash["lastState"] = {"terminated": {"exitCode": 1, "reason": "Error"}}
    live.load([pod | {"status": {"phase": "Running", "containerStatuses": [crash]}}])
    new = pod | {"metadata": {"name": "new"}, "spec": stored_pod("new", 0)["spec"], "status": {}}
    files = [InputSource("pod.json", json.dumps(new).encode())] if has_manifest else []

    def failing():
        return [row["job"] for row in live.data["waiting"] if row["cause"] == "Failing"]

    async with live.showing("waiting", files=files):
        assert failing() == ["Pod/default/train"]

        live.store.replace(PODS, "default", pod)
        await live.computed()
        assert failing() == []


async def test_failed_simulation_is_reported_until_a_change_repairs_it(live):
    live.builder.broken = "plan"
    async with live.showing("plan", "usage"):
        assert "'plan' could not be computed: broken" in live.data["status"]["stale"]
        assert live.data["usage"]["total"]["idle"] == 16

        live.builder.broken = ""
        live.cordon()
        await live.computed()
        assert (live.data["status"]["stale"], live.data["plan"]["pending"]) == ("", 0)


@pytest.mark.exhaustive
async def test_counts_after_each_change_equal_those_of_a_dump(live):
    store, shape = live.store, clusters.shapes(1)[0]
    running = clusters.pod(0, shape, placed=(NODE, "GPU-00000-1"), memory_mib=2048)
    changes = (
        lambda: store.create(PODS, "team-0", running),
        lambda: store.create(PODS, "team-0", clusters.pod(1, shape, placed=None)),
        live.cordon,
        lambda: store.create(NODES, "", clusters.node(2, 1, images=0)),
        lambda: store.delete(PODS, "team-0", running["metadata"]["name"], {}),
        lambda: store.merge(NODES, "", NODE, {"status": {"allocatable": {"nvidia.com/gpu": "0"}}}),
        lambda: store.delete(NODES, "", NODE, {}),
    )
    async with live.showing("usage", "nodes", "waitingCount"):
        for change in changes:
            change()
            await live.computed()

            dump = {
                "kind": "List",
                "items": [*store.list_objects(NODES), *store.list_objects(PODS)],
            }
            sections = RecordingBuilder().build(
                decode([InputSource("", json.dumps(dump).encode())])
            )
            fresh = {name: json.loads(bytes(section)) for name, section in sections.items()}
            assert live.data["waitingCount"] == fresh["waitingCount"]
            assert live.data["nodes"] == fresh["nodes"]
            for name in "total", "nodes", "workloads":
                assert live.data["usage"][name] == fresh["usage"][name]


@pytest.mark.exhaustive
async def test_suspended_job_and_gated_pod_each_wait_once(live):
    workloads = kueue.workload("job", "q", gpus=2), kueue.workload("p", "q", gpus=2, kind="Pod")
    for obj in (kueue.flavor("a"), *kueue.queue("q", {"a": 1}), *workloads):
        metadata = {"uid": "uid", "resourceVersion": "1"} | obj["metadata"]
        objects = live.store.objects[kueue.GROUP, f"{obj['kind'].lower()}s"]
        objects[metadata.get("namespace", ""), metadata["name"]] = obj | {"metadata": metadata}
    spec = kueue.template(2, schedulingGates=[{"name": kueue.GATE}])["spec"]
    live.store.create(PODS, "ml", {"metadata": {"name": "p", "uid": "uid-p"}, "spec": spec})

    async with live.showing("waiting"):
        assert {job["job"]: (len(job["pods"]), job["cause"]) for job in live.data["waiting"]} == {
            "Job/ml/job": (1, "Never starts"),
            "Pod/ml/p": (1, "Never starts"),
        }


async def test_measured_use_is_read_again_without_simulating_again(live):
    errors = iter(("It is down.", "It is still down."))

    async def read(_pods):
        return Measurement(source="http://prometheus", error=next(errors))

    async with live.showing("usage", "plan"):
        task = asyncio.create_task(live.watcher.measure(read))
        for error in "It is down.", "It is still down.":
            assert set(await live.computed(200)) == {"counts"}
            assert live.data["usage"]["problems"][0]["message"].endswith(error)
        task.cancel()


@pytest.mark.exhaustive
async def test_samples_that_find_an_unused_pod_bring_the_job_that_would_start(live):
    now_s = int(live.builder.wall_clock.unix_s()) // 600 * 600 - 173
    for item in every_state_cluster(now_s)["items"]:
        if item["kind"] == "Node":
            live.store.create(NODES, "", item)
        elif item["kind"] == "Pod":
            item["metadata"]["resourceVersion"] = "1"
            live.store.objects[PODS]["default", item["metadata"]["name"]] = item

    def blockers():
        return {item["owner"] for item in live.data["usage"]["waste"] if item["wouldStart"]}

    async with live.showing("usage", "hasAdvice"):
        assert blockers() == {"Pod/default/crashing"}

        live.builder.measurement = measurement_of(every_state_samples(), now_s, 60 * WINDOW)
        await live.computed(RECHECK_S)

        assert live.data["hasAdvice"]
        assert blockers() == {"Pod/default/crashing", "Pod/default/notebook"}


async def test_status_with_only_a_new_time_computes_nothing_and_any_other_change_does(live):
    def status(time, state):
        return {"data": {"status": f"time: {time}\nautoscalerStatus: {state}"}}

    place = ("", "configmaps"), "kube-system", "cluster-autoscaler-status"
    first = {"metadata": {"name": place[2]}, **status("2026-03-01 11:59:40.5 +0000 UTC", "Running")}
    live.store.create(*place[:2], first)
    async with live.showing("usage"):
        live.store.merge(*place, status("2026-03-01 11:59:50.25 +0000 UTC", "Running"))
        assert await live.computed() == []

        live.store.merge(*place, status("2026-03-01 12:00:00 +0000 UTC", "Initializing"))
        assert await live.computed() == ["counts"]


@pytest.mark.parametrize(("node", "expected"), [(NODE, []), ("", ["counts"])])
async def test_event_counts_at_once_only_if_it_is_new_and_about_a_waiting_pod(live, node, expected):
    pod = stored_pod("train", 0, node=node)
    event = warning(pod, "DNSConfigForming", "too many name servers")
    event["metadata"]["name"] = "event"
    live.load([pod])
    async with live.showing("usage"):
        live.load([event])
        assert await live.computed() == expected

        live.store.merge(("", "events"), "default", "event", {"count": 9})
        assert await live.computed() == []


async def test_malformed_pod_makes_the_counts_incomplete_until_it_is_deleted(live):
    live.load([stored_pod("odd", "many", node=NODE)])
    async with live.showing("usage"):
        assert "Pod/default/odd" in {item["object"] for item in live.data["usage"]["problems"]}

        live.store.delete(PODS, "default", "odd", {})
        await live.computed()
        assert "Pod/default/odd" not in {item["object"] for item in live.data["usage"]["problems"]}


async def test_nothing_becomes_overdue_while_the_cluster_cannot_be_read(live):
    live.load([stored_pod("train", 0, node=NODE, phase="Pending")])
    async with live.showing("waiting"):
        live.api.guard = lambda _: ApiReply(status=503)
        live.api.fail_watches("cut")
        await live.computed()
        live.now_s += 3600

        assert await live.computed(RECHECK_S) == []
        assert live.data["status"]["stale"]

        live.api.guard = lambda _: None
        await live.computed(RECHECK_S)
        assert live.data["status"]["stale"] == ""
        assert [row["cause"] for row in live.data["waiting"]] == ["Stuck"]


async def test_counts_are_the_same_after_the_decoded_objects_were_replaced(live, monkeypatch):
    monkeypatch.setattr(watched_objects, "DECODES_MAX", 0)
    async with live.showing("usage"):
        for is_cordoned, idle in (True, 8), (False, 16), (True, 8):
            live.cordon(is_cordoned=is_cordoned)
            await live.computed()

            assert live.data["usage"]["total"]["idle"] == idle
