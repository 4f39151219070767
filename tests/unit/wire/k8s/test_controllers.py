"""Workloads become the pods that their controllers would still create."""

import copy
import itertools

import pytest

from springtide.apps import snapshot
from springtide.wire.documents import decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.objects import NODES_MAX
from springtide.wire.source import InputSource
from tests.support.builders.workloads import (
    EXPECTED,
    MANIFESTS,
    RUNTIMES,
    WORKERS,
    as_list,
    gpus_by_pod,
    manifest,
    read,
    replicated_job,
    resources,
    template,
)

KINDS = [row.kind for row in TABLE]


def edit(value, path, new):
    return merge(value, nest(path, new))


def stored(value, owner=None):
    metadata = {"uid": f"{value['kind']}-{value['metadata']['name']}"}
    if owner:
        kind, name = owner.split("/")
        metadata["ownerReferences"] = [
            {"kind": kind, "name": name, "uid": f"{kind}-{name}", "controller": True}
        ]
    return edit(value, "metadata", metadata)


def pod(name, owner, labels=None, phase="Running", gpus=2):
    value = manifest("v1", "Pod", template(gpus)["spec"], name, labels=labels or {})
    return stored(value, owner) | {"status": {"phase": phase}}


def deployment(replicas, gpus=2, name="w", kind="Deployment"):
    return manifest("apps/v1", kind, {"replicas": replicas, "template": template(gpus)}, name)


def saved(*objects, key=None):
    return snapshot.run(
        [InputSource("in.json", as_list(objects).encode())], snapshot.SnapshotOptions(key=key)
    ).data


@pytest.fixture(params=["file", "snapshot", "anonymised snapshot"])
def load(request):
    key = b"key" if request.param.startswith("anonymised") else None
    if request.param == "file":
        return read
    return lambda *objects: decode([InputSource("saved.json", saved(*objects, key=key))])


def gpus(decoded):
    return sorted(gpus_by_pod(decoded).values())


def blocking(decoded):
    return [problem.field for problem in decoded.problems if problem.is_blocking]


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
def test_every_kind_expands_to_its_pods(kind, load):
    decoded = load(MANIFESTS[kind], *RUNTIMES)

    assert gpus(decoded) == sorted(EXPECTED[kind].values())
    assert decoded.problems == ()
    assert load is not read or gpus_by_pod(decoded) == EXPECTED[kind]


def test_volcano_and_batch_jobs_of_one_name_are_distinct():
    batch = manifest("batch/v1", "Job", {"template": template(3)})
    master = pod("p", "Job/w", {"volcano.sh/job-name": "w", "volcano.sh/task-spec": "master"})

    assert gpus_by_pod(read(MANIFESTS["Job"], batch, master)) == {"w-0": 3, **WORKERS}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("kind", "owner", "labels", "missing"),
    [
        ("Job", "Job/w", {"volcano.sh/task-spec": "worker"}, [1, 2]),
        ("PyTorchJob", "PyTorchJob/w", {"training.kubeflow.org/replica-type": "worker"}, [1, 2]),
        ("MPIJob", "MPIJob/w", {"training.kubeflow.org/job-role": "worker"}, [1, 2]),
        ("RayCluster", "RayCluster/w", {"ray.io/group": "headgroup"}, [2, 2]),
        (
            "JobSet",
            "Job/w-worker-0",
            {
                "jobset.sigs.k8s.io/jobset-name": "w",
                "jobset.sigs.k8s.io/replicatedjob-name": "worker",
            },
            [1, 2],
        ),
        (
            "LeaderWorkerSet",
            "StatefulSet/w-0",
            {
                "leaderworkerset.sigs.k8s.io/name": "w",
                "leaderworkerset.sigs.k8s.io/worker-index": "2",
            },
            [1, 2],
        ),
        (
            "InferenceService",
            "ReplicaSet/x",
            {"serving.kserve.io/inferenceservice": "w", "component": "transformer"},
            [4, 4],
        ),
    ],
)
def test_existing_pods_count_towards_their_role(kind, owner, labels, missing, load):
    assert gpus(load(MANIFESTS[kind], *RUNTIMES, pod("p", owner, labels))) == missing


