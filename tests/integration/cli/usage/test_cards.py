"""What `usage` says of single cards, whose samples are in a real Prometheus."""

import csv
import io
import json

import numpy as np
import pytest

from springtide.base.timestamps import format_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.support.builders import dra_manifests as dra
from tests.support.builders.card_cases import ALWAYS, one_card, profiled, said, series
from tests.support.builders.card_truth import DAY, ENCODER, HOUR
from tests.support.builders.dcgm import GPU_UTIL
from tests.support.builders.device_holders import (
    cloud_node,
    finished_ray_job,
    holder,
    owned,
    waiting,
)
from tests.support.builders.gpu_clusters import GPU, MIG, hami_node, node_groups, plain_node, stored
from tests.support.builders.half_started import training_job
from tests.support.builders.scale_down import pod_on_card

BLANK = 0x7FFFFFFFFFFFFFF0
USED, FREE = "DCGM_FI_DEV_FB_USED", "DCGM_FI_DEV_FB_FREE"
NIGHTLY = [
    (ALWAYS, 0),
    *(s for n in range(7, -1, -1) for s in ((n * DAY + 660, 100), (n * DAY + 600, 0))),
]


def with_memory(spans, used_gib):
    memory = series(used_gib * 1024, metric=USED), series((24 - used_gib) * 1024, metric=FREE)
    return [*profiled(spans), series(0, metric=ENCODER), *memory]


def hami(metric, value, **labels):
    target = {"namespace": "kube-system", "pod": "hami-device-plugin-x"}
    return {"__name__": metric, **target, **labels}, [(ALWAYS, value)]


CASES = {
    "idle": with_memory(0, 2),
    "no-video": profiled(0),
    "transcoder": [series(0), series(88, metric=ENCODER)],
    "busy": [series(97)],
    "woke-up": [series([(ALWAYS, 0), (2, 100)])],
    "nightly": with_memory(NIGHTLY, 3),
    "nightly-full": with_memory(NIGHTLY, 20),
    "nightly-no-memory": profiled(NIGHTLY),
    "short": profiled([(150, 0)]),
    "unnamed": [series(92, pod="")],
    "unnamed-quiet": [series(0, pod="")],
    "unnamed-of-two": [series(92, pod=""), series(0, pod="", card="a-1")],
    "stray-nightly": [series(50), series(NIGHTLY, pod="", card="a-1")],
    "just-ended": [series([(ALWAYS, 90), (3, None)]), series([(3, 0)], pod="")],
    "paused": [series([(ALWAYS, 92), (8, 0)], pod="")],
    "not-scraped": [series([(ALWAYS, 92), (7, None)], pod="")],
    "blank": [series(92, pod=""), series(BLANK, pod="", metric=ENCODER)],
    "blank-memory": [series(2), series(BLANK, metric=USED), series(np.inf, metric=FREE)],
    "handed-over": [series([(ALWAYS, 90), (5 * DAY + 5, 0)], pod="")],
    "weekend": [series([(ALWAYS, 90), (64 * HOUR, 0)], pod="")],
    "ended": [series([(ALWAYS, 0), (4 * DAY, None)]), series([(4 * DAY, 0)], pod="")],
    "head": [series(0), series(95, pod="q", card="a-1")],
    "mig": [series(0, pod=""), series(90, pod="", card="a-1", GPU_I_ID="1")],
    "twins": [series(85, cluster="prod"), series(0, card="b-0", cluster="staging")],
    "other-host": [series(0, pod="q", host="elsewhere")],
    "exporter-host": [series(92, pod="", host="nvidia-dcgm-exporter-abcde")],
    "own-share": [series(60, pod=""), series(60, pod_uid="p"), series(0, pod="q", pod_uid="q")],
    "hami-only": [
        hami("hami_host_gpu_utilization_ratio", 60, device_uuid="GPU-a-0", node="a"),
        hami("hami_host_gpu_utilization_ratio", 0, device_uuid="GPU-a-1", node="a"),
        hami("hami_host_gpu_memory_used_bytes", 6 << 30, device_uuid="GPU-a-0", node="a"),
        hami(
            "hami_container_device_utilization_ratio",
            60,
            device_uuid="GPU-a-0",
            exported_namespace="default",
            exported_pod="p",
        ),
    ],
    "hami-earlier": [
        hami("HostCoreUtilization", 60, deviceuuid="GPU-a-0", nodeid="a"),
        hami("HostCoreUtilization", 0, deviceuuid="GPU-a-1", nodeid="a"),
        hami("HostGPUMemoryUsage", 6 << 30, deviceuuid="GPU-a-0", nodeid="a"),
        hami(
            "Device_utilization_desc_of_container",
            60,
            deviceuuid="GPU-a-0",
            podnamespace="default",
            podname="p",
        ),
    ],
    "teams": [
        series([(DAY, 50)], team="a"),
        series([(ALWAYS, 100), (DAY, None)], pod="ended", team="b"),
        series([(ALWAYS, 25), (DAY, None)], pod="gone", card="old", host="removed", team="b"),
    ],
}


