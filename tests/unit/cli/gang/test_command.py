"""`springtide gang plan` and `springtide gang simulate`."""

import json
from pathlib import Path
from xml.etree import ElementTree as ET

import click
import msgspec
import pytest

from springtide.apps.gang.report import GangSimulationReport
from springtide.cli.gang.table import render
from springtide.cli.main import run
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.topology_cluster import TopologyCluster, super_pods

EXAMPLES = Path(__file__).parents[4] / "examples"
POOLS = Path(__file__).with_name("pools")
ONE_GANG = Path(__file__).parents[4] / "examples/one-gang/cluster.yaml"
GRACE_S = 30
SAME_DAYS = "--variation=0", "--job-time=0s"


@pytest.fixture
def gang(capsys, tmp_path):
    """Run a subcommand; an argument may be a cluster. Return the exit code, output and errors."""

    def invoke(*arguments):
        path = tmp_path / "cluster.json"
        for argument in arguments:
            if isinstance(argument, GangCluster):
                path.write_text(argument.dump())
        argv = [
            str(path if isinstance(argument, GangCluster) else argument) for argument in arguments
        ]
        return run(["gang", *argv]), *capsys.readouterr()

    return invoke


def tidal_cluster(profile="0,2,0", size=2):
    cluster = TopologyCluster(2, resource="nvidia.com/gpu")
    cluster.add_job("train", size)
    annotations = {"springtide.io/daily-replicas": profile}
    cluster.add_job("serve", 2, annotations=annotations, spec={"priority": 9}, minMember=1)
    return cluster


def vnpu_tidal_cluster():
    """Eight chips of two vNPUs each, for two training jobs and a service."""
    cluster = GangCluster(resource="huawei.com/npu-core")
    for index in range(8):
        node = cluster.add_node(f"n{index}", labels={"servertype": "Ascend310P-8"})
        node["metadata"]["annotations"] = {"baseDeviceInfos": json.dumps({"Ascend310P-0": {}})}
    cluster.add_job("pretrain", 6, 4)
    cluster.add_job("tune", 6, 4)
    profile = {"springtide.io/daily-replicas": "1,1,4,9,14,14,8,2"}
    cluster.add_job("chat", 14, 4, annotations=profile, spec={"priority": 9}, minMember=1)
    return cluster


def test_plan_reads_previous_nodes_from_an_earlier_dump(gang, tmp_path):
    cluster = TopologyCluster(3)
    cluster.restore_ranks("a02 a01")
    cluster.place(2, super_pods(2))
    (tmp_path / "old.json").write_text(cluster.dump())
    cluster.delete_pods("job")
    cluster.add_job("job", 2, annotations=super_pods(2))
    del cluster.nodes["a01"]

    code, out, _ = gang("plan", cluster, "--previous", tmp_path / "old.json", "-o", "json")

    ranks = json.loads(out)["jobs"][0]["ranks"]
    assert [(rank["node"], rank["miss"]) for rank in ranks] == [("a02", None), ("a00", "NodeGone")]
    assert code == 0


def test_plan_shows_victims_and_the_nodes_they_free(gang):
    cluster = TopologyCluster(2)
    cluster.place(2, super_pods(2))
    cluster.add_job("urgent", 2, annotations=super_pods(2), spec={"priority": 9})

    _, out, _ = gang("plan", cluster)

    assert "2 of 2 pending pods can be placed. 2 pods would be evicted." in out
    assert "default/job-1  a01   preempted by default/urgent" in out


def test_plan_reports_an_invalid_job_as_text_and_places_the_others(gang):
    cluster = TopologyCluster(2)
    cluster.add_job("bad\x1b[2J", annotations=super_pods(1, "unknown"))
    cluster.add_job("good", chips=2)

    code, out, _ = gang("plan", cluster)

    assert code == 1
    assert "schedule_policy is 'unknown'" in out
    assert "good-0  a00   0-1" in out
    assert "\x1b" not in out


@pytest.mark.parametrize(("churn", "min_hit_rate"), [(0, 1), (0.2, 0.8)])
@pytest.mark.exhaustive
def test_vnpus_reach_the_hit_rate(gang, churn, min_hit_rate):
    _, out, _ = gang("simulate", vnpu_tidal_cluster(), *SAME_DAYS, "--churn", churn, "-o", "json")

    runs = json.loads(out)["policies"]["vnpu-dynamic"]
    assert runs["preferred"]["rescheduled"] > 20
    assert runs["preferred"]["hitRate"] >= min_hit_rate
    assert not churn or runs["baseline"]["hitRate"] < min_hit_rate


