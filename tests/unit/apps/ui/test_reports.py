"""The data behind the page."""

import json
from pathlib import Path

import msgspec
import pytest

from bench import clusters
from springtide.apps.ui import waiting
from springtide.apps.ui.reports import ReportBuilder, encode
from springtide.apps.ui.what_if import NewPods
from springtide.apps.usage.devices import NodeCells
from springtide.apps.why.causes import job_plan
from springtide.cli.main import run
from springtide.edge.files import read
from springtide.state.registry import PlacementPolicies
from springtide.state.usage.records import PodShare
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.builders import manifests

EXAMPLES = Path(__file__).parents[4] / "examples"


@pytest.fixture
def builder():
    return ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())


def objects(*items):
    return decode([InputSource("test", json.dumps({"kind": "List", "items": items}).encode())])


def example(name):
    return decode(read((str(EXAMPLES / name),), None))


def section(builder, decoded, name, *arguments):
    return msgspec.json.decode(builder.build(decoded, *arguments)[name])


def devices(builder, decoded):
    nodes = msgspec.json.decode(builder.build(decoded)["nodes"], type=list[NodeCells])
    return [device for node in nodes for device in node.devices]


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["eks-gpu", "device-claims", "spread-out", "gang", "warm-group"])
def test_an_export_contains_the_reports_of_the_other_commands(name, tmp_path, capsys):
    path, export = str(EXAMPLES / name), tmp_path / "report.html"

    assert run(["ui", path, "--export", str(export)]) == 0

    sections = json.loads(export.read_text().split('application/json">')[1].split("</script>")[0])
    for command in "plan", "why", "headroom", "consolidate", "usage":
        run([command, "-f", path, "-o", "json"])
        report = json.loads(capsys.readouterr().out)
        section = sections[report["kind"].lower()]
        # The page also has verdicts on stored jobs, which the command lists as waiting.
        assert all(job in section["jobs"] for job in report.get("jobs", ()))
        waiting = report.get("waiting") or {"jobs": ()}
        assert all(job in section["jobs"] for job in waiting["jobs"])
        ignored = dict.fromkeys(("input", "jobs", "waiting"))
        assert section | ignored == report | ignored


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("memory_mib", "cores", "cpu", "expected"),
    [
        (1000, 50, "1", ""),
        (81920, 100, "100", ""),
        (1000, 100, "1", "Memory is free, but all cores are allocated."),
        (1000, 50, "100", "The node has too little CPU left for any of the cluster's device pods."),
    ],
)
def test_free_memory_is_stranded_if_no_pod_can_use_it(builder, memory_mib, cores, cpu, expected):
    pod = clusters.pod(0, clusters.shapes(1)[0] | {"cpu": cpu}, placed=("gpu-a100-80g-00000", "x"))
    allocation = f"GPU-00000-0,NVIDIA,{memory_mib},{cores}:;"
    pod["metadata"]["annotations"]["hami.io/vgpu-devices-allocated"] = allocation

    (device,) = devices(builder, objects(clusters.node(0, 1, cards=1), pod))

    assert device.stranded == expected
    assert device.shares == [PodShare("team-0/work-0-000000", memory_mib, cores)]


def test_time_sliced_devices_fill_evenly_and_missing_ones_are_unhealthy(builder):
    node = manifests.node(**{"nvidia.com/gpu": "8"})
    node["status"]["capacity"] = {"nvidia.com/gpu": "12"}
    node["metadata"]["labels"]["nvidia.com/gpu.replicas"] = "4"
    pod = manifests.pod(requests={"nvidia.com/gpu": "5"}, nodeName="n1")

    cells = devices(builder, objects(node, pod))

    assert [[share.slots for share in device.shares] for device in cells] == [[3], [2], []]
    assert [device.is_unhealthy for device in cells] == [False, False, True]


def test_claimed_devices_list_their_pods(builder):
    version, driver = "resource.k8s.io/v1", "gpu.example.com"
    pool = {"name": "n1", "generation": 1, "resourceSliceCount": 1}
    spec = {
        "driver": driver,
        "nodeName": "n1",
        "pool": pool,
        "devices": [{"name": "a"}, {"name": "b"}],
    }
    result = {"request": "gpu", "driver": driver, "pool": "n1", "device": "b"}
    status = {
        "allocation": {"devices": {"results": [result]}},
        "reservedFor": [{"resource": "pods", "name": "p", "uid": "p"}],
    }
    decoded = objects(
        manifests.node(),
        manifests.pod(nodeName="n1"),
        manifests.api_object("ResourceSlice", "s", version=version) | {"spec": spec},
        manifests.api_object("ResourceClaim", "c", version=version) | {"status": status},
    )

    shares = {
        device.id: [share.pod for share in device.shares] for device in devices(builder, decoded)
    }

    assert shares == {"a": [], "b": ["shop/p"]}


def test_stored_pending_pods_are_explained_along_with_manifests(builder):
    sections = builder.build(example("super-pod"))

    why, plan = (msgspec.json.decode(sections[name]) for name in ("why", "plan"))
    assert sum(len(entry["pods"]) for entry in why["pods"]) == plan["pending"] == 12


