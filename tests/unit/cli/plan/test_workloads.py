"""Plans for workloads that have no pods yet: scale-up, quotas, queue order, live discovery."""

import json
from pathlib import Path

import pytest

from springtide.cli.main import run
from springtide.wire import yaml
from tests.support.builders.workloads import MANIFESTS, as_list, manifest, template
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig, status

CASES = Path(__file__).resolve().parents[3] / "cases"
CAPACITY = {"cpu": "64", "memory": "64Gi", "pods": "110", "nvidia.com/gpu": "8"}
NODE = {"kind": "Node", "metadata": {"name": "n"}, "status": {"allocatable": CAPACITY}}
GPUS = "requests.nvidia.com/gpu"


@pytest.fixture
def plan(capsys):
    def call(*arguments):
        code = run(["plan", *map(str, arguments), "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    return call


@pytest.fixture
def fitting(plan, tmp_path):
    """Return the names of the pods that fit, which must be the same for the reversed input."""

    def call(*objects):
        results = []
        for order in (objects, reversed(objects)):
            (tmp_path / "in.json").write_text(as_list(order))
            results.append(
                [
                    entry["pod"].removeprefix("ml/")
                    for entry in plan(tmp_path / "in.json")[1]["fitting"]
                ]
            )
        assert results[0] == results[1]
        return results[0]

    return call


def sizes(report):
    return [
        (group["sizeBefore"], group["sizeAfter"]) for group in report["groups"] if group["nodes"]
    ]


def job(name, pods=1, gpus=1, **spec):
    pod = template(gpus, restartPolicy="Never", **spec)
    return manifest("batch/v1", "Job", {"parallelism": pods, "template": pod}, name)


def quota(hard, **spec):
    return manifest("v1", "ResourceQuota", {"hard": hard, **spec})


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("case", "pods", "size", "gangs"),
    [
        ("workload-pytorchjob", 3, (1, 3), []),
        ("workload-volcano-job", 3, (1, 3), [3]),
        ("workload-raycluster", 3, (1, 3), []),
        ("job-generate-name", 3, (1, 3), []),
        ("job-suspended", 3, (1, 3), []),
        ("more-replicas", 3, (1, 4), []),
        ("queued-job-generate-name", 3, (0, 3), []),
        ("volcano-job-without-pods", 2, (0, 2), [2]),
    ],
)
def test_workloads_are_planned(plan, case, pods, size, gangs):
    code, report = plan(CASES / case)

    # Kueue must admit the queued job, and its queue is not in the input.
    incomplete = int(case == "queued-job-generate-name")
    assert (code, len(report["problems"])) == (incomplete, incomplete)
    assert (report["pending"], sizes(report)) == (pods, [size])
    assert [gang["minimum"] for gang in report["gangs"]] == gangs
    assert ("as if resumed" in str(report["input"]["notes"])) == (
        case in {"job-suspended", "queued-job-generate-name"}
    )


@pytest.mark.parametrize(
    ("case", "text"),
    [
        ("broken-manifest", '"16GB" is not a quantity'),
        ("billion-replicas", "lower the number of replicas"),
        ("kind-in-lower-case", '"deployment" is not a known kind; write "Deployment"'),
    ],
)
def test_a_dropped_workload_is_reported_after_the_plan(case, text, capsys):
    assert run(["plan", str(CASES / case)]) == 1
    printed = " ".join(capsys.readouterr().out.split())
    assert "This is incomplete" in printed
    assert text in printed.partition("Incomplete:")[2]


@pytest.mark.parametrize(("namespace", "code"), [("ml", 1), ("default", 0)])
def test_a_dropped_workload_blocks_only_its_own_namespace(plan, namespace, code):
    assert plan(CASES / "broken-manifest", "-n", namespace)[0] == code


def test_headroom_reports_a_dropped_manifest(capsys):
    case = CASES / "broken-manifest"

    assert (
        run(["headroom", str(case / "cluster.yaml"), "--manifest", str(case / "serve.yaml")]) == 1
    )
    assert '"16GB"' in capsys.readouterr().out


def test_no_nodes_are_planned_for_pods_beyond_the_quota(plan):
    code, report = plan(CASES / "gpu-count-quota")

    assert (code, sizes(report)) == (1, [(0, 1)])
    assert ["exceeded quota ml/gpus" in str(entry) for entry in report["apart"]] == [True] * 4
    assert "4 would be denied" in report["summary"]


def by_class(operator):
    return {
        "matchExpressions": [
            {"scopeName": "PriorityClass", "operator": operator, "values": ["low"]}
        ]
    }


@pytest.mark.parametrize(
    ("limit", "admitted"),
    [
        (quota({GPUS: 3}), 2),
        (quota({GPUS: 3}) | {"status": {"used": {GPUS: 2}}}, 1),
        (quota({"pods": 2}), 1),
        (quota({"count/pods": 2}), 0),
        (quota({"cpu": "1500m"}), 3),
        (quota({"services": 0, "limits.nvidia.com/gpu": 0}), 4),
        (quota({GPUS: 1}, scopeSelector=by_class("In")), 1),
        (quota({GPUS: 1}, scopeSelector=by_class("NotIn")), 4),
        (quota({"pods": 0}, scopes=["Terminating"]), 4),
        (quota({"pods": 0}, scopes=["NotTerminating"]), 0),
    ],
)
def test_quota_usage_and_scopes(fitting, limit, admitted):
    pods = [
        manifest("v1", "Pod", template(nodeName="n")["spec"], phase.lower())
        | {"status": {"phase": phase}}
        for phase in ("Running", "Succeeded")
    ]
    for pod in pods:
        pod["spec"]["containers"][0]["resources"]["requests"] = {"nvidia.com/gpu": 1}
    runtime = manifest("node.k8s.io/v1", "RuntimeClass", {}, "sandbox")
    runtime["overhead"] = {"podFixed": {"cpu": "500m"}}
    new = job("w", 4, priorityClassName="low", runtimeClassName="sandbox")
    new["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"] = 0

    assert len(fitting(NODE, limit, runtime, new, *pods)) == admitted


def test_a_gang_beyond_its_quota_does_not_start(fitting):
    assert fitting(NODE, quota({GPUS: 4}), MANIFESTS["Job"]) == []


def test_older_pods_go_first(fitting):
    documents = yaml.load_documents((CASES / "older-pod-goes-first/cluster.yaml").read_bytes(), "")

    assert fitting(*(document.value for document in documents)) == ["train-2", "train-3"]


def test_workloads_go_by_priority_then_age_then_size_then_name(fitting):
    first, second, queued = (job(name, gpus=8) for name in "abc")
    queued["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"

    assert fitting(NODE, first, second) == ["a-0"]
    assert fitting(NODE, job("a", 2, gpus=4), second) == ["b-0"]
    assert fitting(NODE, first, queued) == ["c-0"]
    assert fitting(NODE, queued, job("z", gpus=8, priority=1)) == ["z-0"]


@pytest.mark.parametrize("is_forbidden", [False, True])
def test_live_reads_use_the_discovered_version(plan, tmp_path, is_forbidden):
    path = "/apis/ray.io/v2/rayclusters"
    documents = {
        "/apis": {"groups": [{"name": "ray.io", "versions": [{"version": "v2"}]}]},
        "/apis/ray.io/v2": {"resources": [{"name": "rayclusters"}]},
        path: {"kind": "RayClusterList", "items": [MANIFESTS["RayCluster"]]},
    }
    with api_server([NODE]) as server:
        for key, document in documents.items():
            server.scripted[key] = [ListReply(body=json.dumps(document).encode())]
        if is_forbidden:
            server.scripted[path] = [status(403)]
        code, report = plan("-A", "--kubeconfig", kubeconfig(tmp_path / "config", server.url))

    assert [
        request.path for request in server.requests if request.path.startswith("/apis")
    ] == list(documents)
    assert (code, report["pending"]) == ((1, 0) if is_forbidden else (0, 3))
    assert [problem["object"] for problem in report["problems"]] == [
        "rayclusters.ray.io"
    ] * is_forbidden