NIGHTLY_USE = (
    "Its use was 4.2% in the last 7 days, as much as 60 minutes a day at its peak of 100%. "
    "It last worked 10 hours ago."
)


@pytest.mark.parametrize(
    ("case", "kind", "text"),
    [
        ("idle", "Unused", "No work in the last 7 days. Stop it, or let it request no device."),
        (
            "no-video",
            "Unused",
            (
                "No compute work in the last 7 days. Stop it, or let it request no device, unless it works on "
                "video, which was not measured."
            ),
        ),
        ("transcoder", "", ""),
        ("woke-up", "", ""),
        (
            "nightly",
            "LowUse",
            f"{NIGHTLY_USE} It has used at most 3.0 of 24 GiB, so it could share a device.",
        ),
        (
            "nightly-full",
            "LowUse",
            f"{NIGHTLY_USE} It has used 20.0 of 24 GiB, too much to share a device. Free it between its runs.",
        ),
        (
            "blank-memory",
            "LowUse",
            "Its use was 2% in the last 7 days, and 2% at its peak. It works now.",
        ),
        ("nightly-no-memory", "LowUse", f"{NIGHTLY_USE} Free it between its runs."),
        (
            "short",
            "TooEarly",
            "No compute work in the last 2.5 hours, but there are no other samples of its 9 days.",
        ),
    ],
)
def test_advice_is_no_surer_than_the_samples(usage, case, kind, text):
    report = usage(case, *one_card())

    assert said(report) == ([(kind, text)] if kind else [])
    assert report["bill"]["wasted"]["devices"] == (kind == "Unused")


@pytest.mark.parametrize(
    ("age", "expected"),
    [
        (3, []),
        (
            5 * HOUR,
            [("TooEarly", "No work in the last 5 hours. It is new, and may still be preparing.")],
        ),
        (
            30 * HOUR,
            [
                (
                    "Unused",
                    "No work in the last 30 hours. Ask its owner; a pause of less than 3 days may be normal.",
                )
            ],
        ),
    ],
)
def test_pod_does_not_inherit_the_idle_hours_of_its_name(usage, age, expected):
    assert said(usage("idle", *one_card(), age=age)) == expected


def test_workload_has_its_peak_last_work_and_memory(usage, now_s):
    (row,) = usage("nightly", *one_card())["measured"]["workloads"]

    assert (row["peak"], row["memoryUsedMib"], row["memoryMib"]) == (1, 3 * 1024, 24 * 1024)
    assert row["lastWork"] == format_timestamp(now_s - 7 - 60 * 590)
    assert "4% 3.0 of 24 GiB" in " ".join(usage("nightly", *one_card(), flags=()).split())


@pytest.mark.parametrize(("case", "kind"), [("busy", "Disputed"), ("idle", "NotRunning")])
def test_work_vetoes_the_status_of_a_pod(usage, case, kind):
    ((found, text),) = said(usage(case, *one_card(main=waiting("CrashLoopBackOff"))))

    assert found == kind
    assert "CrashLoopBackOff" in text


