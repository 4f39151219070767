"""The reports say of a peak on GPUs from DRA what they say with a device plugin."""

import json
from types import SimpleNamespace

import pytest

from bench.dra_forms import Form
from springtide.apps.doctor.scheduler_checks import check_schedulers, check_volcano_claims
from springtide.apps.ui.gangs import GangTracker
from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.state.cluster_state import build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.gang_records import encode_published
from springtide.wire.source import InputSource
from tests.support.builders.queued_jobs import queue
from tests.support.builders.statuses import at
from tests.support.harness import gang_simulation
from tests.support.harness.dra_gangs import DRA_FORMS, DraGangCluster, twin_of
from tests.support.harness.gang_cluster import config_map
from tests.support.harness.reports import Reports
from tests.unit.cli.why.test_gang_scheduler import (
    BUSY,
    GANG,
    NODES,
    PEAKS,
    TRAIN,
    evicting,
    new_job,
    peak,
    pod,
)

each_form = pytest.mark.parametrize("form", DRA_FORMS)


def decoded(objects):
    text = json.dumps({"kind": "List", "items": objects})
    return decode([InputSource("dump", text.encode())], with_preferences=True)


def objects_of(cluster):
    return json.loads(cluster.dump())["items"]


@each_form
def test_why_names_the_victims_and_their_devices(tmp_path, capsys, form):
    job = Reports(tmp_path, capsys).job(twin_of([*BUSY, new_job()], form))

    assert (job["verdict"], job["preemptedBy"]) == ("StartsAfterPreemption", GANG)
    assert job["victims"] == [TRAIN]


@each_form
@pytest.mark.parametrize("name", ["evicting", *PEAKS])
def test_the_verdicts_during_a_peak_are_those_of_a_device_plugin(tmp_path, capsys, form, name):
    objects = [*(PEAKS.get(name) or evicting("a")), new_job(priority=0)]
    objects = [obj for obj in objects if obj["kind"] != "NodeGroups"]

    def verdicts(supply):
        reports, twin = Reports(tmp_path, capsys), twin_of(objects, supply)
        jobs = reports.json("why", twin)[1]["jobs"]
        return [(job["verdict"], job["victims"]) for job in jobs], reports.text("plan", twin)[0]

    assert verdicts(form) == verdicts(Form.PLUGIN)


@pytest.mark.parametrize("form", Form)
@pytest.mark.parametrize(("is_held", "free"), [(True, []), (False, ["b"])])
def test_the_devices_of_a_held_node_are_not_free_for_other_pods(form, is_held, free):
    objects = peak("ab", "ab" if is_held else [], "WaitingForPreviousNode")
    objects = [obj for obj in objects if obj["kind"] != "NodeGroups"]
    state = build_cluster_state(decoded(twin_of([*objects, pod("other-0", 8, 0)], form)))

    (other,) = state.snapshot.pending
    rows = state.tables.candidates(state.classifier.classify(other))

    assert [state.tables.ledger.names[row] for row in rows] == free


def volcano_status(*, is_behind_volcano=False, age_s=0):
    now_s = parse_timestamp(at(0)) - age_s
    records = encode_published((), "volcano", now_s, is_behind_volcano=is_behind_volcano)
    return config_map("kube-system", "volcano-status", {"evicted": records})


@each_form
@pytest.mark.parametrize(
    ("scheduler", "statuses", "evictions"),
    [
        (GANG, [], 2),
        ("volcano", [], 0),
        ("volcano", [volcano_status()], 2),
        ("volcano", [volcano_status(is_behind_volcano=True)], 0),
        ("volcano", [volcano_status(age_s=3600)], 0),
    ],
)
def test_gang_plan_evicts_for_dra_devices_unless_volcano_is_the_scheduler(
    tmp_path, capsys, form, *, scheduler, statuses, evictions
):
    items, path = twin_of([*BUSY, new_job(), *statuses], form), tmp_path / "dump.json"
    path.write_text(json.dumps({"kind": "List", "items": items}).replace(GANG, scheduler))

    run(["gang", "plan", "-f", str(path), "-o", "json"])

    report = json.loads(capsys.readouterr().out)
    assert len(report["evictions"]) == evictions
    assert [rank["rank"] for rank in report["jobs"][0]["ranks"]] == [0] * bool(evictions)