@pytest.mark.exhaustive
def test_four_fifths_of_one_evicted_gang_return_with_default_settings(gang):
    _, out, _ = gang("simulate", ONE_GANG, "--days=7", "--seed=1", "-o", "json")

    runs = json.loads(out)["workloads"]["training"]
    assert runs["preferred"]["rescheduled"] > 20
    assert runs["preferred"]["hitRate"] >= 0.8 > runs["baseline"]["hitRate"]


@pytest.mark.exhaustive
def test_training_returns_under_every_policy_with_a_hold(gang):
    code, out, err = gang("simulate", POOLS, "--days=2", "-o", "json")

    report = json.loads(out)
    assert (code, err, len(report["policies"])) == (0, "", 5)
    training = report["workloads"]["training"]
    assert training["preferred"]["hitRate"] >= 0.8 > training["baseline"]["hitRate"]
    assert all(runs["preferred"]["returned"] for runs in report["policies"].values())


@pytest.mark.exhaustive
@pytest.mark.parametrize(("cached", "pulls"), [(2, 0), (1, 6)])
def test_a_returning_pod_pulls_again_if_the_disk_is_too_small(gang, cached, pulls):
    _, out, _ = gang(
        "simulate", tidal_cluster(), "--days=2", *SAME_DAYS, "--cached-images", cached, "-o", "json"
    )

    totals = json.loads(out)["total"]["preferred"]
    ran_s = totals.pop("lostAcceleratorSeconds") + totals.pop("netAcceleratorSeconds")
    wait_s = 8.5 * 3600 + GRACE_S + 600 * bool(pulls)
    assert ran_s == 16 * 2 * (24 * 3600 - wait_s)
    assert totals == {
        "gangsEvicted": 2,
        "mostEvictions": 2,
        "gangRestarts": 2,
        "warmGangRestarts": 0 if pulls else 2,
        "longestWaitSeconds": wait_s,
        "moves": 0,
        "undoneMoves": 0,
        "timeToRunSeconds": 34 * 3600 + 8 * GRACE_S + 600 * (2 + pulls),
        "imageWaitSeconds": 600 * (2 + pulls),
        "hitRate": 1,
        "rescheduled": 6,
        "returned": 6,
        "occupied": 0,
        "evictions": 4,
        "pulls": pulls,
        "pullSeconds": 600 * pulls,
        "pendingPodHours": 34,
        "starts": 8,
        "warmStarts": 6 - pulls,
        "prePulls": 0,
        "coldStartsWithoutWait": 2 + pulls // 3,
        "nodeFree": 6,
        # Each day, one of the two nodes idles for half an hour of the scale-in.
        "workSeconds": 95 * 3600 - 8 * GRACE_S - 600 * (2 + pulls),
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("disk", "flags", "pulls"),
    [("300G", [], 0), ("200G", [], 6), ("200G", ["--cached-images=2"], 0)],
)
def test_a_node_keeps_as_many_images_as_its_disk_holds(gang, disk, flags, pulls):
    cluster = tidal_cluster()
    for node in cluster.nodes.values():
        node["status"]["capacity"]["ephemeral-storage"] = disk

    _, out, _ = gang("simulate", cluster, "--days=2", *SAME_DAYS, *flags, "-o", "json")

    assert json.loads(out)["total"]["preferred"]["pulls"] == pulls


@pytest.mark.exhaustive
@pytest.mark.parametrize(("cached", "pre_pulls"), [(3, 2), (2, 0)])
def test_the_simulation_pulls_in_advance_only_onto_disks_with_room(gang, cached, pre_pulls):
    flags = "--pre-pull-limit=1", f"--cached-images={cached}"

    assert training_totals(gang, tidal_cluster("2,0,0"), *flags)["prePulls"] == pre_pulls


