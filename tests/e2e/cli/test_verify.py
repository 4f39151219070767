"""The differential test: a short seeded run, and executables with deliberately wrong results."""

import json
import shlex
import sys
from dataclasses import replace

import pytest

from tests.e2e.support.autoscaler.addons import addon
from tests.e2e.support.operators import OPERATORS
from tools import verify
from tools.verification import dra_cases, runner
from tools.verification.api import new_object
from tools.verification.checker import Verdict, check
from tools.verification.features import new_container
from tools.verification.scenario import (
    CLAIM_COUNT,
    DEVICE_DRIVER,
    GPU,
    GPU_MODEL,
    ZONE,
    Case,
    Cluster,
    Pool,
    Workload,
)

pytestmark = pytest.mark.timeout(300)

POOL = Pool(
    name="gpu",
    labels={"pool": "gpu", ZONE: "zone-a"},
    taints=[],
    cpus=8,
    memory_gib=32,
    gpus=2,
    has_dra=False,
    max_pods=110,
    max_volumes=25,
    size=2,
    min_size=0,
    max_size=3,
    price=1.0,
    has_template=True,
    provider_prefix="aws:///zone/",
)
EMPTY_PLAN = {"groups": [], "fitting": []}
PLAN_OF_ONE_NODE = {
    "groups": [
        {"name": "gpu", "sizeBefore": 2, "sizeAfter": 3, "nodes": [{"name": "new", "pods": []}]}
    ],
    "fitting": [],
}


def deployment(name, replicas, gpus=1, budget=None):
    spec = {
        "containers": [new_container("main", {"limits": {GPU: gpus}})],
        "terminationGracePeriodSeconds": 0,
    }
    workload = Workload(
        kind="Deployment", name=name, namespace="default", replicas=replicas, spec=spec
    )
    if budget:
        selector = {"matchLabels": workload.labels}
        workload.companion("PodDisruptionBudget", "budget", spec={"selector": selector, **budget})
    return workload


def headroom(count):
    return {"asks": [{"more": count, "isAtLeast": False}]}


@pytest.fixture
def operators(programs):
    for name in OPERATORS:
        addon(name)


@pytest.mark.timeout(1200)
@pytest.mark.operators
@pytest.mark.usefixtures("operators")
def test_manifests_agree_with_the_appliers_controllers_and_operators(tmp_path, capsys):
    verify.main(["--manifests", "--seed=1", "--cases=30", "--jobs=1", f"--output={tmp_path}"])

    outcomes = [path.read_text() for path in tmp_path.glob("*/outcome.txt")]
    tolerated = ("incomplete", "listed difference", "flaky")
    assert [text for text in outcomes if not text.startswith(tolerated)] == []
    rows = [line.split()[:2] for line in capsys.readouterr().out.splitlines()]
    assert ["built-in", "20"] in rows
    assert ["operators", "10"] in rows
    assert ["Missed:", "error:"] not in rows


@pytest.mark.operators
@pytest.mark.usefixtures("operators")
def test_never_is_false_for_a_chart_and_a_job_set_that_run(tmp_path, capsys):
    report = {"jobs": [{"verdict": "Never", "answer": "It can never start."}]}
    executable = tmp_path / "never"
    executable.write_text(f"#!/bin/sh\necho '{json.dumps(report)}'\nexit 1\n")
    executable.chmod(0o755)
    # An upgrade with hooks, and steps that fit only in turn.
    cases = ["--case=1.0", "--case=5.1"]
    flags = ["--seed=1", "--jobs=1", f"--executable={executable}", f"--output={tmp_path}"]

    assert verify.main(["--manifests", *cases, *flags]) == 1

    assert "Missed: false never: 2 of 2 cases" in capsys.readouterr().out


@pytest.fixture(scope="module")
def testbed(programs):
    with runner.running_testbed(programs) as testbed:
        yield testbed


@pytest.fixture
def evaluate(testbed, programs, tmp_path):
    """Return a function that checks an executable with a fixed result, on two nodes of two GPUs."""

    def evaluate(case, exit_code, report, running=(), cluster=None):
        script = f"print({json.dumps({'problems': [], **report})!r}); raise SystemExit({exit_code})"
        options = runner.Options(
            seed=0, executable=[sys.executable, "-c", script], programs=programs, output=tmp_path
        )
        cluster = cluster or Cluster(name="0", pools=[POOL], namespaces={}, workloads=list(running))
        results = []
        runner.run_cluster(
            options, testbed, cluster, [case], lambda _, result: results.append(result)
        )
        return results[0]

    return evaluate


