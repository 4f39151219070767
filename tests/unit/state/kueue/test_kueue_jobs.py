"""Which pods form a Workload, and what a missing or malformed object affects."""

import json
from collections import Counter

import pytest

from springtide.cli.main import run
from springtide.model.admission import AdmissionState
from springtide.state.cluster_state import build_cluster_state
from springtide.state.queues.kueue import kueue_decisions
from tests.support.builders.kueue import (
    GATE,
    GPU,
    GROUP,
    cohort,
    configuration,
    flavor,
    job,
    kueue_object,
    queue,
    rejected,
    running,
    template,
    workload,
)

QUEUED = {f"{GROUP}/queue-name": "q"}


def pods_by_state(decoded):
    counts = Counter()
    kueue = kueue_decisions(decoded, build_cluster_state(decoded))
    for admission in kueue.admissions() if kueue else ():
        counts[admission.state.value] += len(admission.pods)
    return counts


def manifest(version, kind, spec, **metadata):
    metadata = {"name": "j", "namespace": "ml", "labels": QUEUED, **metadata}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def test_workload_and_its_job_count_once(read):
    decoded = read(
        queue("q", {"a": 4}), job("j", "q", 4, metadata={"uid": "uid-j"}), workload("j", "q", 4)
    )

    assert (len(decoded.manifests), pods_by_state(decoded)) == (4, {"Admitted": 4})


def test_manifest_of_a_waiting_job_replaces_its_workload(read):
    decoded = read(queue("q", {"a": 4}), job("j", "q", 2), workload("j", "q", 4))

    assert pods_by_state(decoded) == {"Admitted": 2}


def test_workload_describes_a_job_of_a_kind_that_cannot_be_expanded(read):
    wrapper = manifest("workload.codeflare.dev/v1beta2", "AppWrapper", template(1), uid="uid-j")

    decoded = read(queue("q", {"a": 4}), wrapper, workload("j", "q", 3, kind="AppWrapper"))

    assert {(pod.owner.kind, pod.owner.name) for pod in decoded.manifests} == {("AppWrapper", "j")}
    assert (pods_by_state(decoded), decoded.problems) == ({"Admitted": 3}, ())


def test_admitted_and_deactivated_workloads_are_not_demand(read):
    assert read(running("r", "q", "a"), workload("off", "q", active=False)).manifests == ()


SERVING = template(1, metadata={"labels": {"app": "j"}}, restartPolicy="Always")
REPLICAS = {"replicas": 3, "selector": {"matchLabels": {"app": "j"}}, "template": SERVING}
GROUPS = {"replicas": 3, "leaderWorkerTemplate": {"size": 2, "workerTemplate": SERVING}}


@pytest.mark.parametrize(
    ("owner", "expected"),
    [
        (manifest("apps/v1", "Deployment", REPLICAS), {"Admitted": 2, "Waiting": 1}),
        (manifest("apps/v1", "StatefulSet", REPLICAS), {"Never": 3}),
        (
            manifest("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", GROUPS),
            {"Admitted": 2, "Waiting": 4},
        ),
    ],
)
def test_kueue_admits_pods_replicas_or_whole_workloads_by_kind(read, owner, expected):
    assert pods_by_state(read(queue("q", {"a": 2}), owner)) == expected


def test_roles_of_a_stored_job_get_the_flavors_of_their_pod_sets(decide):
    roles = {
        "Master": {"template": template(1)},
        "Worker": {"replicas": 2, "template": template(2)},
    }
    spec = {"pytorchReplicaSpecs": roles, "runPolicy": {"suspend": True}}
    pod_sets = [
        {"name": "master", "template": template(1)},
        {"name": "worker", "count": 2, "template": template(2)},
    ]
    objects = [
        manifest("kubeflow.org/v1", "PyTorchJob", spec, uid="uid-j"),
        workload("j", "q", kind="PyTorchJob", podSets=pod_sets),
    ]

    updates = decide(queue("q", {"a": 4, "b": 4}), objects)["j"].updates

    assert [(len(update.pods), update.flavors) for update in updates] == [(1, ("a",)), (2, ("b",))]


