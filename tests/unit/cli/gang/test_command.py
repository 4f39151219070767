"""`springtide gang plan` and `springtide gang simulate`."""

import json
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from springtide.cli.main import run
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.topology_cluster import TopologyCluster, super_pods

EXAMPLES = Path(__file__).parents[4] / "examples"
POOLS = Path(__file__).with_name("pools")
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
def test_training_returns_under_every_policy_with_the_recommended_settings(gang):
    code, out, err = gang("simulate", POOLS, "--days=2", "-o", "json")

    report = json.loads(out)
    assert (code, err, len(report["policies"])) == (0, "", 5)
    training = report["workloads"]["training"]
    assert training["preferred"]["hitRate"] >= 0.8 > training["baseline"]["hitRate"]
    assert all(runs["preferred"]["returned"] for runs in report["policies"].values())


@pytest.mark.parametrize(("cached", "pulls"), [(2, 0), (1, 6)])
def test_a_returning_pod_pulls_again_if_the_disk_is_too_small(gang, cached, pulls):
    _, out, _ = gang(
        "simulate", tidal_cluster(), "--days=2", *SAME_DAYS, "--cached-images", cached, "-o", "json"
    )

    assert json.loads(out)["total"]["preferred"] == {
        "hitRate": 1,
        "rescheduled": 6,
        "returned": 6,
        "occupied": 0,
        "evictions": 4,
        "pulls": pulls,
        "pullSeconds": 600 * pulls,
        "pendingPodHours": 32,
        "starts": 8,
        "warmStarts": 6 - pulls,
        "prePulls": 0,
        "coldStartsWithoutWait": 2 + pulls // 3,
    }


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


@pytest.mark.parametrize(("pull_time", "warm"), [("10m", 2), ("5h", 1), ("9h", 0)])
def test_a_pull_in_advance_helps_only_once_it_is_complete(gang, pull_time, warm):
    flags = "--days=1", "--pre-pull-limit=1", "--pull-time", pull_time, "-o", "json"

    _, out, _ = gang("simulate", tidal_cluster("2,0,0"), *SAME_DAYS, *flags)

    totals = json.loads(out)["workloads"]["training"]["preferred"]
    assert (totals["starts"], totals["warmStarts"], totals["coldStartsWithoutWait"]) == (2, warm, 0)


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