def training_totals(gang, cluster, *flags):
    _, out, _ = gang("simulate", cluster, "--days=1", *SAME_DAYS, *flags, "-o", "json")
    return json.loads(out)["workloads"]["training"]["preferred"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("listed_bytes", "flags", "pull_s"),
    [
        (0, ["--pull-time=7m", "--pull-bandwidth=1G"], 420),
        (10**10, [], 200),
        (10**10, ["--pull-bandwidth=100M"], 100),
    ],
)
def test_a_pull_takes_the_listed_size_over_the_bandwidth(gang, listed_bytes, flags, pull_s):
    cluster = tidal_cluster("2,0,0")
    if listed_bytes:
        image = {"names": ["docker.io/library/train:1"], "sizeBytes": listed_bytes}
        cluster.nodes["a00"]["status"]["images"] = [image]

    totals = training_totals(gang, cluster, *flags)

    # The second replica leaves half an hour after the first.
    assert totals["timeToRunSeconds"] == 2 * (8.5 * 3600 + GRACE_S + pull_s)
    assert totals["imageWaitSeconds"] == 2 * pull_s


@pytest.mark.exhaustive
def test_a_rank_whose_node_is_busy_does_not_count_as_having_a_free_one(gang):
    cluster = TopologyCluster(2, resource="nvidia.com/gpu")
    cluster.add_job("train")
    # The second service still runs on the job's node when the first one leaves the other.
    for name, profile in (("first", "1,1,0"), ("second", "0,1,1")):
        annotations = {"springtide.io/daily-replicas": profile}
        cluster.add_job(name, annotations=annotations, spec={"priority": 9})

    totals = training_totals(gang, cluster)

    assert (totals["rescheduled"], totals["nodeFree"], totals["returned"]) == (1, 0, 0)


def test_a_gang_runs_only_when_its_last_rank_has_the_image(gang):
    totals = training_totals(gang, tidal_cluster("0,1,0"), "--cached-images=1")

    assert (totals["pulls"], totals["imageWaitSeconds"]) == (1, 2 * 600)


def test_training_works_only_while_it_waits_for_neither_nodes_nor_images(gang):
    totals = training_totals(gang, tidal_cluster(), "--cached-images=1", "--pull-time=7m")

    assert totals["workSeconds"] == 2 * ((24 - 8.5) * 3600 - GRACE_S - 420)


def test_the_table_leads_with_what_training_lost(gang):
    report = json.loads(gang("simulate", tidal_cluster(), "--days=1", *SAME_DAYS, "-o", "json")[1])
    runs = report["workloads"]["training"]
    runs["preferred"].update(lostAcceleratorSeconds=9 * 3600, netAcceleratorSeconds=110 * 3600)
    runs["baseline"].update(lostAcceleratorSeconds=12 * 3600, netAcceleratorSeconds=100 * 3600)
    runs["baseline"].update(gangsEvicted=2, gangRestarts=2)

    text = click.unstyle(render(msgspec.convert(report, GangSimulationReport), 80))

    assert text.splitlines()[:9] == [
        "In 24 hours with 0% churn, training lost 9.0 accelerator hours to evictions, 3.0",
        "fewer than in the baseline.",
        "",
        "TRAINING                 RESULT  BASELINE  CHANGE",
        "Lost accelerator hours   9.0     12.0      -25.0%",
        "Gangs evicted            1       2         -50.0%",
        "Restarts without a pull  1 of 1  1 of 2    -",
        "Longest wait             8.5 h   8.5 h     +0.0%",
        "Net accelerator hours    110.0   100.0     +10.0%",
    ]


@pytest.mark.exhaustive
def test_background_pods_count_towards_the_total(gang):
    arguments = "simulate", tidal_cluster(), "--days=1", "--churn=0.5"
    report = json.loads(gang(*arguments, "-o", "json")[1])
    times = {k: runs["preferred"]["timeToRunSeconds"] for k, runs in report["workloads"].items()}

    assert times["background"] > 0
    assert report["total"]["preferred"]["timeToRunSeconds"] == sum(times.values())


@pytest.mark.exhaustive
def test_days_differ_and_jobs_are_replaced(gang):
    def simulate(*flags):
        _, out, _ = gang("simulate", tidal_cluster(), "--days=3", *SAME_DAYS, *flags, "-o", "json")
        return json.loads(out)

    def starts(report, kind):
        totals = report["workloads"][kind]["preferred"]
        return totals["starts"], totals["rescheduled"]

    same, varied = simulate(), simulate("--variation=1")
    all_starts, restarts = starts(simulate("--job-time=10h"), "training")

    assert (starts(same, "training"), starts(same, "inference")) == ((6, 6), (6, 4))
    assert varied["timeline"] != same["timeline"]
    assert all_starts > restarts