@pytest.mark.parametrize(
    ("command", "workload", "exit_code", "report", "verdict"),
    [
        ("why", deployment("chat", 1), 0, {}, Verdict.AGREE),
        ("why", deployment("chat", 1), 1, {}, Verdict.FALSE_NO),
        ("why", deployment("chat", 1), 70, {}, Verdict.ERROR),
        ("why", deployment("chat", 1, gpus=4), 0, {}, Verdict.FALSE_YES),
        ("why", deployment("chat", 1, gpus="0.5"), 0, {}, Verdict.FALSE_YES),
        ("plan", deployment("chat", 3, gpus=2), 0, PLAN_OF_ONE_NODE, Verdict.AGREE),
        ("plan", deployment("chat", 3, gpus=2), 0, EMPTY_PLAN, Verdict.FALSE_YES),
        ("plan", deployment("chat", 3, gpus=2), 1, EMPTY_PLAN, Verdict.FALSE_NO),
        ("plan", deployment("chat", 4, gpus=2), 1, EMPTY_PLAN, Verdict.AGREE),
        ("headroom", deployment("chat", 1, gpus=2), 0, headroom(1), Verdict.FALSE_NO),
        ("headroom", deployment("chat", 1, gpus=2), 0, headroom(3), Verdict.FALSE_YES),
    ],
)
def test_response_about_a_manifest_is_checked(
    evaluate, command, workload, *, exit_code, report, verdict
):
    case = Case(name="0.0", command=command, workloads=[workload])
    assert evaluate(case, exit_code, report).verdict is verdict


@pytest.mark.parametrize(
    ("workload", "field", "verdict", "detail"),
    [
        (deployment("chat", 2), "removable", Verdict.AGREE, ""),
        (deployment("chat", 3), "removable", Verdict.FALSE_YES, "stays pending"),
        (deployment("chat", 3), "kept", Verdict.AGREE, "stays pending"),
        (deployment("chat", 2), "kept", Verdict.FALSE_NO, "drains"),
        (
            deployment("chat", 3, budget={"maxUnavailable": 0}),
            "removable",
            Verdict.FALSE_YES,
            "is refused",
        ),
    ],
)
def test_response_about_a_node_is_checked(evaluate, workload, field, verdict, detail):
    node = {"name": "gpu-0", "moves": [], "reason": "NoPlaceToMovePods"}
    report = {"added": [], "removable": [], "kept": [], field: [node]}
    result = evaluate(Case(name="0.0", command="consolidate"), 0, report, [workload])
    assert result.verdict is verdict
    assert detail in result.detail


def dra_cluster(hard, missing_attributes):
    """Return two nodes of two GPUs, with a template for one GPU and a quota."""
    labels = POOL.labels | {GPU_MODEL: "NVIDIA-L4"}
    fields = vars(POOL) | {"labels": labels, "has_dra": True}
    pool = dra_cases.DraPool(**fields, missing_attributes=missing_attributes)
    selector = {"cel": {"expression": f"{dra_cases.ATTRIBUTES}.type == 'gpu'"}}
    gpu_class = {"selectors": [selector], "extendedResourceName": GPU}
    claim = {
        "devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": DEVICE_DRIVER}}]}
    }
    quota = {"hard": {"pods": "100", CLAIM_COUNT: "100", **hard}}
    objects = [
        new_object("DeviceClass", DEVICE_DRIVER, spec=gpu_class),
        new_object("ResourceClaimTemplate", "gpu", "default", spec={"spec": claim}),
        new_object("ResourceQuota", "devices", "default", spec=quota),
    ]
    return Cluster(name="0", pools=[pool], namespaces={}, objects=objects)


