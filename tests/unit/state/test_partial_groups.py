"""Which pods work only together, kind by kind, each beside a twin that raises no alarm."""

import pytest

from springtide.base.timestamps import parse_timestamp
from springtide.state.partial_groups import partial_groups
from tests.support.builders.decoded import read
from tests.support.builders.device_holders import custom, on_the_day, owned
from tests.support.builders.half_started import (
    JOBSET,
    child,
    job_pods,
    job_set_pods,
    leader_worker_pods,
    member,
    nodes,
    template,
    training_job,
)

HALF = ["n0", "n1", "", ""]


def found(objects):
    """Return each group's name, and how many of its pods are bound, wait and are needed."""
    groups = partial_groups(read(*nodes(4), *objects))
    return [(item.name, len(item.bound), len(item.waiting), item.needed) for item in groups]


def since(objects):
    (group,) = partial_groups(read(*nodes(4), *objects))
    return group.since_s


def at(time):
    return parse_timestamp(on_the_day(time))


def test_group_names_its_job_and_its_pods():
    (group,) = partial_groups(read(*nodes(1), *training_job()))

    assert (group.job, group.name, group.needed) == ("PyTorchJob/default/train", "", 1)
    assert [pod.name for pod in group.bound] == ["train-master-0"]
    assert [pod.name for pod in group.waiting] == ["train-worker-0"]


@pytest.mark.parametrize("kind", ["PyTorchJob", "TFJob", "JAXJob", "XGBoostJob", "PaddleJob"])
@pytest.mark.parametrize(
    ("places", "expected"), [(HALF, [("", 2, 2, 2)]), (["n0", "n1"], []), (["", ""], [])]
)
def test_training_job_is_partial_while_only_some_pods_have_a_node(kind, places, expected):
    assert found(training_job(kind, Worker=places)) == expected


@pytest.mark.parametrize(
    ("kind", "spec", "needed"),
    [
        ("PyTorchJob", {"elasticPolicy": {"minReplicas": 2, "maxReplicas": 4}}, 0),
        ("PyTorchJob", {"elasticPolicy": {"minReplicas": 3, "maxReplicas": 4}}, 1),
        ("PyTorchJob", {"elasticPolicy": {"maxReplicas": 3}}, 1),
        ("PyTorchJob", {"elasticPolicy": {"rdzvBackend": "c10d"}}, 2),
        ("PaddleJob", {"elasticPolicy": {"minReplicas": 2}}, 0),
        ("PaddleJob", {"elasticPolicy": {"minReplicas": 3}}, 1),
        ("TFJob", {"enableDynamicWorker": True}, 0),
        ("PyTorchJob", {"elasticPolicy": {"minReplicas": "many"}}, 0),
    ],
)
def test_elastic_job_needs_only_its_minimum(kind, spec, needed):
    expected = [("", 2, 2, needed)] if needed else []

    assert found(training_job(kind, spec=spec, Worker=HALF)) == expected


@pytest.mark.parametrize(
    ("roles", "expected"),
    [
        ({"PS": ["n2"], "Worker": HALF}, []),
        ({"PS": [""], "Worker": HALF}, [("", 2, 1, 1)]),
        ({"Chief": ["n0"], "Worker": ["n1"], "Evaluator": [""]}, []),
    ],
)
def test_tensorflow_workers_need_their_servers_and_no_evaluator(roles, expected):
    assert found(training_job("TFJob", **roles)) == expected


@pytest.mark.parametrize(
    ("kind", "roles", "env", "needed"),
    [
        ("PyTorchJob", {"Master": ["n0"], "Worker": [""]}, {}, 1),
        ("PyTorchJob", {"Master": ["n0"], "Worker": [""]}, {"PET_NNODES": "1:2"}, 0),
        ("PyTorchJob", {"Master": ["n0"], "Worker": [""]}, {"PET_RDZV_ENDPOINT": ""}, 0),
        ("PyTorchJob", {"Worker": ["n0", ""]}, {"PET_NNODES": "2"}, 1),
        ("PyTorchJob", {"Worker": ["n0", ""]}, {}, 0),
        ("TFJob", {"Worker": ["n0", ""]}, {}, 0),
        ("PaddleJob", {"Worker": ["n0", ""]}, {}, 0),
        ("JAXJob", {"Worker": ["n0", ""]}, {}, 1),
    ],
)
def test_pods_without_their_job_count_only_with_proof(kind, roles, env, needed):
    _, *pods = training_job(kind, fields={"env": env}, **roles)

    assert found(pods) == ([("", 1, 1, 1)] if needed else [])