@pytest.mark.sampled
@pytest.mark.parametrize("cluster", ["w-raycluster-x7k2p", "w-x7k2p"])
def test_ray_pods_are_found_without_their_cluster_object(cluster, load):
    head = pod("p", f"RayCluster/{cluster}", {"ray.io/group": "headgroup"})

    assert gpus(load(MANIFESTS["RayJob"], head, pod("s", "Job/w"))) == [2, 2]


def test_a_chain_of_child_objects_counts_once(load):
    job = manifest("batch/v1", "Job", {"template": template(1)}, "w-master-0")
    decoded = load(
        stored(MANIFESTS["TrainJob"]),
        stored(MANIFESTS["JobSet"], "TrainJob/w"),
        stored(job, "JobSet/w"),
    )

    assert (gpus(decoded), decoded.problems) == ([1, 2, 2], ())


def test_the_autoscaled_cluster_of_a_running_ray_service_decides(load):
    cluster = edit(MANIFESTS["RayCluster"], "spec.workerGroupSpecs", [])

    assert (
        gpus(
            load(
                stored(MANIFESTS["RayService"]),
                stored(cluster, "RayService/w"),
                pod("head", "RayCluster/w"),
            )
        )
        == []
    )


def test_an_ownership_cycle_drops_nothing():
    first, second = deployment(1, name="a"), deployment(1, name="b")

    assert gpus(read(stored(first, "Deployment/b"), stored(second, "Deployment/a"))) == [2, 2]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("kind", "status"),
    [
        ("Job", {"state": {"phase": "Aborted"}}),
        ("TFJob", {"conditions": [{"type": "Succeeded", "status": "True"}]}),
        ("JobSet", {"conditions": [{"type": "Completed", "status": "True"}]}),
        ("TrainJob", {"conditions": [{"type": "Complete", "status": "True"}]}),
        ("RayJob", {"jobDeploymentStatus": "Complete"}),
    ],
)
def test_finished_workloads_need_no_pods(kind, status, load):
    decoded = load(stored(MANIFESTS[kind]) | {"status": status})

    assert (decoded.manifests, decoded.problems) == ((), ())


def test_finished_pods_count_for_a_stored_job_but_not_for_a_resubmission():
    done = pod("p", "Job/w", {"volcano.sh/task-spec": "master"}, phase="Succeeded")

    assert gpus(read(stored(MANIFESTS["Job"]), done)) == [2, 2]
    assert gpus(read(MANIFESTS["Job"], done)) == [1, 2, 2]


def test_a_manifest_updates_the_stored_workload_in_any_order():
    child = stored(deployment(1, name="w-abc", kind="ReplicaSet"), "Deployment/w")
    objects = (deployment(4), stored(deployment(1)), child, pod("p", "ReplicaSet/w-abc"))

    for order in itertools.permutations(objects):
        decoded = read(*order)
        assert (gpus(decoded), decoded.problems) == ([2, 2, 2], ())


def test_larger_requests_replace_the_running_pods():
    decoded = read(deployment(1, gpus=8, kind="StatefulSet"), pod("p", "StatefulSet/w"))

    (rollout,) = decoded.rollouts
    assert ([item.name for item in rollout.old], gpus(decoded)) == (["p"], [8])


def test_conflicting_manifests_block_and_equal_ones_do_not():
    assert blocking(read(deployment(1), deployment(2))) == [""]
    assert blocking(read(deployment(1), deployment(1))) == []


def test_generated_names_are_distinct_and_ignore_input_order(load):
    first, second = (
        manifest("v1", "Pod", template(n)["spec"], "", generateName="run-") for n in (1, 2)
    )

    assert gpus(load(first, second, first)) == [1, 1, 2]
    assert gpus_by_pod(read(second, first)) == {"run-new": 1, "run-new2": 2}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("kind", "path", "value", "expected"),
    [
        ("Job", "spec.queue", "q", [(3, [1, 2])]),
        ("Job", "spec.minAvailable", 2, [(2, [])]),
        ("TFJob", "spec.runPolicy.suspend", True, []),
        ("TFJob", "spec.runPolicy.schedulingPolicy.minAvailable", 2, [(2, [])]),
        ("AscendJob", "spec.schedulerName", "volcano", [(3, [1, 2])]),
        ("RayJob", 'metadata.labels["ray.io/gang-scheduling-enabled"]', "true", [(3, [1, 2])]),
    ],
)
def test_gang_rules(kind, path, value, expected, load):
    groups = load(edit(MANIFESTS[kind], path, value)).pod_groups

    assert [(g.minimum, sorted(count for _, count in g.task_minimums)) for g in groups] == expected