@pytest.mark.exhaustive
@pytest.mark.parametrize(("pull_time", "warm"), [("10m", 2), ("25m", 1), ("5h", 0)])
def test_a_pull_in_advance_helps_only_once_it_is_complete(gang, pull_time, warm):
    # The image's size is unknown until the node that is free half an hour earlier has pulled it.
    flags = "--days=1", "--pre-pull-limit=1", "--pull-time", pull_time, "-o", "json"

    _, out, _ = gang("simulate", tidal_cluster("2,0,0"), *SAME_DAYS, *flags)

    totals = json.loads(out)["workloads"]["training"]["preferred"]
    assert (totals["starts"], totals["warmStarts"], totals["coldStartsWithoutWait"]) == (2, warm, 0)


@pytest.mark.exhaustive
def test_the_seed_decides_the_simulation_and_its_plot(gang, tmp_path):
    plots = []
    for seed in (1, 1, 2):
        gang(
            "simulate",
            tidal_cluster("0,1,0,1,0,1,0,1"),
            "--churn=0.9",
            "--days=1",
            "--seed",
            seed,
            "--svg",
            tmp_path / "plot.svg",
        )
        plots.append((tmp_path / "plot.svg").read_text())

    assert plots[0] == plots[1] != plots[2]
    assert len(ET.fromstring(plots[0]).findall(".//{*}polyline")) == 8


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ((tidal_cluster("1,3"),), 2, "counts from 0 to 2"),
        ((tidal_cluster("many"),), 2, "default/serve: springtide.io/daily-replicas"),
        ((tidal_cluster(), "--churn=nan"), 2, "--churn"),
        ((tidal_cluster(), "--variation=nan"), 2, "--variation"),
        ((tidal_cluster(), "--pull-bandwidth=50"), 2, "--pull-bandwidth: '50' is invalid"),
        ((tidal_cluster(size=500), "--days=90"), 2, "Lower --days"),
        ((EXAMPLES / "super-pod",), 2, "Demand never changes"),
    ],
)
def test_simulate_explains_unusable_input(gang, arguments, code, message):
    result, _, err = gang("simulate", *arguments)

    assert result == code
    assert message in err


def test_simulate_is_incomplete_if_a_job_never_starts(gang):
    code, out, _ = gang("simulate", tidal_cluster(size=3))

    assert code == 1
    assert "Incomplete: default/train: never started" in out
    assert out.startswith("default/train never started: ")


def manifest(path, kind, annotations, **spec):
    container = {"name": "main", "image": "idle:1", "resources": {"limits": {"nvidia.com/gpu": 1}}}
    pod = {"containers": [container], "restartPolicy": "Never" if kind == "Job" else "Always"}
    metadata = {"labels": {"app": "idle"}, "annotations": annotations}
    document = {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": "idle"},
        "spec": {**spec, "template": {"metadata": metadata, "spec": pod}},
    }
    path.write_text(json.dumps(document))
    return path


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_simulate_rejects_a_profile_without_replicas(gang, tmp_path, kind):
    profile, selector = {"springtide.io/daily-replicas": "0,2"}, {"matchLabels": {"app": "idle"}}
    idle = manifest(tmp_path / "idle.json", kind, profile, replicas=0, selector=selector)

    code, _, err = gang("simulate", tidal_cluster(), idle, "--days=1")

    assert code == 2
    assert f"{kind}/default/idle has 0 replicas" in err


@pytest.mark.exhaustive
def test_simulate_says_that_it_resumes_a_suspended_job(gang, tmp_path):
    idle = manifest(tmp_path / "idle.json", "Job", {}, suspend=True)

    _, out, _ = gang("simulate", tidal_cluster(), idle, "--days=1")

    assert "as if resumed: Job/default/idle" in out


@pytest.mark.parametrize("allocatable", [16, 15])
def test_headroom_subtracts_an_unhealthy_chip_once(capsys, tmp_path, allocatable):
    text = (EXAMPLES / "super-pod" / "cluster.yaml").read_text()
    path = tmp_path / "cluster.yaml"
    path.write_text(
        text.replace(
            "allocatable: *a3-size",
            f"allocatable: {{pods: 110, huawei.com/Ascend910: {allocatable}}}",
        )
    )

    run(["headroom", str(path), "-o", "json"])

    report = json.loads(capsys.readouterr().out)
    (devices,) = report["pools"][0]["devices"]
    assert devices["unused"] == report["asks"][0]["more"] == 11 * allocatable + 15
    assert devices["unhealthy"] == (1 if allocatable == 16 else 12)


