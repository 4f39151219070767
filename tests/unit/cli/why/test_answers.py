"""The default output of `why`: the cause first, then the evidence, then what would help."""

import shlex
import sys

import click
import pytest

from tests.support.builders.queued_jobs import (
    GPU,
    api_object,
    batch_job,
    gpu_node,
    gpu_pool,
    pod_spec,
)
from tests.support.harness.reports import Reports

CREATED = "2026-03-01T10:00:00Z"
TAINT = {"key": "team", "value": "x", "effect": "NoSchedule"}
UNREACHABLE = [
    {"key": "node.kubernetes.io/unreachable", "effect": effect}
    for effect in ("NoSchedule", "NoExecute")
]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def node(name, *, spec=None, allocatable=None, **labels):
    result = gpu_node(name, **labels) | {"spec": spec or {}}
    result["status"]["allocatable"] = result["status"]["allocatable"] | (allocatable or {})
    return result


def pod(job, gpus, on="", *, index=0, cpu="0", **spec):
    owners = [{"kind": "Job", "name": job, "uid": f"uid-{job}", "controller": True}]
    spec = pod_spec(gpus, nodeName=on, **spec)
    spec["containers"][0]["resources"]["requests"]["cpu"] = cpu
    status, name = {"phase": "Running" if on else "Pending"}, f"{job}-{index}"
    metadata = {"uid": name, "ownerReferences": owners, "creationTimestamp": CREATED}
    return api_object("v1", "Pod", name, spec, status, **metadata)


def cpu_node(name, **labels):
    result = node(name, **labels)
    for amounts in result["status"]["allocatable"], result["status"]["capacity"]:
        del amounts[GPU]
    return result


def asking(gpus=1, **resources):
    result = pod("p", gpus)
    for amounts in result["spec"]["containers"][0]["resources"].values():
        amounts.update(resources)
    return result


@pytest.mark.parametrize(
    ("objects", "kind", "text"),
    [
        (
            [node("a"), node("b"), pod("x", 2, "a"), pod("y", 3, "b"), pod("p", 8)],
            "InUse",
            "none of the 2 eligible nodes has 8 free GPUs",
        ),
        (
            [node("a"), node("b"), pod("x", 2, "a"), pod("y", 0, "b", cpu=30), pod("p", 8, cpu=4)],
            "InUse",
            "none of the 2 eligible nodes has 8 free GPUs and 4 free CPUs",
        ),
        (
            [node("a", allocatable={"pods": "1"}), pod("x", 1, "a"), pod("p", 1)],
            "InUse",
            "every eligible node is at its limit of 1 pod",
        ),
        (
            [node("a"), node("b", spec={"taints": [TAINT]}), pod("p", 9)],
            "TooSmall",
            "a pod needs 9 GPUs, and the largest eligible node has 8",
        ),
        (
            [node("a", spec={"taints": [TAINT]}), pod("p", 1)],
            "Taint",
            "it does not tolerate the taint team=x:NoSchedule of a",
        ),
        (
            [node("a", spec={"unschedulable": True}), pod("p", 1)],
            "Unavailable",
            "a would suit it, but is cordoned",
        ),
        (
            [node("a", spec={"unschedulable": True}), pod("p", 1, nodeSelector={"pool": "gpus"})],
            "Selector",
            "no node has the label pool=gpus",
        ),
        (
            [node("a", allocatable={GPU: "7"}), pod("p", 8)],
            "DeviceFault",
            f"1 of 8 {GPU} on a is unhealthy",
        ),
        (
            [node("a", spec={"taints": UNREACHABLE}), pod("p", 1)],
            "Unavailable",
            "a would suit it, but is unreachable",
        ),
        (
            [node("a", allocatable={"cpu": "7910m"}), pod("p", 1, cpu="16")],
            "TooSmall",
            "a pod needs 16 CPUs, and the largest eligible node has 7.91",
        ),
        (
            [node("a", allocatable={"memory": "58593749Ki"}), asking(memory="60G")],
            "TooSmall",
            "a pod needs 55.9Gi of memory, and the largest eligible node has 55.8Gi",
        ),
        (
            [node("a"), cpu_node("b"), cpu_node("c"), asking(**{"example.com/rdma": "1"})],
            "NotOffered",
            "no node offers example.com/rdma",
        ),
        (
            [
                node("a"),
                cpu_node("b")
                | {
                    "status": {
                        "allocatable": {
                            "cpu": "64",
                            "memory": "256Gi",
                            "pods": "110",
                            "example.com/rdma": "1",
                        }
                    }
                },
                asking(**{"example.com/rdma": "1"}),
            ],
            "NotOffered",
            f"no node with {GPU} offers example.com/rdma",
        ),
        (
            [node("a"), cpu_node("b", shared="yes"), pod("p", 1, nodeSelector={"shared": "yes"})],
            "NotOffered",
            f"no selected node offers {GPU}; it selects shared=yes",
        ),
        (
            [node("a"), node("b"), gpu_pool(4), asking(0, **{f"{GPU}.shared": "1"})],
            "NotOffered",
            f"offered instead: {GPU} (16 free)",
        ),
    ],
)
def test_a_pod_and_its_job_begin_with_the_obstacle_of_the_nearest_nodes(
    reports, objects, kind, text
):
    obstacle = reports.job(objects, "job/p")["cause"]["obstacle"]

    assert obstacle["kind"] == kind
    for name in "job/p", "p-0":
        assert text in reports.text("why", objects, name)[1].splitlines()[0]