def mpi_job(command, *, is_ready=True):
    job, launcher, *workers = training_job(
        "MPIJob", fields={"command": command}, Launcher=["n3"], Worker=HALF
    )
    launcher["status"]["conditions"][1]["status"] = str(is_ready)
    return [job, owned(launcher, child("Job", "train-launcher")), *workers]


@pytest.mark.parametrize(
    ("objects", "is_partial"),
    [
        (mpi_job(["mpirun", "-np", "32", "train"]), True),
        (mpi_job(["horovodrun", "--host-discovery-script", "/etc/mpi/discover_hosts.sh"]), False),
        (mpi_job([]), False),
        (mpi_job([], is_ready=False), True),
        (mpi_job([], is_ready=False)[1:], True),
    ],
)
def test_mpi_job_needs_every_worker_unless_it_may_be_elastic(objects, is_partial):
    assert found(objects) == ([("", 3, 2, 2)] if is_partial else [])


def test_mpi_workers_wait_for_a_launcher_that_has_only_the_older_role_label():
    job, _, *workers = training_job("MPIJob", Launcher=[""], Worker=["n0", "n1"])
    labels = {
        "training.kubeflow.org/job-name": "train",
        "training.kubeflow.org/job-role": "launcher",
    }

    assert found([job, *job_pods("train-launcher", [""], labels), *workers]) == [("", 2, 1, 1)]


def test_launcher_that_is_created_later_is_not_awaited():
    spec = {"launcherCreationPolicy": "WaitForWorkersReady"}
    job, _, *workers = training_job("MPIJob", spec=spec, Launcher=[""], Worker=["n0", "n1"])

    assert found([job, *workers]) == []


def test_each_group_of_a_leader_worker_set_is_judged_alone():
    pods = leader_worker_pods(["n0", "n1"], ["n2", ""], ["", ""])

    assert found(pods) == [("1", 1, 1, 1)]
    assert partial_groups(read(*pods))[0].job == "LeaderWorkerSet/default/llm"


@pytest.mark.parametrize(
    ("fields", "needed"),
    [
        ({}, 0),
        ({"command": ["torchrun", "--nnodes=4", "train.py"]}, 2),
        ({"args": ["torchrun --nnodes 3:4 train.py"]}, 1),
        ({"args": ["--nnodes", "2:4"]}, 0),
        ({"args": ["torchrun --nnodes=1 sweep.py"]}, 0),
        ({"args": ["torchrun --standalone sweep.py"], "env": {"PET_NNODES": "4"}}, 0),
        ({"args": ['torchrun --nnodes="${N}"'], "env": {"N": "4"}}, 2),
        ({"args": ["torchrun --nnodes=$N"]}, 0),
        ({"args": ["torchrun --nnodes=$N --node_rank=$I"]}, 2),
        ({"args": ["accelerate launch --num_machines 4"]}, 2),
        ({"env": {"MASTER_ADDR": "train-0.train", "WORLD_SIZE": "32"}}, 2),
        ({"env": {"MASTER_ADDR": "localhost", "WORLD_SIZE": "8"}}, 0),
        ({"env": {"MASTER_ADDR": "$(POD_IP)", "WORLD_SIZE": "8"}}, 0),
        ({"env": {"MASTER_ADDR": "train-$(JOB_COMPLETION_INDEX).x", "WORLD_SIZE": "8"}}, 0),
        ({"env": {"JAX_COORDINATOR_ADDRESS": "train-0.train:1234"}}, 2),
        ({"args": "--nnodes=4"}, 0),
    ],
)
def test_pods_of_a_job_belong_together_only_if_they_meet(fields, needed):
    expected = [("", 2, 2, needed)] if needed else []

    assert found(job_pods("train", HALF, **fields)) == expected
    assert found(job_set_pods("worker", HALF, **fields)) == expected


