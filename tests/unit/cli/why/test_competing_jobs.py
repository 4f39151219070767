"""`why` gives each of several jobs its own nodes, and one answer."""

import json

import pytest

from springtide.apps.why.causes import idle_cluster
from springtide.cli.main import run

HOSTNAME = "kubernetes.io/hostname"
CAPACITY = {"cpu": "8", "memory": "32Gi", "pods": "110"}


def node(name, pool):
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {HOSTNAME: name, "pool": pool}},
        "status": {
            "capacity": CAPACITY,
            "allocatable": CAPACITY,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def group(name, **template):
    return {
        "name": name,
        "maxSize": 40,
        "nodeSelector": {"matchLabels": {"pool": name}},
        "template": {"labels": {"pool": name}, "capacity": CAPACITY, **template},
    }


def groups(*items, **fields):
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": items, **fields}


def pod_spec(cpu, **spec):
    return {"containers": [{"name": "c", "resources": {"requests": {"cpu": str(cpu)}}}], **spec}


def deployment(name, replicas, cpu, **spec):
    template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(cpu, **spec)}
    selector = {"matchLabels": {"app": name}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"replicas": replicas, "selector": selector, "template": template},
    }


def running(name, cpu, on):
    metadata = {"name": name, "uid": name, "creationTimestamp": "2026-03-01T10:00:00Z"}
    spec = pod_spec(cpu, nodeName=on)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


@pytest.fixture
def why(tmp_path, capsys):
    def execute(*objects, names=()):
        path = tmp_path / "input.json"
        path.write_text(json.dumps(objects))
        run(["why", "-f", str(path), "-o", "json", *names])
        report = json.loads(capsys.readouterr().out)
        jobs = {job["job"].rpartition("/")[2]: job for job in report["jobs"]}
        return jobs, {pod: entry for entry in report["pods"] for pod in entry["pods"]}

    return execute


def test_spare_nodes_are_charged_to_the_job_that_needs_them(why):
    # The tainted new node is an empty domain of the spread, which allows one pod per node.
    spread = {
        "maxSkew": 1,
        "topologyKey": HOSTNAME,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    taint = {"key": "gpu", "effect": "NoSchedule"}

    jobs, _ = why(
        node("a", "cpu"),
        node("b", "cpu"),
        groups(group("cpu"), group("gpu", taints=[taint])),
        deployment("web", 6, 1, topologySpreadConstraints=[spread]),
        deployment("train", 1, 1, nodeSelector={"pool": "gpu"}, tolerations=[taint]),
    )

    assert jobs["web"]["verdict"] == "StartsAfterScaleUp"
    assert jobs["web"]["scaleUp"] == [{"group": "cpu", "nodes": 4}]
    assert jobs["train"]["scaleUp"] == [{"group": "gpu", "nodes": 1}]


def test_no_node_is_advised_that_another_job_has_taken_from_a_limit(why):
    jobs, pods = why(
        node("a", "system"),
        groups(
            group("x"),
            group("y"),
            limits=[
                {
                    "name": "all",
                    "nodeSelector": {"matchExpressions": [{"key": "pool", "operator": "Exists"}]},
                    "resources": {"cpu": 16},
                }
            ],
        ),
        deployment("first", 1, 6, nodeSelector={"pool": "x"}),
        deployment("second", 1, 6, nodeSelector={"pool": "y"}),
    )

    entry = pods["default/second-0"]
    assert jobs["second"]["verdict"] == "WaitsForNodes"
    assert not any(change["subject"] == "y" for change in entry["changes"])
    assert "add 1 more node" not in entry["chain"]
    assert any(item["group"] == "y" and "quota" in item["reason"] for item in entry["groups"])
    assert any(change["subject"] == "x" for change in pods["default/first-0"]["changes"])


def test_a_pod_whose_room_an_earlier_one_takes_is_not_said_to_fit(why):
    jobs, pods = why(node("a", "cpu"), groups(), running("old", 6, ""), deployment("new", 1, 6))

    assert jobs["new"]["verdict"] == "WaitsForNodes"
    assert not pods["default/new-0"]["fits"]


def test_waiting_jobs_share_one_idle_cluster(why, monkeypatch):
    built, build = [], idle_cluster.build_cluster_state
    monkeypatch.setattr(
        idle_cluster, "build_cluster_state", lambda *a, **k: built.append(a) or build(*a, **k)
    )
    sizes = {"a": (1, 8), "b": (2, 4), "c": (2, 5), "d": (1, 9)}

    jobs, _ = why(
        node("a", "cpu"),
        running("old", 8, "a"),
        *(deployment(name, *size) for name, size in sizes.items()),
    )

    assert [jobs[name]["verdict"] for name in sizes] == ["WaitsForNodes"] * 2 + ["Never"] * 2
    assert len(built) == 1


def test_the_running_pods_of_another_job_do_not_make_a_job_impossible(why):
    def with_running_pod(name, cpu):
        pod = running(f"{name}-old", cpu, "a")
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name}
        pod["metadata"] |= {"ownerReferences": [{**owner, "controller": True}]}
        metadata = {**pod["metadata"], "name": f"{name}-new", "uid": f"{name}-new"}
        spec = {"parallelism": 2, "template": {"spec": pod_spec(cpu)}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name, "uid": name}}
        return {**job, "spec": spec}, pod, {**pod, "metadata": metadata, "spec": pod_spec(cpu)}

    objects = node("a", "cpu"), *with_running_pod("small", 3), *with_running_pod("large", 5)

    jobs, _ = why(*objects, names=["job/small", "job/large"])
    beside, _ = why(*objects, deployment("new", 1, 8), names=["job/small", "deployment/new"])

    assert beside["new"]["verdict"] == "WaitsForNodes"
    assert (jobs["small"]["verdict"], jobs["large"]["verdict"]) == ("WaitsForNodes", "Never")