def labelled(item):
    item["metadata"]["labels"] = {"app": "p"}
    return item


def test_a_full_node_is_named_with_the_affinity_that_excludes_the_empty_one(reports):
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "p"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    nodes = [node("a", zone="a"), node("b", zone="b")]

    job = reports.job([*nodes, labelled(pod("x", 8, "a")), pod("p", 1, affinity=affinity)], "job/p")

    assert "1 free GPU; on b, the pod needs a pod matching app=p" in job["answer"]


def test_a_spread_names_the_zone_that_has_no_gpus(reports):
    spread = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    spread["labelSelector"] = {"matchLabels": {"app": "p"}}
    pods = [pod("x", 1, "a"), pod("p", 1, topologySpreadConstraints=[spread])]

    job = reports.job([node("a", zone="a"), cpu_node("c", zone="c"), *map(labelled, pods)], "job/p")

    assert "over zone, which also counts c, where no node has its devices" in job["answer"]


def test_a_scheduled_job_begins_with_the_pod_that_cannot_start(reports):
    stuck = pod("p", 1, "a")
    waiting = {"name": "main", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    stuck["status"] = {"phase": "Pending", "containerStatuses": [waiting]}

    code, text = reports.text("why", [node("a"), stuck], "job/p")

    assert code == 1
    assert "ImagePullBackOff" in text.splitlines()[0]


def test_plan_gives_no_causes_for_nodes_that_the_pod_does_not_select(reports):
    nodes = [node("a", zone="a"), node("b", zone="b"), node("c", spec={"taints": [TAINT]})]
    objects = [*nodes, pod("x", 8, "a"), pod("p", 1, nodeSelector={"zone": "a"})]

    (stuck,) = reports.json("plan", objects)[1]["stuck"]

    assert stuck["causes"] == ["On node a: devices used by default/x-0."]


def test_advice_quotes_a_request_as_it_is_written(reports):
    job = reports.job([node("a", allocatable={"memory": "54Gi"}), asking(memory="60G")], "job/p")

    assert job["advice"][-1]["text"] == "Request memory: 54Gi instead of 60G."


def test_the_cause_is_a_record_with_the_amounts_of_the_nearest_node(reports):
    objects = [node("a"), node("b"), pod("x", 2, "a"), pod("y", 3, "b"), pod("p", 8)]

    job = reports.job(objects, "job/p")

    obstacle = job["cause"]["obstacle"]
    assert (job["cause"]["kind"], job["cause"]["pod"]) == ("NodesInUse", "default/p-0")
    assert [obstacle[key] for key in ("node", "resource", "requested", "free", "nodes")] == (
        ["a", GPU, 8, 6, 2]
    )
    assert "default/x" in job["evidence"][0]


@pytest.mark.parametrize(
    ("selector", "wants"), [({}, "2 pods of 8 GPUs"), ({"zone": "x"}, "2 pods of 8 H100")]
)
def test_the_model_is_named_only_if_the_job_can_get_no_other(reports, selector, wants):
    products = {"x": "NVIDIA-H100-80GB-HBM3", "y": "NVIDIA-A100-SXM4-40GB"}
    nodes = [node(zone, zone=zone, **{f"{GPU}.product": name}) for zone, name in products.items()]

    _, text = reports.text("why", [*nodes, batch_job("train", 2, nodeSelector=selector)])

    assert text.startswith(f"Job default/train ({wants}) ")


def test_advice_keeps_the_intent_before_it_changes_the_job(reports):
    nodes = [node("a"), node("b", spec={"unschedulable": True})]

    job = reports.job([*nodes, gpu_pool(2), pod("x", 2, "a"), pod("p", 8)], "job/p")

    assert [item["kind"] for item in job["advice"]] == ["RestoreNode", "RaiseMaxSize", "AskLess"]


def test_the_toleration_for_a_selected_pool_comes_before_dropping_the_selector(reports):
    nodes = [node("a"), node("b", role="db", spec={"taints": [TAINT]})]

    job = reports.job([*nodes, batch_job("db", 1, nodeSelector={"role": "db"})])

    assert [item["kind"] for item in job["advice"]] == ["AddToleration", "DropNodeSelector"]


def test_a_job_is_never_advised_to_stop_its_own_pods(reports):
    objects = [node("a"), pod("p", 8, "a"), pod("p", 8, index=1)]

    _, report = reports.json("why", objects, "job/p")

    assert "beside its own scheduled pod" in report["jobs"][0]["answer"]
    assert not any(entry["changes"] for entry in report["pods"])


def test_groups_without_a_price_of_their_own_are_advised_by_list_price(reports):
    types = {"a": "p4d.24xlarge", "b": "g6.48xlarge"}
    labels = ("eks.amazonaws.com/nodegroup", "node.kubernetes.io/instance-type")
    nodes = [node(item[0], **dict(zip(labels, item, strict=True))) for item in types.items()]
    objects = [*nodes, pod("x", 8, "a"), pod("y", 8, "b"), pod("p", 8)]

    changes = reports.json("why", objects, "p-0")[1]["pods"][0]["changes"]

    assert [change["subject"] for change in changes[:2]] == ["b", "a"]


def test_a_name_in_a_command_is_quoted_for_the_shell(reports):
    name = "a; echo $HOME"

    job = reports.job([node(name, spec={"unschedulable": True}), batch_job("train", 1)])

    assert shlex.split(job["advice"][0]["command"]) == ["kubectl", "uncordon", name]


def test_a_doubt_follows_the_finding_which_does_not_read_as_a_yes(reports):
    objects = [node("a"), batch_job("train", 1, schedulerName="other")]

    code, text = reports.text("why", objects)

    assert code == 1
    assert text.startswith("Job default/train (1 pod of 8 GPUs) has room now, but may not start: ")
    assert text.index("Incomplete:") > text.index("\n")


def test_without_a_name_the_waiting_jobs_are_listed_most_urgent_first(reports):
    objects = [node("a"), pod("x", 4, "a"), pod("big", 6), pod("fine", 1), pod("huge", 9)]

    code, text = reports.text("why", objects)

    rows = [line.split("  ") for line in text.splitlines() if line.startswith("default/")]
    assert (code, text.splitlines()[0]) == (1, "3 jobs wait for 16 GPUs.")
    assert [(row[0], row[-1].strip()) for row in rows] == [
        ("default/huge", "never starts"),
        ("default/big", "waits for nodes"),
        ("default/fine", "starts now"),
    ]


@pytest.mark.parametrize("output", ["table", "wide", "json", "name"])
def test_a_row_that_waits_is_no_success_although_each_pod_fits(reports, output):
    assert reports.text("why", [node("a"), pod("x", 8), pod("y", 8)], "-o", output)[0] == 1


def test_the_list_searches_for_no_change(reports, monkeypatch):
    monkeypatch.delattr("springtide.engine.explain.explanation._pod_changes")

    _, text = reports.text("why", [node("a"), pod("x", 4, "a"), pod("big", 6), pod("huge", 9)])

    assert "2 jobs wait" in text


@pytest.mark.parametrize("columns", [50, 60, 80])
def test_a_narrow_list_keeps_whole_names_and_causes_and_its_columns(reports, monkeypatch, columns):
    name = "n" * 42
    objects = [node("a"), pod(name, 9), pod("short", 9)]
    _, unlimited = reports.text("why", objects)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", str(columns))

    text = click.unstyle(reports.text("why", objects)[1])

    header, *lines = text.split("\n\n")[1].splitlines()
    assert text.split() == unlimited.split()
    assert [line.index("1 × 9") for line in lines if "×" in line] == [header.index("WANTS")] * 2
    assert max(map(len, lines)) <= columns


@pytest.mark.parametrize(("gpus", "colour"), [(8, "green"), (9, "red")])
def test_a_verdict_has_its_colour_on_a_terminal(reports, monkeypatch, gpus, colour):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setenv("TERM", "xterm")

    _, text = reports.text("why", [node("a"), batch_job("train", 1, gpus)])

    assert text.startswith(click.style("", fg=colour, reset=False))