@pytest.mark.parametrize(("case", "wasted"), [("busy", 0), ("nightly", 0), ("idle", 2)])
def test_work_on_one_card_vetoes_the_waste_of_a_whole_group(usage, now_s, case, wasted):
    job, *pods = training_job(fields={"gpus": 1}, Master=["a"], Worker=["b", ""])
    for pod in pods:
        since = format_timestamp(now_s - 60 * 9 * DAY)
        pod["metadata"]["creationTimestamp"] = since
        pod["status"]["conditions"][0]["lastTransitionTime"] = since
    nodes = [cloud_node(name, "g5.xlarge", 1) for name in "ab"]
    for node in nodes:
        node["status"]["conditions"][0]["lastHeartbeatTime"] = format_timestamp(now_s)

    report = usage(case, *nodes, job, *pods)

    assert report["bill"]["wasted"]["devices"] == wasted
    assert "Disputed" not in [kind for kind, _ in said(report)]


@pytest.mark.parametrize(("case", "kind"), [("busy", "Disputed"), ("idle", "Unavailable")])
def test_work_vetoes_the_status_of_a_node(usage, case, kind):
    node, pod = one_card()
    node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]

    ((found, text),) = said(usage(case, node, pod))

    assert found == kind
    assert "It is not ready" in text


@pytest.mark.parametrize(
    ("case", "kind"),
    [
        *((case, "Unrequested") for case in ("unnamed", "paused", "not-scraped", "blank")),
        ("unnamed-quiet", "Idle"),
        ("just-ended", "Idle"),
    ],
)
def test_free_card_is_idle_unless_it_works(usage, case, kind):
    assert [found for found, _ in said(usage(case, cloud_node("a", "g5.xlarge", 1)))] == [kind]


def test_free_card_that_works_each_night_is_not_idle(usage):
    report = usage("stray-nightly", plain_node("a", {GPU: 2}), holder("p", "a", 1))

    ((kind, text),) = said(report)
    assert kind == "Unrequested"
    assert "shows work 10 hours ago" in text


@pytest.mark.parametrize(("case", "state"), [("paused", "Unknown"), ("handed-over", "Idle")])
def test_free_card_under_hami_may_only_pause(usage, case, state):
    assert [row["state"] for row in usage(case, hami_node("a", 1))["bill"]["states"]] == [state]


def test_pod_under_hami_does_not_inherit_the_work_of_its_first_step(usage):
    report = usage("handed-over", hami_node("a", 1), pod_on_card("p", "a", 8192), age=5 * DAY + 5)

    assert [kind for kind, _ in said(report)] == ["Unused"]


@pytest.mark.parametrize(
    ("case", "days", "kind"),
    [("weekend", 3, "Disputed"), ("weekend", 2, "NotRunning"), ("handed-over", 5, "NotRunning")],
)
def test_recent_work_since_the_end_of_a_job_vetoes_its_waste(usage, now_s, case, days, kind):
    ended = format_timestamp(now_s - 60 * (days * DAY + 600))
    job = finished_ray_job("a", 1, endTime=ended)

    report = usage(case, cloud_node("a", "g5.xlarge", 1), *job)

    assert [found for found, _ in said(report)] == [kind]


def test_pod_of_an_old_dump_is_not_blamed_once_it_has_ended(usage, now_s):
    node, pod = one_card()
    node["status"]["conditions"][0]["lastHeartbeatTime"] = format_timestamp(now_s - 300 * DAY)

    report = usage("ended", node, pod)

    assert (said(report), report["measured"]["total"]["allocatedHours"]) == ([], 72)
    assert "The input is 5 days older than the samples" in str(report["input"]["notes"])


def test_selected_pod_is_not_told_to_stop_its_working_workload(usage):
    owner = {"apiVersion": "v1", "kind": "RayCluster", "metadata": {"name": "rc", "uid": "rc"}}
    head, worker = (owned(holder(name, "a", 1), owner) for name in "pq")
    head["metadata"]["labels"] = {"role": "head"}

    report = usage(
        "head", plain_node("a", {GPU: 2}), head, worker, flags=("-l", "role=head", "-o", "json")
    )

    assert report["waste"][0]["remedy"].startswith("Ask its owner whether fewer devices will do")