@pytest.mark.parametrize("form", Form)
def test_why_promises_no_start_to_a_backed_pod_of_volcano(tmp_path, capsys, form):
    objects = twin_of([*NODES, queue("default", 16), new_job(scheduler="volcano")], form)

    code, text = Reports(tmp_path, capsys).text("why", objects)

    assert bool(code) == ("Volcano starts no such pod" in text) == (form is Form.BACKED)


def test_why_promises_a_start_to_a_backed_pod_if_gang_run_has_the_name_volcano(tmp_path, capsys):
    objects = [*NODES, queue("default", 16), new_job(scheduler="volcano"), volcano_status()]

    code, text = Reports(tmp_path, capsys).text("why", twin_of(objects, Form.BACKED))

    assert code == 0, text


@each_form
def test_the_page_shows_where_the_ranks_return(form):
    cluster = DraGangCluster(form, "abc")
    tracker = GangTracker(DecodedInput(), PlacementPolicies())
    cluster.add_job("train", 2, spec={"schedulerName": GANG})
    for rank, node in enumerate("cb"):
        cluster.pods[f"train-{rank}"]["spec"]["nodeName"] = node
    for _ in range(2):
        state = decoded(objects_of(cluster))
        tracker.observe(state, build_cluster_state(state))
        cluster.delete_pods("train")
        cluster.add_job("train", 2, spec={"schedulerName": GANG})

    report = tracker.report(state, 0)

    assert [rank.previous_node for rank in report.waiting["default/train"].ranks] == ["c", "b"]
    assert [rank.node for rank in report.plan.jobs[0].ranks] == ["c", "b"]


@each_form
def test_a_simulated_day_is_that_of_a_device_plugin(form):
    objects = [
        *gang_simulation.cluster(4),
        gang_simulation.service(1, 3, 1),
        gang_simulation.indexed_job("train", 2),
    ]
    expected = gang_simulation.simulated(*objects, churn=0.2)

    assert gang_simulation.simulated(*twin_of(objects, form), churn=0.2) == expected
    assert expected["training"].returned > 0


@each_form
@pytest.mark.parametrize("is_tainted", [False, True])
def test_doctor_finds_the_devices_that_two_schedulers_allocate(form, is_tainted):
    cluster = DraGangCluster(form, "a")
    taint = {"key": "springtide.io/scheduler", "effect": "NoSchedule"}
    cluster.nodes["a"]["spec"]["taints"] = [taint] * is_tainted
    cluster.add_pod("train", spec={"schedulerName": GANG, "tolerations": [taint], "nodeName": "a"})
    cluster.add_pod("chat", spec={"schedulerName": "default-scheduler"})

    findings = check_schedulers(decoded(objects_of(cluster)))

    assert [item.object for item in findings] == ([] if is_tainted else ["Node/a"])


@pytest.mark.parametrize(
    ("form", "arguments", "notes", "findings"),
    [
        (Form.PLUGIN, "gang volcano", 0, 0),
        (Form.CLAIMS, "gang volcano", 1, 0),
        (Form.BACKED, "gang volcano", 0, 1),
        (Form.CLAIMS, "gang run --scheduler-name=volcano", 0, 0),
        (Form.BACKED, "gang run --scheduler-name volcano --enqueue", 0, 0),
    ],
)
def test_doctor_states_the_limits_behind_volcano(form, arguments, notes, findings):
    cluster, noted = DraGangCluster(form, "a"), []
    cluster.add_replica("chat", 0)
    deployments = [SimpleNamespace(arguments=arguments)]

    found = list(check_volcano_claims(decoded(objects_of(cluster)), deployments, noted))

    assert (len(noted), len(found)) == (notes, findings)


@pytest.mark.parametrize(("requests", "is_named"), [({}, True), ({"cpu": "1"}, False)])
def test_doctor_names_pods_with_claims_that_volcano_starts_one_by_one(requests, is_named):
    cluster, noted = DraGangCluster(Form.CLAIMS, "a"), []
    cluster.add_replica("chat", 0)
    objects = objects_of(cluster)
    (replica,) = (item for item in objects if item["kind"] == "Pod")
    replica["spec"]["containers"][0]["resources"] |= {"requests": requests, "limits": requests}

    assert not list(check_volcano_claims(decoded(objects), [], noted))
    assert any("one by one" in note for note in noted) == is_named