def test_each_replica_of_a_leader_worker_set_is_a_gang():
    group = nest("workerTemplate.spec.schedulerName", "volcano")
    decoded = read(
        edit(MANIFESTS["LeaderWorkerSet"], "spec", {"replicas": 2, "leaderWorkerTemplate": group})
    )

    assert [pod_group.minimum for pod_group in decoded.pod_groups] == [3]
    assert "".join(replica.gang_links[0].replica for replica in decoded.manifests) == "010011"


def test_the_ray_autoscaler_adds_a_sidecar_and_lowers_the_gang_minimum(load):
    cluster = edit(MANIFESTS["RayCluster"], "spec", {"enableInTreeAutoscaling": True})
    decoded = load(edit(cluster, "metadata.labels", {"ray.io/scheduler-name": "volcano"}))

    assert [len(replica.spec.containers) for replica in decoded.manifests] == [2, 1, 1]
    assert decoded.pod_groups[0].minimum == 1


def test_an_mpi_launcher_is_one_of_the_nodes_and_patches_apply(load):
    launcher = edit(
        replicated_job("launcher", template(0, "node")),
        'template.metadata.labels["trainer.kubeflow.org/trainjob-ancestor-step"]',
        "trainer",
    )
    runtime = edit(RUNTIMES[0], "spec.template.spec.replicatedJobs", [launcher])
    runtime = edit(runtime, "spec.mlPolicy.mpi", {"runLauncherAsNode": True})
    patch = nest(
        "trainingRuntimeSpec.template.spec.replicatedJobs",
        [replicated_job("node", {"spec": {"nodeSelector": {"a": "b"}}})],
    )
    spec = {"trainer": {"numNodes": 3, "resourcesPerNode": resources(8)}, "runtimePatches": [patch]}

    decoded = load(edit(MANIFESTS["TrainJob"], "spec", spec), runtime)

    assert gpus(decoded) == [8, 8, 8]
    assert [len(replica.spec.node_selector) for replica in decoded.manifests] == [1, 1, 0]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("backend", "per_worker", "expected"),
    [("ray", 0, [1] * 4), ("ray", 3, [1, 3]), ("mp", 0, [2, 2])],
)
def test_multi_node_inference(backend, per_worker, expected, load):
    worker = {"containers": [{"resources": {"requests": {"nvidia.com/gpu": per_worker}}}]}
    spec = {"workerSpec": worker, "annotations": {"multinode/executor-backend": backend}}
    predictor = {
        "huggingface": {},
        "workerSpec": {"pipelineParallelSize": 2, "tensorParallelSize": 2},
    }
    service = MANIFESTS["InferenceService"] | {"spec": {"predictor": predictor}}

    assert gpus(load(service, edit(RUNTIMES[1], "spec", spec))) == expected


def test_a_missing_runtime_blocks_unless_the_workload_states_resources():
    decoded = read(edit(MANIFESTS["TrainJob"], "spec.trainer.resourcesPerNode", resources(2)))

    assert (gpus(decoded), [problem.is_blocking for problem in decoded.problems]) == (
        [2, 2],
        [False],
    )
    assert blocking(read(MANIFESTS["TrainJob"])) == ["spec.runtimeRef"]
    assert blocking(read(MANIFESTS["InferenceService"])) == ["spec.predictor.model"]


CRON_RUN = {"parallelism": "2", "template": template()}
ROLLOUT = manifest("argoproj.io/v1alpha1", "Rollout", {"template": template()})
EXCLUSIVE = 'metadata.annotations["alpha.jobset.sigs.k8s.io/exclusive-topology"]'