@pytest.mark.parametrize(("pods", "expected"), [(2, {"Waiting": 2}), (3, {"Admitted": 3})])
def test_group_of_plain_pods_waits_until_it_is_complete(read, pods, expected):
    metadata = {
        "labels": QUEUED | {f"{GROUP}/pod-group-name": "g"},
        "annotations": {f"{GROUP}/pod-group-total-count": "3"},
    }
    group = [
        manifest("v1", "Pod", template(1)["spec"], name=f"p{n}", **metadata) for n in range(pods)
    ]

    assert pods_by_state(read(queue("q", {"a": 3}), group)) == expected


@pytest.mark.parametrize(("quota", "expected"), [(2, "Unknown"), (3, "Admitted")])
def test_group_is_unknown_if_its_flavors_depend_on_the_order_of_its_roles(read, quota, expected):
    labels = QUEUED | {f"{GROUP}/pod-group-name": "g"}
    group = [
        manifest("v1", "Pod", template(n)["spec"], name=f"p{n}", labels=labels) for n in (1, 2)
    ]

    assert pods_by_state(read(queue("q", {"a": quota, "b": 2}), group)) == {expected: 2}


def test_gated_pod_is_released_with_its_workload(decide):
    gated = manifest(
        "v1", "Pod", template(1, schedulingGates=[{"name": GATE}])["spec"], uid="uid-j"
    )

    alone = decide(queue("q", {"a": 1}), gated)["j"]
    (update,) = decide(queue("q", {"a": 1}), gated, workload("j", "q", kind="Pod"))["j"].updates

    assert (alone.holds_pods, "its Workload is not in the input" in alone.reason) == (True, True)
    assert update.removed_gates == (GATE,)


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (queue("q", {"a": 1}), {}),
        (queue("default", {"a": 1}), {"Admitted": 1}),
        ([configuration(manageJobsWithoutQueueName=True)], {"Never": 1}),
        ([*queue("default", {"a": 1}), configuration(integrations={"frameworks": ["pod"]})], {}),
    ],
)
def test_job_without_a_label_is_managed_as_configured(read, objects, expected):
    assert pods_by_state(read(objects, job("j", ""))) == expected


def test_default_queue_does_not_take_a_job_that_is_older(read):
    assert (
        pods_by_state(read(queue("default", {"a": 0}), job("j", "", metadata={"uid": "j"}))) == {}
    )


def test_job_that_kueue_has_rejected_is_not_said_to_start(decide):
    admission = decide(queue("q", {"a": 8}), workload("j", "q", status=rejected("no quota")))["j"]

    assert (admission.state, admission.holds_pods) == (AdmissionState.UNKNOWN, True)


def test_job_is_unknown_if_running_pods_use_quota_that_the_input_does_not_show(decide):
    pod = manifest("v1", "Pod", template(8, nodeName="n")["spec"], name="p", uid="p")

    assert (
        f"workloads.{GROUP}" in decide(queue("q", {"a": 8}), pod, job("j", "q"))["j"].missing_kinds
    )


@pytest.mark.parametrize(("is_listed", "expected"), [(False, "Unknown"), (True, "Never")])
def test_absent_queue_does_not_exist_only_if_all_were_listed(read, is_listed, expected):
    listed = [{"apiVersion": f"{GROUP}/v1beta2", "kind": "LocalQueueList", "items": []}]

    assert pods_by_state(read(listed * is_listed, job("j", "q"))) == {expected: 1}