@pytest.mark.exhaustive
def test_npu_chips_have_their_reported_health(builder):
    chips = devices(builder, example("super-pod"))

    assert (len(chips), sum(chip.is_unhealthy for chip in chips)) == (12 * 16, 1)


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["eks-gpu", "cold-zero"])
def test_what_if_scales_up_tainted_and_empty_groups(builder, name):
    plan = builder.plan(builder.with_groups(example(name)), NewPods("gpu=1", 3))

    assert plan.is_satisfied
    assert any("what-if/pod-2" in node.pods for group in plan.groups for node in group.nodes)


@pytest.mark.exhaustive
def test_previous_node_of_a_rank_survives_a_pod_restart(builder):
    version = "scheduling.volcano.sh/v1beta1"
    group = manifests.api_object("PodGroup", "job", version=version, namespace="shop")
    cluster = manifests.node(**{"nvidia.com/gpu": "8"}), group | {"spec": {"minMember": 1}}

    def report(name, node):
        pod = manifests.pod(name, requests={"nvidia.com/gpu": "1"}, nodeName=node)
        pod["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": "job"}
        return msgspec.json.decode(builder.build(objects(*cluster, pod))["gangs"])

    for _ in range(2):
        assert report("first", "n1")["running"]["shop/job"][0]["previousNode"] == ""
    assert report("second", "")["plan"]["jobs"][0]["ranks"][0]["previousNode"] == "n1"
    for _ in range(2):
        assert report("second", "n1")["running"]["shop/job"][0]["previousNode"] == "n1"


def test_cordoned_devices_are_neither_idle_nor_stranded(builder):
    node = manifests.node(**{"nvidia.com/gpu": "1"}) | {"spec": {"unschedulable": True}}

    assert [(cell.state, cell.stranded) for cell in devices(builder, objects(node))] == [
        ("Unavailable", "")
    ]


def test_waiting_jobs_have_their_verdict_and_the_quota_of_their_cluster_queue(builder):
    jobs = section(builder, example("job-check"), "waiting")

    assert [(job["job"], job["cause"], job["quotas"][0]["queue"]) for job in jobs] == [
        ("Job/ml/train", "Never starts", "research"),
        ("Job/ml/sweep", "Waits for quota", "research"),
        ("Job/ml/finetune", "Needs new nodes", "product"),
        ("Job/ml/distill", "Starts now", "product"),
    ]
    assert jobs[1]["requests"] == [[2, "gpu=8"]]


def test_job_without_a_verdict_is_not_said_to_start(builder, monkeypatch):
    monkeypatch.setattr(waiting, "VERDICTS_MAX", 1)
    cpus = {"a": "3", "b": "3", "c": "9"}
    pods = (manifests.pod(name, requests={"cpu": cpu}) for name, cpu in cpus.items())

    jobs = section(builder, objects(manifests.node(), *pods), "waiting")

    assert {job["job"]: job["cause"] for job in jobs} == {
        "Pod/shop/a": "Starts now",
        "Pod/shop/b": "Not evaluated",
        "Pod/shop/c": "Fits no node",
    }
    assert [job["wants"][0]["text"] for job in jobs] == ["3 CPUs", "9 CPUs", "3 CPUs"]


def test_incomplete_plan_advises_no_purchase(builder):
    unknown = manifests.pod("other", schedulerName="unknown")
    cluster = manifests.node(), manifests.groups(), manifests.pod(requests={"cpu": "4"}), unknown

    items = section(builder, objects(*cluster), "attention")

    assert [item["remedy"] for item in items if item["title"].startswith("Scale up")] == [
        "This result is incomplete. Resolve its problems first."
    ]


@pytest.mark.parametrize(
    ("namespace", "titles"), [("springtide", ["The autoscaler does not report"]), ("tenant", [])]
)
def test_old_autoscaler_status_is_reported_unless_it_is_a_tenants(builder, namespace, titles):
    status = manifests.api_object("ConfigMap", "cluster-autoscaler-status", namespace=namespace)
    decoded = objects(status | {"data": {"status": "{time: long ago}"}})

    assert [
        item["title"] for item in section(builder, decoded, "attention", "springtide")
    ] == titles


def test_bidirectional_controls_are_sent_as_visible_escapes():
    assert json.loads(encode(["a\u202eb \u2192 \\\u2066"])) == ["a\\u202eb \u2192 \\\\u2066"]


@pytest.mark.exhaustive
def test_verdicts_reuse_the_plan_of_the_page(builder, monkeypatch):
    decoded = builder.with_groups(example("eks-gpu"))
    builder.simulate("plan", decoded)
    solved, solve = [], job_plan.solve
    monkeypatch.setattr(job_plan, "solve", lambda *a, **k: solved.append(a) or solve(*a, **k))

    reused = builder.simulate("verdicts", decoded)
    solved_once = len(solved)
    planned_again = builder.simulate("verdicts", decoded)

    assert reused.report.jobs
    assert reused == planned_again
    assert solved_once == 0
    assert solved


@pytest.mark.parametrize(
    ("ready", "effect", "state"),
    [
        ("True", "NoExecute", "Idle"),
        ("True", "NoSchedule", "Unavailable"),
        ("False", "NoExecute", "Unavailable"),
    ],
)
def test_node_that_has_just_become_ready_is_not_down_for_its_last_taint(
    builder, ready, effect, state
):
    node = manifests.node(**{"nvidia.com/gpu": "1"})
    node["spec"] = {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": effect}]}
    node["status"]["conditions"] = [{"type": "Ready", "status": ready}]

    assert [cell.state for cell in devices(builder, objects(node))] == [state]