def test_instances_are_not_taken_for_whole_cards(usage):
    report = usage("mig", plain_node("a", {GPU: 1, MIG: 1}))

    assert [(item["kind"], item["models"]) for item in report["notWaste"]] == [
        ("Unrequested", [MIG])
    ]


def test_held_device_of_another_vendor_is_no_problem(usage):
    other = plain_node("b", {"amd.com/gpu": 1}), stored("r", {"amd.com/gpu": 1}, nodeName="b")

    report = usage("unnamed-quiet", cloud_node("a", "g5.xlarge", 1), *other)

    assert "1 allocated device could not be judged" in report["measured"]["summary"]


def test_pod_that_is_not_named_has_its_part_of_a_shared_card(usage):
    node = plain_node("a", {GPU: 2}, {f"{GPU}.replicas": "2"})

    measured = usage("busy", node, holder("p", "a", 1), holder("q", "a", 1))["measured"]

    hours = [(row["allocatedHours"], row["usedHours"]) for row in measured["workloads"]]
    assert hours == [(84, 81.48)] * 2


def test_own_query_may_have_several_series_for_a_device(url, now_s, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: now_s)
    (tmp_path / "in.json").write_text(json.dumps({"kind": "List", "items": one_card()}))
    query = f'max by(UUID, exported_namespace, exported_pod) ({GPU_UTIL}{{case="twins"}}) / 100'

    assert run(["usage", str(tmp_path), "--prometheus", url, "--prometheus-query", query]) == 0
    assert capsys.readouterr().out.startswith("Running pods have the only device.\n")


def test_host_may_be_the_pod_of_the_exporter(usage):
    exporter = stored("nvidia-dcgm-exporter-abcde", {}, nodeName="a")

    report = usage("exporter-host", cloud_node("a", "g5.xlarge", 1), exporter)

    assert [kind for kind, _ in said(report)] == ["Unrequested"]


@pytest.mark.parametrize(("case", "removable"), [("unnamed-of-two", 0), ("unnamed-quiet", 1)])
def test_node_that_works_without_a_request_is_no_saving(usage, case, removable):
    node = plain_node("a", {GPU: 2}, {f"{GPU}.product": "L4"})

    report = usage(case, node, node_groups(a={"price": 1}))

    (pool,) = report["pools"]
    assert (pool["removableNodes"], pool["monthlySaving"]) == (removable, 730 * removable)
    assert ("find out what works on a" in pool["advice"]) == (not removable)


def test_more_devices_than_cards_are_not_called_idle(usage):
    report = usage("busy", plain_node("a", {GPU: 10}), holder("p", "a", 1))

    assert report["waste"] == []
    assert "a offers 10 devices, but Prometheus has 1 card." in report["input"]["notes"][-1]


def test_pod_on_more_cards_than_it_holds_is_a_contradiction(usage):
    report = usage("twins", *one_card(), code=1)

    assert (said(report), report["measured"]["total"]["allocatedHours"]) == ([], 0)
    assert "default/p on 2 cards, but the pod has 1" in report["problems"][0]["message"]
    assert "--prometheus-matcher" in report["problems"][0]["message"]


def test_matcher_selects_one_cluster(usage):
    total = usage("twins,cluster=prod", *one_card())["measured"]["total"]

    assert (total["allocatedHours"], total["usedHours"]) == (168, 142.8)


@pytest.mark.parametrize(
    ("case", "message"),
    [
        ("other-host", "on no node of the input (elsewhere)"),
        ("absent", "Check --prometheus-matcher"),
    ],
)
def test_store_without_this_cluster_is_incomplete(usage, case, message):
    report = usage(case, *one_card(), code=1)

    assert said(report) == []
    assert message in report["problems"][0]["message"]


def test_pod_on_a_shared_card_has_its_own_share(usage):
    node = plain_node("a", {GPU: 2}, {f"{GPU}.replicas": "2"})

    report = usage("own-share", node, holder("p", "a", 1), holder("q", "a", 1))

    used = {row["name"]: row["usedHours"] for row in report["measured"]["workloads"]}
    assert used == {"Pod/default/p": 100.8, "Pod/default/q": 0}
    assert report["waste"] == []
    assert [item["owner"] for item in report["notWaste"]] == ["Pod/default/q"]