BROKEN = {
    'ClusterQueue/p is malformed: spec.resourceGroups[0].flavors[0].resources[0].nominalQuota: "x"': (
        queue("p", {"a": "x"}, cohortName="c")
    ),
    "borowingLimit": queue("p", {"a": {"nominalQuota": 1, "borowingLimit": 1}}, cohortName="c"),
    "Cohort/root is malformed": [cohort("c", "root"), cohort("root", quotas={"a": -1})],
    "the cohorts form a cycle (c > d > c)": [cohort("c", "d"), cohort("d", "c")],
    "the cohorts form a cycle (d > d)": [cohort("c", "d"), cohort("d", "d")],
    "nested 64 deep": [cohort("c", "0"), *(cohort(str(n), str(n + 1)) for n in range(70))],
    "Workload/ml/job-r is malformed": [running("r", "q", "a", priority="high")],
    "ResourceFlavor/a is malformed": [flavor("a", nodeLabels={"pool": "other"})],
    "LocalQueue/ml/q is malformed": [kueue_object("LocalQueue", "q", {"clusterQueue": "p"})],
}


@pytest.mark.sampled
@pytest.mark.parametrize("problem", BROKEN)
def test_malformed_object_is_named_and_affects_only_the_jobs_that_depend_on_it(
    decide, read, problem
):
    objects = [
        *BROKEN[problem],
        *queue("q", {"a": 1}, cohortName="c"),
        *queue("apart", {"b": 1}),
        job("dependent", "q"),
        job("independent", "apart"),
    ]

    decisions = decide(objects)

    assert decisions["dependent"].state is AdmissionState.UNKNOWN
    assert problem in decisions["dependent"].remedy
    assert decisions["independent"].state is AdmissionState.ADMITTED
    assert {item.is_blocking for item in read(objects).problems} == {False}


def test_malformed_workload_without_its_job_is_lost_demand(read):
    problems = read(workload("j", "q", -1)).problems

    assert [(item.field, item.is_blocking) for item in problems] == [
        ("spec.podSets[0].count", False),
        ("", True),
    ]


@pytest.mark.parametrize(
    "config", [configuration(resources=[]), configuration(featureGates={"PartialAdmission": False})]
)
def test_unusable_configuration_makes_queued_jobs_unknown(read, config):
    assert pods_by_state(read(config, queue("q", {"a": 1}), job("j", "q"))) == {"Unknown": 1}


def node(pool):
    labels = {"pool": pool, "eks.amazonaws.com/nodegroup": pool, "kubernetes.io/hostname": pool}
    status = {"allocatable": {"cpu": "8", "pods": "9", GPU: "8"}}
    return {"kind": "Node", "metadata": {"name": pool, "labels": labels}, "status": status}


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_anonymized", [False, True])
def test_flavor_decides_which_group_grows_also_in_a_snapshot(tmp_path, capsys, is_anonymized):
    doubled = {"transformations": [{"input": "cpu", "strategy": "Replace", "outputs": {GPU: 8}}]}
    objects = [
        *(node(pool) for pool in ("acme-a", "acme-b")),
        *(flavor(pool) for pool in ("acme-a", "acme-b")),
        *queue("q", {"acme-a": 64, "acme-b": {"nominalQuota": 0, "borrowingLimit": "48"}}, cohortName="acme"),
        cohort("acme", quotas={"acme-b": "1k"}),
        configuration(resources=doubled),
        running("acme-old", "q", "acme-a", 4, 8),
        job("acme-new", "q", 3, 8, pod={"requests": {"cpu": 1}}),
    ]  # fmt: skip
    path = tmp_path / "input.json"
    path.write_text(json.dumps(objects))
    if is_anonymized:
        source, path = path, tmp_path / "saved.json"
        assert run(["snapshot", str(source), "--anonymize", "--output-file", str(path)]) == 0
        assert "acme" not in path.read_text()

    code = run(["plan", "-f", str(path), "-o", "json"])

    groups = json.loads(capsys.readouterr().out)["groups"]
    assert (code, [group["sizeAfter"] for group in groups]) == (0, [1, 3])