@pytest.mark.parametrize(("topology", "expected"), [("4x4", [("", 2, 2, 2)]), ("2x2", [])])
def test_hosts_of_a_tpu_slice_belong_together(topology, expected):
    pods = job_pods("train", HALF, resources={"limits": {"google.com/tpu": "4"}})
    for pod in pods:
        pod["spec"]["nodeSelector"] = {"cloud.google.com/gke-tpu-topology": topology}

    assert found(pods) == expected


def test_jobs_of_a_job_set_are_groups_of_their_own_if_each_has_enough_pods():
    fields = {"args": ["--nnodes=2"]}
    whole = job_set_pods("run", ["n0", "n1"], 0, **fields)
    half = job_set_pods("run", ["n2", ""], 1, **fields)

    assert found([*whole, *half]) == [("train-run-1", 1, 1, 1)]


@pytest.mark.parametrize(
    "fields", [{"args": ["--nnodes=3"]}, {"labels": {f"{JOBSET}/coordinator": "train-master"}}]
)
def test_jobs_of_a_job_set_are_one_group_if_their_pods_meet(fields):
    master, workers = (
        job_set_pods("master", ["n0"], **fields),
        job_set_pods("worker", ["", ""], **fields),
    )
    helper = job_set_pods("board", ["n1"], gpus=0)

    assert found([*master, *workers, *helper]) == [("", 1, 2, 2)]


def test_train_job_needs_all_its_nodes():
    spec = {"runtimeRef": {"name": "torch"}, "trainer": {"numNodes": 4}}
    job = custom("trainer.kubeflow.org/v1alpha1", "TrainJob", "train", spec, {})
    (initializer,) = job_set_pods("dataset-initializer", ["n3"], gpus=0)
    initializer["status"] = {"phase": "Succeeded"}

    assert found([job, initializer, *job_set_pods("node", HALF)]) == [("", 2, 2, 2)]


def ray(kind, places, *, hosts=1, status=None, head="n3", replicas=()):
    group = {"groupName": "gpu", "replicas": len(places) // hosts, "numOfHosts": hosts}
    spec = {
        "headGroupSpec": {"template": template(gpus=0)},
        "workerGroupSpecs": [group | {"template": template()}],
    }
    objects = [custom("ray.io/v1", "RayCluster", "tune-abcde", spec, {})]
    if kind == "RayJob":
        job = custom("ray.io/v1", kind, "tune", {"rayClusterSpec": spec}, status)
        objects = [owned(objects[0], job), job]
    cluster = {"ray.io/cluster": "tune-abcde"}
    objects.append(member("head", objects[0], head, cluster | {"ray.io/group": "headgroup"}))
    for index, node in enumerate(places):
        labels = cluster | {"ray.io/group": "gpu"}
        if replicas:
            labels["ray.io/worker-group-replica-name"] = replicas[index]
        objects.append(member(f"worker-{index}", objects[0], node, labels))
    return objects


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (ray("RayCluster", HALF), []),
        (ray("RayCluster", HALF, hosts=4), [("gpu", 2, 2, 2)]),
        (ray("RayCluster", HALF, hosts=2), []),
        (ray("RayCluster", HALF, hosts=2, replicas="aabb"), []),
        (ray("RayCluster", HALF, hosts=2, replicas="abab"), [("a", 1, 1, 1), ("b", 1, 1, 1)]),
        (ray("RayJob", HALF, status={"jobDeploymentStatus": "Initializing"}), [("", 3, 2, 2)]),
        (ray("RayJob", HALF, status={"jobDeploymentStatus": "Running"}), []),
    ],
)
def test_ray_workers_are_independent_unless_a_replica_or_a_job_needs_them(objects, expected):
    assert found(objects) == expected


@pytest.mark.parametrize(("ready", "expected"), [("False", [("", 1, 1, 1)]), ("True", [])])
def test_ray_worker_waits_for_its_head_unless_it_is_ready(ready, expected):
    objects = ray("RayCluster", ["n0"], head="")
    objects[-1]["status"]["conditions"][1]["status"] = ready

    assert found(objects) == expected


