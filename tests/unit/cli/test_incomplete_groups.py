"""The devices of a group that has long lacked some of its pods are waste, unless room is coming."""

import csv
import json

import pytest

from tests.support.builders.device_holders import on_the_day, waiting, with_containers
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.half_started import (
    job_pods,
    leader_worker_pods,
    member,
    nodes,
    training_job,
)
from tests.support.builders.lives import event
from tests.support.harness.reports import Reports

JOB = "PyTorchJob/default/train"


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.fixture
def waste(reports):
    def not_running(objects, *options):
        items = reports.json("usage", objects, *options)[1]["waste"]
        return {item["owner"]: item for item in items if item["kind"] == "NotRunning"}

    return not_running


def test_report_names_the_job_the_missing_pods_and_a_command_that_works(reports, waste):
    objects = [*nodes(2), *training_job(Master=["n0"], Worker=["n1", "", ""])]

    (item,) = waste(objects).values()

    assert (item["owner"], item["cost"]["devices"]) == (JOB, 16)
    assert item["problem"] == (
        "2 pods are unable to work without 2 other pods that have no node, the first for over an hour."
    )
    assert item["remedy"] == "See `springtide why pytorchjob/default/train`."
    assert reports.job(objects, "pytorchjob/default/train")["job"] == JOB


def test_command_for_a_gang_of_bare_pods_works(reports, waste):
    pods = [member("a", None, "n0", {}), member("b", None, "", {})]
    for pod in pods:
        pod["metadata"]["annotations"] = {"springtide.io/gang": "pair"}
    objects = [*nodes(1), *pods]

    ((owner, item),) = waste(objects).items()

    assert reports.job(objects, item["remedy"].split()[-1].strip("`."))["job"] == owner


def test_table_csv_selection_and_page_agree(reports, waste):
    objects = [*nodes(1), *training_job()]

    assert reports.text("usage", objects)[1].startswith("8 of 8 devices do no work.")
    table = reports.text("usage", objects, "--by", "workload", "-o", "csv")[1]
    assert [float(row["wastedDevices"]) for row in csv.DictReader(table.splitlines())] == [8]
    assert list(waste(objects, "-n", "default")) == [JOB]
    assert reports.page(objects)["usage"]["waste"] == list(waste(objects).values())


@pytest.mark.parametrize(("since", "expected"), [("11:45", [JOB]), ("11:46", [])])
def test_group_is_waste_after_15_minutes(waste, since, expected):
    job, master, worker = training_job()
    worker["metadata"]["creationTimestamp"] = on_the_day(since)

    assert list(waste([*nodes(1), job, master, worker])) == expected


def test_pod_that_was_just_deleted_makes_no_waste(waste):
    job, master, _ = training_job()

    assert not waste([*nodes(1), job, master])


def test_only_the_incomplete_group_of_a_service_is_waste(waste):
    (item,) = waste([*nodes(3), *leader_worker_pods(["n0", "n1"], ["n2", ""])]).values()

    assert (item["owner"], item["nodes"]) == ("LeaderWorkerSet/default/llm", ["n2"])


def test_sweep_and_elastic_job_are_no_waste(waste):
    elastic = training_job(spec={"elasticPolicy": {"minReplicas": 1}}, Worker=["n1", ""])

    assert not waste([*nodes(2), *job_pods("sweep", ["n0", ""]), *elastic])


def test_jobs_that_block_each_other_each_name_the_other(waste):
    second = training_job(name="tune", Master=["n1"], Worker=[""])

    items = waste([*nodes(2), *training_job(), *second])

    assert items[JOB]["wouldStart"] == ["PyTorchJob/default/tune"]
    assert items["PyTorchJob/default/tune"]["wouldStart"] == [JOB]


@pytest.mark.parametrize(
    ("reason", "problem"),
    [("PodInitializing", "unable to work"), ("ImagePullBackOff", "in ImagePullBackOff")],
)
def test_own_failure_comes_first_but_a_slow_start_does_not(waste, reason, problem):
    job, master, worker = training_job()
    master = with_containers(master, main=waiting(reason))

    assert problem in waste([*nodes(1), job, master, worker])[JOB]["problem"]


@pytest.mark.parametrize(
    ("deleted", "nominee", "is_waste"),
    [("11:46", "n1", False), ("11:45", "n1", True), ("", "n1", True), ("11:59", "", True)],
)
def test_nominated_pod_is_awaited_while_its_victim_leaves(waste, deleted, nominee, is_waste):
    job, master, worker = training_job()
    worker["status"]["nominatedNodeName"] = nominee
    victim = member("victim", None, "n1", {})
    if deleted:
        victim["metadata"]["deletionTimestamp"] = on_the_day(deleted)

    assert (JOB in waste([*nodes(2), job, master, worker, victim])) is is_waste


@pytest.mark.parametrize(("time", "is_waste"), [("11:46", False), ("11:45", True)])
def test_requested_node_is_awaited_for_15_minutes(reports, waste, time, is_waste):
    objects = [*nodes(1), *training_job()]
    message = "pod triggered scale-up: [{gpu 1->2 (max: 6)}]"
    request = event(
        objects[-1], "TriggeredScaleUp", message, on_the_day(time), by="cluster-autoscaler"
    )

    assert bool(waste([*objects, request])) is is_waste
    assert bool(reports.page([*objects, request])["usage"]["waste"]) is is_waste


@pytest.mark.parametrize(
    ("pool", "workers", "is_waste"), [("n0", 1, False), ("n0", 2, True), ("small", 1, True)]
)
def test_starting_node_is_awaited_if_it_completes_the_group(waste, pool, workers, is_waste):
    (old,), small = nodes(1), plain_node("small", {GPU: 1})
    new = plain_node(f"{pool}-new")
    new["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    for node, time in ((old, "01:00"), (small, "01:00"), (new, "11:58")):
        node["metadata"]["creationTimestamp"] = on_the_day(time)
    job = training_job(Master=["n0"], Worker=[""] * workers)

    assert bool(waste([old, small, new, *job, node_groups(n0={}, small={})])) is is_waste


def test_why_does_not_advise_stopping_a_job_that_waits_for_one_that_will_end(reports, waste):
    others = member("batch", None, "n1", {}), member("next", None, "", {})
    objects = [*nodes(2), *training_job(), *others]

    assert list(waste(objects)) == [JOB]
    assert "this job then starts" not in json.dumps(reports.json("why", objects, "default/next"))


@pytest.mark.parametrize("options", [(), ("--anonymize",)])
@pytest.mark.parametrize(("minimum", "count"), [(1, 0), (2, 1)])
def test_snapshot_keeps_the_minimum_of_an_elastic_job(reports, waste, options, minimum, count):
    job = training_job(spec={"elasticPolicy": {"minReplicas": minimum}}, Worker=["n0", ""])

    snapshot = json.loads(reports.text("snapshot", [*nodes(1), *job], *options)[1])

    assert len(waste(snapshot["items"])) == count