@pytest.mark.parametrize("is_backed", [False, True])
@pytest.mark.parametrize(
    ("hard", "missing_attributes", "verdict", "detail"),
    [
        ({dra_cases.CLASS_DEVICES: "2", f"requests.{GPU}": "2"}, {}, Verdict.AGREE, ""),
        ({dra_cases.CLASS_DEVICES: "1"}, {}, Verdict.FALSE_YES, "exceeded quota"),
        ({f"requests.{GPU}": "1"}, {}, Verdict.FALSE_YES, "exceeded quota"),
        ({CLAIM_COUNT: "1"}, {}, Verdict.FALSE_YES, "exceeded quota"),
        ({}, {0: "type"}, Verdict.FALSE_YES, "CEL runtime error"),
    ],
)
def test_yes_about_two_pods_with_dra_is_checked(
    evaluate, is_backed, hard, missing_attributes, *, verdict, detail
):
    workload = deployment("chat", 2)
    if not is_backed:
        workload.container["resources"] = {"claims": [{"name": "gpu"}]}
        workload.spec["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    case = Case(name="0.0", command="why", workloads=[workload])

    result = evaluate(case, 0, {}, cluster=dra_cluster(hard, missing_attributes))

    assert result.verdict is verdict
    assert detail in result.detail


def test_cheapest_plan_comes_true_without_the_nodes_that_the_scheduler_passes_over(
    testbed, programs, tmp_path
):
    small = replace(POOL, name="small", labels=POOL.labels | {"pool": "small"}, gpus=1, size=0)
    big = replace(small, name="big", labels=POOL.labels | {"pool": "big"}, cpus=32, price=7.0)
    cluster = Cluster(name="0", pools=[small, big], namespaces={})
    embed, chat = deployment("embed", 2), deployment("chat", 1)
    embed.container["resources"]["requests"] = {"cpu": "6"}
    chat.spec["nodeSelector"] = {"pool": "big"}
    case = Case(name="0.0", command="plan", flags=["--optimize=cost"], workloads=[embed, chat])
    executable = [sys.executable, "-m", "springtide"]
    options = runner.Options(seed=0, executable=executable, programs=programs, output=tmp_path)
    testbed.build(cluster)

    response = runner.execute(options, case, testbed.dump(), cluster.node_groups({}))

    sizes = {group["name"]: group["sizeAfter"] for group in response.report["groups"]}
    assert sizes == {"small": 0, "big": 3}
    assert check(testbed, cluster, case, response).verdict is Verdict.AGREE
    with testbed.trial():
        testbed.add_nodes({"small-1": small, "small-2": small, "big-1": big, "big-2": big})
        assert [testbed.apply([workload])[0].bound for workload in case.workloads] == [2, 0]


@pytest.mark.parametrize(("gpus", "is_needless"), [(1, True), (4, False)])
@pytest.mark.parametrize(
    "report",
    [
        {"problems": [{"message": "not modelled", "isBlocking": True}]},
        {"jobs": [{"verdict": "Unknown", "answer": "It may not start."}]},
    ],
)
def test_doubt_is_needless_if_the_job_starts(evaluate, report, gpus, is_needless):
    case = Case(name="0.0", command="why", workloads=[deployment("chat", 1, gpus=gpus)])

    result = evaluate(case, 1, report)

    assert (result.verdict, result.starts) == (Verdict.INCOMPLETE, is_needless)


def test_disagreement_is_kept_with_the_inputs_of_its_command(evaluate, tmp_path):
    case = Case(name="0.0", command="why", workloads=[deployment("chat", 1)])
    evaluate(case, 0, {})
    evaluate(replace(case, name="0.1"), 1, {})
    (folder,) = tmp_path.iterdir()
    inputs = [token for token in shlex.split((folder / "command").read_text()) if "." in token]
    assert inputs == ["cluster.json", "groups.yaml", "manifest.yaml"]
    assert all((folder / name).stat().st_size for name in inputs)
    assert (folder / "outcome.txt").read_text().startswith("false no: every pod is bound")


@pytest.mark.timeout(900)
@pytest.mark.usefixtures("programs")
def test_short_run_meets_the_goals(tmp_path):
    assert verify.main(["--seed=1", "--cases=40", "--jobs=1", f"--output={tmp_path}"]) == 0


@pytest.mark.soak
@pytest.mark.timeout(3600)
@pytest.mark.usefixtures("programs")
def test_long_run_meets_the_goals(tmp_path):
    assert verify.main(["--seed=2", "--cases=500", f"--output={tmp_path}"]) == 0


@pytest.mark.soak
@pytest.mark.timeout(1200)
@pytest.mark.usefixtures("programs")
def test_run_with_dra_meets_the_goals(tmp_path):
    assert verify.main(["--dra", "--seed=1", "--cases=200", f"--output={tmp_path}"]) == 0