@pytest.mark.parametrize(("size", "expected"), [("2", "Admitted"), ("3", "Waiting")])
def test_annotation_names_a_group_like_the_label(read, size, expected):
    annotations = {f"{GROUP}/pod-group-name": "g", f"{GROUP}/pod-group-total-count": size}
    spec = template(1)["spec"]
    group = [manifest("v1", "Pod", spec, name=name, annotations=annotations) for name in "xy"]

    assert pods_by_state(read(queue("q", {"a": 4}), group)) == {expected: 2}


@pytest.mark.parametrize(
    ("gate", "expected"), [("example.com/review", "Waiting"), ("", "Admitted")]
)
def test_new_job_waits_for_the_controller_that_gates_its_admission(decide, gate, expected):
    new = job("j", "q", metadata={"annotations": {f"{GROUP}/admission-gated-by": gate}})

    assert decide(queue("q", {"a": 1}), new)["j"].state == expected


@pytest.mark.parametrize(
    ("metadata", "condition", "expected"),
    [
        ({"deletionTimestamp": "2026-03-01T10:05:00Z"}, "PodsReady", "Admitted"),
        ({}, "WaitingForReplacementPods", "Admitted"),
        ({}, "PodsReady", "Waiting"),
    ],
)
def test_workload_that_kueue_passes_over_takes_no_quota(decide, metadata, condition, expected):
    older = workload("w", "q", status={"conditions": [{"type": condition, "status": "True"}]})
    older["metadata"] |= metadata

    assert decide(queue("q", {"a": 1}), older, job("j", "q"))["j"].state == expected


@pytest.mark.parametrize(("quota", "expected"), [(2, "Unknown"), (3, "Admitted")])
def test_group_is_unknown_if_only_another_order_splits_it(read, quota, expected):
    """If the pod that selects a flavor goes first, the other pod moves on rather than borrow."""
    labels = QUEUED | {f"{GROUP}/pod-group-name": "g"}
    specs = template(1)["spec"], template(2, nodeSelector={"pool": "a"})["spec"]
    group = [
        manifest("v1", "Pod", spec, name=f"p{n}", labels=labels) for n, spec in enumerate(specs)
    ]
    fungibility = {"whenCanBorrow": "TryNextFlavor"}
    queues = queue("q", {"a": quota, "b": 2}, cohortName="c", flavorFungibility=fungibility)

    assert pods_by_state(read(queues, cohort("c", quotas={"a": 4}), group)) == {expected: 2}


RAY = {"rayClusterConfig": {"headGroupSpec": {"template": template(1)}}}
GROUPS = {"leaderWorkerTemplate": {"workerTemplate": template(1)}}
ELASTIC = {f"{GROUP}/elastic-job": "true"}


@pytest.mark.parametrize(
    ("kind", "spec", "annotations", "is_refused"),
    [
        ("RayService", RAY, {}, True),
        ("RayService", RAY | {"upgradeStrategy": {"type": "None"}}, {}, False),
        ("RayService", RAY, ELASTIC, False),
        ("LeaderWorkerSet", GROUPS | {"groupIdentity": "Hash"}, {}, True),
        ("LeaderWorkerSet", GROUPS | {"groupIdentity": "Ordinal"}, {}, False),
    ],
)
def test_service_that_kueues_webhook_rejects_never_starts(
    read, kind, spec, annotations, is_refused
):
    version = "ray.io/v1" if kind == "RayService" else "leaderworkerset.x-k8s.io/v1"
    frameworks = ["ray.io/rayservice", "leaderworkerset.x-k8s.io/leaderworkerset", "pod"]
    value = manifest(version, kind, spec, annotations=annotations)

    decoded = read(
        configuration(integrations={"frameworks": frameworks}), queue("q", {"a": 4}), value
    )

    admissions = kueue_decisions(decoded, build_cluster_state(decoded)).admissions()
    assert {"webhook rejects" in item.reason for item in admissions} == {is_refused}