@pytest.mark.parametrize(("spec", "needed"), [({}, 2), ({"minAvailable": 2}, 0)])
def test_volcano_job_needs_its_minimum(spec, needed):
    tasks = [{"name": "worker", "replicas": 4, "template": template()}]
    job = custom("batch.volcano.sh/v1alpha1", "Job", "train", {"tasks": tasks} | spec, {})
    labels = {"volcano.sh/job-name": "train", "volcano.sh/task-spec": "worker"}
    pods = [member(f"train-{index}", job, node, labels) for index, node in enumerate(HALF)]

    assert found([job, *pods]) == ([("", 2, 2, needed)] if needed else [])


def in_gang(pods, minimum):
    for pod in pods:
        pod["metadata"]["labels"] = pod["metadata"]["labels"] | {
            "scheduling.x-k8s.io/pod-group": "gang"
        }
    spec = {"minMember": minimum}
    return [custom("scheduling.x-k8s.io/v1alpha1", "PodGroup", "gang", spec, {}), *pods]


@pytest.mark.parametrize(("minimum", "expected"), [(3, [("", 2, 2, 1)]), (2, [])])
def test_declared_gang_needs_its_minimum(minimum, expected):
    pods = [member(f"p{index}", None, node, {}) for index, node in enumerate(HALF)]

    assert found(in_gang(pods, minimum)) == expected
    assert found(pods) == []


def test_elastic_job_works_below_the_minimum_of_its_gang():
    job, *pods = training_job(spec={"elasticPolicy": {"minReplicas": 2}}, Worker=HALF)

    assert found([job, *in_gang(pods, 4)]) == []


DELETED = {"deletionTimestamp": on_the_day("11:59")}


@pytest.mark.parametrize(
    ("index", "part", "change"),
    [
        (0, "metadata", DELETED),
        (0, "spec", {"runPolicy": {"suspend": True}}),
        (0, "status", {"conditions": [{"type": "Failed", "status": "True"}]}),
        (1, "metadata", DELETED),
        (1, "status", {"phase": "Succeeded"}),
    ],
)
def test_job_that_ends_or_restarts_is_not_partial(index, part, change):
    objects = training_job(Worker=HALF)
    objects[index][part] |= change

    assert found(objects) == []


@pytest.mark.parametrize(
    ("held", "lacking", "expected"),
    [("09:00", "11:00", "11:00"), ("10:00", "09:00", "10:00")],
)
def test_group_is_partial_since_it_has_both_held_and_lacked_a_node(held, lacking, expected):
    job, master, worker = training_job()
    master["status"]["conditions"][0]["lastTransitionTime"] = on_the_day(held)
    worker["metadata"]["creationTimestamp"] = on_the_day(lacking)

    assert since([job, master, worker]) == at(expected)


def test_elastic_job_is_partial_since_it_fell_below_its_minimum():
    objects = training_job(spec={"elasticPolicy": {"minReplicas": 3}}, Worker=HALF)
    objects[-1]["metadata"]["creationTimestamp"] = on_the_day("11:00")

    assert since(objects) == at("11:00")


@pytest.mark.parametrize(("last", "expected"), [("11:44", at("09:30")), ("11:43", 0)])
def test_missing_pod_is_dated_only_by_a_refusal_that_still_repeats(last, expected):
    job, master, _ = training_job()
    event = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "refusal", "namespace": "default"},
        "involvedObject": {"kind": "PyTorchJob"} | job["metadata"],
        "type": "Warning",
        "reason": "FailedCreatePod",
        "message": "exceeded quota",
        "firstTimestamp": on_the_day("09:30"),
        "lastTimestamp": on_the_day(last),
    }

    assert since([job, master]) == 0
    assert since([job, master, event]) == expected


def test_pods_that_a_manifest_adds_leave_a_running_job_whole():
    running = training_job(Worker=["n0", "n1"])
    larger = training_job(Worker=HALF)[0]
    del larger["metadata"]["uid"]

    assert found([*running, larger]) == []