@pytest.mark.parametrize(
    ("value", "field"),
    [
        (ROLLOUT | {"kind": "Experiment"}, "kind"),
        (manifest("serving.knative.dev/v1", "Service", {"template": template()}), "kind"),
        (
            manifest("batch/v1", "CronJob", nest("jobTemplate.spec", CRON_RUN)),
            "spec.jobTemplate.spec.parallelism",
        ),
        (MANIFESTS["PyTorchJob"] | {"kind": "PytorchJob"}, "kind"),
        (manifest("v1", "Ndoe", {}), "kind"),
        (deployment(1) | {"apiVersion": "v1"}, "apiVersion"),
        (deployment(-1), "spec.replicas"),
        (deployment(1) | {"spec": template()}, "spec.template.spec.containers"),
        (MANIFESTS["TFJob"] | {"kind": "MPIJob"}, "spec.mpiReplicaSpecs"),
        (
            edit(MANIFESTS["TFJob"], "spec.tfReplicaSpecs.Worker.replicas", "2"),
            "spec.tfReplicaSpecs.Worker.replicas",
        ),
        (edit(MANIFESTS["JobSet"], EXCLUSIVE, "rack"), EXCLUSIVE),
        (manifest("v1", "Node", {"taints": 1}), "spec.taints"),
        (manifest("v1", "Pod", {"containers": 1}), "spec.containers"),
    ],
)
def test_input_that_is_not_evaluated_blocks(value, field, load):
    fields = blocking(load(value))

    assert len(fields) == 1
    assert load is not read or fields == [field]


def test_an_invalid_namespace_cannot_bypass_its_quota():
    assert blocking(read(edit(deployment(1), "metadata.namespace", "ML"))) == ["metadata.namespace"]


def test_harmless_unknown_kinds_do_not_block(load):
    decoded = load(
        stored(ROLLOUT),
        stored(deployment(0, kind="ReplicaSet"), "Rollout/w"),
        stored(manifest("batch/v1", "CronJob", nest("jobTemplate.spec.template", template()))),
        manifest("longhorn.io/v1beta2", "Node", {}),
        manifest("kyverno.io/v1", "ClusterPolicy", {"pattern": template()}),
        manifest("v1", "ServiceAccount", {}),
    )

    assert decoded.problems == ()


def test_snapshots_leave_out_the_secrets_of_custom_workloads():
    private = {"env": [{"name": "TOKEN", "value": "hunter2"}], "args": ["hunter2"]}
    data = saved(
        edit(MANIFESTS["TrainJob"], "spec.trainer", private),
        edit(
            MANIFESTS["InferenceService"],
            "spec.predictor.model",
            private | {"storageUri": "hunter2"},
        ),
        edit(MANIFESTS["RayJob"], "spec", {"runtimeEnvYAML": "hunter2", "entrypoint": "hunter2"}),
        edit(MANIFESTS["RayCluster"], "spec.headGroupSpec.rayStartParams.password", "hunter2"),
        edit(ROLLOUT, "spec.token", "hunter2"),
    )

    assert b"hunter2" not in data


def slots(value):
    keys = (
        range(len(value)) if isinstance(value, list) else value if isinstance(value, dict) else ()
    )
    for key in keys:
        yield value, key
        yield from slots(value[key])


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
def test_a_wrong_type_anywhere_gives_pods_or_a_blocking_problem(kind):
    value = copy.deepcopy(MANIFESTS[kind])
    for (parent, key), wrong in itertools.product(slots(value["spec"]), ("x", [1], None)):
        original, parent[key] = parent[key], wrong
        decoded = read(value, *RUNTIMES)
        # Without these fields, the two kinds really have no pods.
        is_off = wrong is None and (kind, key) in {
            ("PodCliqueSet", "replicas"),
            ("NIMPipeline", "enabled"),
        }
        assert decoded.manifests or blocking(decoded) or is_off, value
        parent[key] = original


def test_the_pod_limit_applies_before_expansion():
    with pytest.raises(InvalidDocumentError, match="limit of 300,000 pods"):
        read(*(deployment(100_000, name=f"w{number}") for number in range(60)))


@pytest.mark.exhaustive
def test_the_node_limit():
    with pytest.raises(InvalidDocumentError, match="limit of 30,000 nodes"):
        read(*({"kind": "Node", "metadata": {"name": f"n{n}"}} for n in range(NODES_MAX + 1)))


@pytest.mark.parametrize(("completions", "minimums"), [(4, [4]), (5, [])])
def test_a_jobset_whose_pods_run_in_waves_is_no_gang(completions, minimums):
    pods = edit(template(1), "spec.schedulerName", "springtide-gang")
    job = {"parallelism": 4, "completions": completions, "template": pods}
    spec = {"replicatedJobs": [{"name": "a", "template": {"spec": job}}]}

    decoded = read(manifest("jobset.x-k8s.io/v1alpha2", "JobSet", spec))

    assert [group.minimum for group in decoded.pod_groups] == minimums
    assert [bool(pod.gang_links) for pod in decoded.manifests] == [bool(minimums)] * 4