@pytest.mark.parametrize("case", ["hami-only", "hami-earlier"])
def test_hami_monitor_is_enough(usage, case):
    pods = pod_on_card("p", "a", 8192), pod_on_card("q", "a", 8192, card=1)

    report = usage(case, hami_node("a", 2), *pods)

    assert [(item["kind"], item["cost"]["devices"]) for item in report["waste"]] == [("Unused", 1)]
    (row,) = report["measured"]["namespaces"]
    assert (row["name"], row["allocatedHours"], row["usedHours"]) == ("default", 336, 100.8)
    assert row["memoryUsedMib"] == 6 * 1024


def claimed_cards(count, uuids="other"):
    pods = [dra.claiming_pod(name, "gpu", nodeName="a") for name in "pq"[:count]]
    claims = [dra.allocated_claim(pod, [f"gpu-{n}"]) for n, pod in enumerate(pods)]
    cards = dra.resource_slice("a", [dra.gpu(uuids, n) for n in range(count)])
    return plain_node("a"), cards, *pods, *claims


@pytest.mark.parametrize("case", ["no-video", "unnamed-quiet"])
def test_claimed_card_is_judged_with_or_without_the_name_of_its_pod(usage, case):
    (item,) = usage(case, *claimed_cards(1))["waste"]

    assert (item["kind"], item["owner"]) == ("Unused", "Pod/default/p")


def test_no_pod_is_blamed_if_the_series_do_not_tell_them_apart(usage):
    report = usage("unnamed-of-two", *claimed_cards(2), code=1)

    assert [(item["owner"], item["cost"]["devices"]) for item in report["waste"]] == [("Node/a", 1)]
    assert "KUBERNETES_ENABLE_DRA=true" in str(report["problems"])


def test_claimed_cards_are_told_apart_by_their_uuid(usage):
    (item,) = usage("unnamed-of-two", *claimed_cards(2, uuids="a"))["waste"]

    assert (item["kind"], item["owner"]) == ("Unused", "Pod/default/q")


def team_cluster(key):
    pod = holder("p", "a", 1)
    pod["metadata"]["labels"] = {key: "a"}
    return plain_node("a", {GPU: 1}), pod, node_groups(a={"price": 2})


@pytest.mark.parametrize(
    ("key", "ended"),
    [("team", "b"), ("example.org/owner", "(ended pods)"), ("job", "(ended pods)")],
)
def test_csv_has_the_hours_and_cost_of_each_label_value(usage, key, ended):
    text = usage("teams", *team_cluster(key), flags=("--by", f"label:{key}", "-o", "csv"), age=DAY)

    fields = "name", "devices", "allocatedHours", "usedHours", "allocatedCost", "usedCost"
    assert [[row[name] for name in fields] for row in csv.DictReader(io.StringIO(text))] == [
        ["a", "1.0", "24.0", "12.0", "48.0", "24.0"],
        [ended, "0.0", "288.0", "180.0", "576.0", "360.0"],
    ]


@pytest.mark.parametrize(("flags", "hours"), [(("-l", "team=a"), 24), (("-n", "default"), 312)])
def test_hours_are_those_of_the_selected_pods(usage, flags, hours):
    report = usage("teams", *team_cluster("team"), flags=(*flags, "-o", "json"), age=DAY)

    assert [row["allocatedHours"] for row in report["measured"]["namespaces"]] == [hours]


@pytest.mark.parametrize(("case", "jobs"), [("idle", ["Pod/default/next"]), ("nightly", [])])
def test_waiting_job_would_start_on_an_unused_card(usage, case, jobs):
    report = usage(case, *one_card(), stored("next", {GPU: 1}))

    assert [job for item in report["waste"] for job in item["wouldStart"]] == jobs
    assert ("1 waiting job could use wasted devices" in report["summary"]) == bool(jobs)