def test_plan_labels_a_blocking_problem_as_incomplete(gang):
    cluster = GangCluster("a")
    cluster.add_job("train")
    cluster.groups.clear()

    code, output, errors = gang("plan", cluster)

    assert (code, errors) == (1, "")
    assert output.splitlines()[-1].startswith("Incomplete: ")


@pytest.mark.parametrize("scheduler", ["volcano", "springtide-gang"])
def test_plan_places_a_gang_whose_pod_has_an_old_nomination(gang, scheduler):
    cluster = GangCluster("a", "b", resource="nvidia.com/gpu")
    cluster.add_job("train", 2, spec={"schedulerName": scheduler})
    next(iter(cluster.pods.values()))["status"]["nominatedNodeName"] = "b"

    code, out, _ = gang("plan", cluster)

    assert out.startswith("2 of 2 pending pods can be placed.")
    assert code == 0


def leader_worker_set(path, profile, *, replicas, scheduler="springtide-gang"):
    """A service whose replicas take two nodes each."""
    container = {"name": "main", "image": "llm:1", "resources": {"limits": {"nvidia.com/gpu": 8}}}
    template = {
        "metadata": {"annotations": {"springtide.io/daily-replicas": profile}},
        "spec": {"schedulerName": scheduler, "containers": [container]},
    }
    document = {
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": "llm"},
        "spec": {
            "replicas": replicas,
            "leaderWorkerTemplate": {"size": 2, "workerTemplate": template},
        },
    }
    path.write_text(json.dumps(document))
    return path


@pytest.mark.exhaustive
@pytest.mark.parametrize(("profile", "starts"), [("1,2", 2), ("1,3", 4), ("0,3,0", 6)])
def test_simulate_scales_a_leader_worker_set_by_whole_replicas(gang, tmp_path, profile, starts):
    cluster = TopologyCluster(6, resource="nvidia.com/gpu")
    service = leader_worker_set(tmp_path / "llm.json", profile, replicas=3)

    code, out, _ = gang("simulate", cluster, service, "--days=1", "-ojson", *SAME_DAYS)

    totals = json.loads(out)["workloads"]["inference"]["preferred"]
    assert (code, totals["starts"], totals["pendingPodHours"]) == (0, starts, 0)


def test_simulate_rejects_a_leader_worker_set_whose_replicas_are_no_gangs(gang, tmp_path):
    cluster = TopologyCluster(6, resource="nvidia.com/gpu")
    service = leader_worker_set(tmp_path / "llm.json", "1,2", replicas=2, scheduler="other")

    code, _, err = gang("simulate", cluster, service, "--days=1")

    assert code == 2
    assert "only if each replica is a gang" in err


@pytest.mark.parametrize(
    ("spec", "cause"),
    [
        ({"priority": 9, "preemptionPolicy": "Never"}, ", and its preemptionPolicy is Never: "),
        ({"priority": 0}, ": "),
    ],
)
def test_simulate_warns_of_a_service_that_misses_its_peak(gang, spec, cause):
    cluster = TopologyCluster(3, resource="nvidia.com/gpu")
    cluster.add_job("train", 2)
    profile = {"springtide.io/daily-replicas": "1,2,1"}
    cluster.add_job("serve", 2, annotations=profile, spec=spec, minMember=1)

    code, _, err = gang("simulate", cluster, "--days=1", *SAME_DAYS)

    assert code == 0
    assert f"default/serve: the service lacked pods for 8.0 hours{cause}" in err
    assert "Insufficient nvidia.com/gpu" in err


@pytest.mark.exhaustive
def test_simulate_does_not_warn_of_a_service_that_evicts_for_its_peak(gang):
    code, _, err = gang("simulate", tidal_cluster(), "--days=1")

    assert (code, err) == (0, "")


@pytest.mark.exhaustive
def test_simulate_names_the_command_that_has_the_dry_run(gang, tmp_path):
    idle = manifest(tmp_path / "idle.json", "Job", {})

    _, out, _ = gang("simulate", tidal_cluster(), idle, "--days=1")

    assert "'gang plan --server-dry-run' checks that" in " ".join(out.split())
