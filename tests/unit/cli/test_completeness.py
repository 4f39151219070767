"""No report claims success on input that is missing or not modelled, or that the cluster contradicts."""

import copy
import json

import msgspec
import pytest

from springtide.apps.ui.reports import ReportBuilder
from springtide.cli.main import run
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.controllers.fields import merge
from springtide.wire.source import InputSource

GPU = "nvidia.com/gpu"
KUEUE = "kueue.x-k8s.io"
EARLY, LATE = "2026-03-01T10:00:00Z", "2026-03-01T11:00:00Z"
FULL = "0/2 nodes are available: 2 Insufficient nvidia.com/gpu."


def api_object(version, kind, name, spec=None, *, status=None, **metadata):
    body = {"apiVersion": version, "kind": kind, "spec": spec or {}, "status": status}
    return body | {"metadata": {"name": name, "namespace": "ml", **metadata}}


def node(name, **metadata):
    amounts = {"cpu": "32", "memory": "128Gi", "pods": "110", GPU: "8", "aliyun.com/gpu-mem": "99"}
    labels = {"kubernetes.io/hostname": name, "eks.amazonaws.com/nodegroup": "gpu"}
    status = {"capacity": amounts, "allocatable": amounts}
    return api_object("v1", "Node", name, status=status, labels=labels, **metadata)


def pod_spec(gpus=1):
    resources = {"requests": {GPU: gpus}, "limits": {GPU: gpus}}
    return {"containers": [{"name": "main", "image": "app", "resources": resources}]}


def owner(kind, name):
    return [{"kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}]


def pod(name="train", *, node_name="", gpus=1, patch=None):
    stored = api_object(
        "v1",
        "Pod",
        name,
        pod_spec(gpus) | {"nodeName": node_name},
        status={"phase": "Running" if node_name else "Pending"},
        uid=f"uid-pod-{name}",
        ownerReferences=owner("ReplicaSet", name.split("-")[0]),
    )
    return merge(stored, copy.deepcopy(patch or {}))


def job(pods=1, gpus=1, *, queue="", **metadata):
    template = {"spec": pod_spec(gpus) | {"restartPolicy": "Never"}}
    spec = {"parallelism": pods, "suspend": bool(queue), "template": template}
    labels = {f"{KUEUE}/queue-name": queue} if queue else {}
    return api_object("batch/v1", "Job", "train", spec, labels=labels, **metadata)


def kueue_queues(gpus, **spec):
    flavors = [{"name": "a100", "resources": [{"name": GPU, "nominalQuota": gpus}]}]
    return [
        api_object(f"{KUEUE}/v1beta2", "LocalQueue", "main", {"clusterQueue": "team"}),
        api_object(
            f"{KUEUE}/v1beta2",
            "ClusterQueue",
            "team",
            {
                "namespaceSelector": {},
                "resourceGroups": [{"coveredResources": [GPU], "flavors": flavors}],
                **spec,
            },
        ),
    ]


def kueue_workload(kind, status, message=""):
    return api_object(
        f"{KUEUE}/v1beta2",
        "Workload",
        "job-train",
        {"queueName": "main", "podSets": [{"template": {"spec": pod_spec()}}]},
        status={"conditions": [{"type": kind, "status": status, "message": message}]},
        uid="uid-workload",
        ownerReferences=owner("Job", "train"),
    )


def rejected(message=FULL, since=EARLY, reason="Unschedulable"):
    condition = {"type": "PodScheduled", "status": "False", "reason": reason}
    return {
        "status": {"conditions": [condition | {"message": message, "lastTransitionTime": since}]}
    }


def annotated(key, value):
    return {"metadata": {"annotations": {key: value}}}


CLUSTER = [node("gpu-1"), node("gpu-2"), pod("busy", node_name="gpu-2", gpus=5)]
VOLCANO_GROUP = annotated("scheduling.k8s.io/group-name", "g")
SELECTS_NAMESPACES = {
    "topologyKey": "kubernetes.io/hostname",
    "labelSelector": {"matchLabels": {"app": "db"}},
    "namespaceSelector": {"matchLabels": {"team": "a"}},
}
EXTENDER = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "extenders": [{"urlPrefix": "http://127.0.0.1:1", "filterVerb": "filter"}],
}

# Name -> a patch for the pod, further objects, and what the problem must say.
GAPS = {
    "scheduler": ({"spec": {"schedulerName": "yunikorn"}}, [], '"yunikorn" are not known'),
    "extender": ({}, [EXTENDER], "was not called"),
    "volume": (
        {"spec": {"volumes": [{"name": "d", "persistentVolumeClaim": {"claimName": "d"}}]}},
        [],
        "kubectl get pvc,pv,storageclasses,csinodes",
    ),
    "inline disk": (
        {"spec": {"volumes": [{"name": "d", "gcePersistentDisk": {"pdName": "d"}}]}},
        [],
        "volumes.disk",
    ),
    "device claim": (
        {"spec": {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]}},
        [],
        "kubectl get resourceclaims",
    ),
    "fraction": (annotated("gpu-fraction", "0.5"), [], "annotation gpu-fraction"),
    "memory share": (annotated("gpu-memory", "2000"), [], "annotation gpu-memory"),
    "shared resource": (
        {
            "spec": {
                "containers": [
                    {"name": "main", "resources": {"requests": {"aliyun.com/gpu-mem": 4}}}
                ]
            }
        },
        [],
        "aliyun.com/gpu-mem",
    ),
    "topology annotation": (
        annotated("kai.scheduler/topology-required-placement", "rack"),
        [],
        "topology constraint",
    ),
    "pod group topology": (
        VOLCANO_GROUP,
        [
            api_object(
                "scheduling.volcano.sh/v1beta1",
                "PodGroup",
                "g",
                {"networkTopology": {"mode": "hard", "highestTierAllowed": 1}},
            )
        ],
        "kubectl get hypernodes.topology.volcano.sh",
    ),
    "pod group": (VOLCANO_GROUP, [], "kubectl get podgroups.scheduling.volcano.sh"),
    "gang minimum": (
        {
            "metadata": {
                "annotations": {"springtide.io/gang": "g", "springtide.io/gang-min-size": "two"}
            }
        },
        [],
        "the minimum of the gang ml/g is unknown",
    ),
    "namespace labels": (
        {
            "spec": {
                "affinity": {
                    "podAntiAffinity": {
                        "requiredDuringSchedulingIgnoredDuringExecution": [SELECTS_NAMESPACES]
                    }
                }
            }
        },
        [],
        "kubectl get namespaces",
    ),
    "unknown kind": (
        {},
        [api_object("kaito.sh/v1beta1", "Workspace", "llm", {"resource": {"count": 1}})],
        "Workspace.kaito.sh is not a known kind",
    ),
    "malformed pod": ({}, [pod("odd", node_name="gpu-1", gpus="lots")], "is not a quantity"),
}
CLAIMS = ("volume", "inline disk", "device claim")
REPORTS = ("plan", "why", "headroom", "consolidate", "gang plan", "page")


@pytest.fixture
def cli(capsys, tmp_path):
    def call(command, objects, *flags, output="json"):
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"kind": "List", "items": objects}))
        code = run([*command.split(), *flags, "-f", str(path), "-o", output])
        out, err = capsys.readouterr()
        assert out, err
        return code, json.loads(out) if output == "json" else out

    return call


def blocking(report):
    return " ".join(problem["message"] for problem in report["problems"] if problem["isBlocking"])


def page(objects):
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    sections = builder.build(decode([InputSource("dump", json.dumps(objects).encode())]))
    return {name: msgspec.json.decode(raw) for name, raw in sections.items()}


@pytest.mark.parametrize("gap", GAPS)
@pytest.mark.parametrize("report", REPORTS)
def test_report_is_incomplete_if_it_depends_on_a_gap(cli, tmp_path, report, gap):
    patch, extra, expected = GAPS[gap]
    subject = pod(node_name="gpu-1" if report == "consolidate" else "", patch=patch)
    objects, flags = [*CLUSTER, subject, *extra], []
    if report == "page":
        sections = page(objects)
        names = ("plan", "why") if gap in CLAIMS else ("plan", "why", "headroom")
        assert all(expected in blocking(sections[name]) for name in names)
        return
    if report == "headroom" and gap in CLAIMS:
        # The shapes of the cluster's own pods have no claims.
        manifest = tmp_path / "pod.json"
        manifest.write_text(json.dumps(api_object("v1", "Pod", "new", subject["spec"])))
        objects, flags = CLUSTER, ["--manifest", str(manifest)]

    code, result = cli(report, objects, *flags)

    if report == "consolidate" and gap in {"pod group", "pod group topology", "gang minimum"}:
        # A member of an unknown gang, or of one with a topology, is never moved.
        assert (code, result["removable"], result["kept"][0]["blockingPod"]) == (0, [], "ml/train")
    else:
        assert (code, expected in blocking(result)) == (1, True), result["problems"]
        assert not result.get("removable")


@pytest.mark.parametrize("report", REPORTS[:-1])
def test_report_is_complete_beside_unrelated_operators_and_running_pods(cli, report):
    unrelated = [
        api_object("example.org/v1", "Database", "db", {"size": 3}, uid="uid-db"),
        api_object("monitoring.coreos.com/v1", "ServiceMonitor", "app", {"endpoints": [{}]}),
        *kueue_queues(8),
    ]
    odd = {
        "spec": {"schedulerName": "yunikorn", **GAPS["volume"][0]["spec"], "containers": []},
        "metadata": {"annotations": {"scheduling.k8s.io/group-name": "g"}},
    }
    objects = [*CLUSTER, pod("odd", node_name="gpu-2", gpus=0, patch=odd), pod(), *unrelated]

    code, result = cli(report, objects)

    assert (code, blocking(result)) == (0, "")


@pytest.mark.parametrize("report", REPORTS[:-1])
def test_allow_incomplete_exits_with_zero_and_still_reports(cli, report):
    objects = [*CLUSTER, pod(), pod("odd", node_name="gpu-1", gpus="lots")]

    code, result = cli(report, objects, "--allow-incomplete")

    assert (code, "is not a quantity" in blocking(result)) == (0, True)


@pytest.mark.parametrize("report", ["plan", "why", "gang plan"])
def test_allow_incomplete_does_not_hide_a_pod_that_cannot_run(cli, report):
    objects = [*CLUSTER, pod(gpus=9), pod("odd", gpus="lots")]

    assert cli(report, objects, "--allow-incomplete")[0] == 1


def test_first_caveat_gives_one_command_for_everything_missing(cli):
    gaps = {"a": "scheduler", "b": "volume", "c": "pod group"}
    pods = [pod(name, patch=GAPS[gap][0]) for name, gap in gaps.items()]

    _, text = cli("plan", [*CLUSTER, *pods], output="table")

    first = next(line for line in text.splitlines() if line.startswith("Incomplete: "))
    assert "kubectl get pvc,pv,storageclasses,csinodes,podgroups.sch" in first


def test_harmless_manifests_are_named(cli):
    monitor = api_object("monitoring.coreos.com/v1", "ServiceMonitor", "app", {"endpoints": [{}]})

    _, report = cli("plan", [*CLUSTER, monitor])

    assert (
        "Manifests that are assumed to start no pods: ServiceMonitor." in report["input"]["notes"]
    )


def test_unknown_manifest_does_not_block_a_named_pod(cli):
    assert cli("why", [*CLUSTER, pod(), *GAPS["unknown kind"][1]], "ml/train")[0] == 0


def test_pod_with_hidden_devices_is_not_listed_as_fitting(cli):
    _, report = cli("plan", [*CLUSTER, pod(gpus=0, patch=GAPS["fraction"][0] | rejected())])

    assert (report["fitting"], report["apart"][0]["pod"]) == ([], "ml/train")
    assert FULL in blocking(report)


def added(report):
    return sum(group["sizeAfter"] - group["sizeBefore"] for group in report["groups"])


VOLCANO_QUEUE = api_object(
    "scheduling.volcano.sh/v1beta1", "Queue", "team", {"capability": {GPU: 16}}
)


def volcano_job(pods, minimum):
    task = {"name": "w", "replicas": pods, "template": {"spec": pod_spec(8)}}
    spec = {"queue": "team", "minAvailable": minimum, "tasks": [task]}
    return api_object("batch.volcano.sh/v1alpha1", "Job", "train", spec)


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (
            [job(4, 8, queue="main"), *kueue_queues(8)],
            "at most 8 nvidia.com/gpu in flavor a100, and the job needs 32",
        ),
        (
            [
                job(4, 8, queue="main", uid="uid-train"),
                kueue_workload("QuotaReserved", "False", "insufficient unused quota"),
                *kueue_queues(64),
            ],
            'Kueue reports: "insufficient unused quota"',
        ),
        (
            [
                pod(patch={"spec": {"schedulingGates": [{"name": f"{KUEUE}/admission"}]}}),
                *kueue_queues(64),
            ],
            "waits for Kueue's queue ml/default",
        ),
        ([volcano_job(4, 4), VOLCANO_QUEUE], "queue team is limited to 16 nvidia.com/gpu"),
    ],
)
def test_pods_held_by_a_queue_get_no_node_and_no_other_advice(cli, objects, expected):
    code, plan = cli("plan", [*CLUSTER, *objects], "--allow-incomplete")
    _, why = cli("why", [*CLUSTER, *objects])

    assert (code, added(plan), plan["apart"][0]["isQueued"]) == (1, 0, True)
    assert expected in plan["apart"][0]["reason"]
    assert expected in why["pods"][0]["answer"]
    assert (why["fits"], why["pods"][0]["changes"]) == (False, [])


def test_elastic_job_gets_nodes_only_up_to_its_queue_capability(cli):
    _, report = cli("plan", [*CLUSTER, volcano_job(4, 1), VOLCANO_QUEUE])

    assert (len(report["fitting"]), added(report), len(report["apart"])) == (1, 1, 2)


@pytest.mark.parametrize(
    ("queues", "expected"),
    [
        ([], f"kubectl get localqueues,clusterqueues,cohorts,resourceflavors,workloads.{KUEUE}"),
        (kueue_queues(64), "ResourceFlavor a100 is not in the input"),
    ],
)
@pytest.mark.parametrize("report", ["plan", "why"])
def test_job_that_kueue_may_admit_is_incomplete(cli, report, queues, expected):
    code, result = cli(report, [*CLUSTER, job(2, queue="main"), *queues])

    assert (code, expected in blocking(result)) == (1, True)


def test_job_that_kueue_has_admitted_is_planned(cli):
    admitted = [job(2, 8, queue="main", uid="uid-train"), kueue_workload("Admitted", "True")]

    code, report = cli("plan", [*CLUSTER, *admitted, *kueue_queues(16)])

    assert (code, added(report)) == (0, 1)


@pytest.mark.parametrize(
    ("demand", "expected"),
    [
        (kueue_workload("QuotaReserved", "False"), "LocalQueue ml/main is not in the input"),
        (
            api_object("autoscaling.x-k8s.io/v1", "ProvisioningRequest", "r", {"podSets": [{}]}),
            "Its pods are not counted",
        ),
    ],
)
def test_demand_without_pods_makes_a_plan_incomplete(cli, demand, expected):
    code, report = cli("plan", [*CLUSTER, demand])

    assert (code, expected in blocking(report)) == (1, True)


READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
KUBELET_REJECTION = {
    "status": {"phase": "Failed", "reason": "TopologyAffinityError", "message": "no NUMA node"}
}


def created(time, **spec):
    return {"metadata": {"creationTimestamp": time}, "spec": spec}


def failing_replica_set():
    template = {"metadata": {"labels": {"app": "a"}}, "spec": pod_spec()}
    condition = {"type": "ReplicaFailure", "status": "True", "message": "denied by a webhook"}
    return api_object(
        "apps/v1",
        "ReplicaSet",
        "chat",
        {"template": template, "selector": {"matchLabels": {"app": "a"}}},
        status={"conditions": [condition]},
        uid="uid-chat",
    )


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([pod(patch=rejected())], FULL),
        ([pod(patch=rejected()), node("gpu-1", creationTimestamp=LATE)], FULL),
        ([pod(), pod("train-old", node_name="gpu-1", patch=KUBELET_REJECTION)], "no NUMA node"),
        ([pod(patch=created(LATE, schedulerName="hami-scheduler"))], "has never reported"),
        (
            [
                merge(job(), {"spec": {"template": {"spec": {"schedulerName": "volcano"}}}}),
                pod("old", node_name="gpu-2", patch=READY),
            ],
            'shows that its scheduler "volcano" is installed',
        ),
    ],
)
@pytest.mark.parametrize("report", ["plan", "why"])
def test_status_that_contradicts_the_prediction_is_quoted(cli, report, objects, expected):
    code, result = cli(report, [*objects, *CLUSTER])

    assert (code, expected in blocking(result)) == (1, True), result["problems"]


LATER_POD = pod("new", node_name="gpu-2", patch=READY | created(LATE, schedulerName="volcano"))


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([failing_replica_set()], "denied by a webhook"),
        ([job(uid="uid-train", creationTimestamp=EARLY), LATER_POD], "has not created its pods"),
        ([pod(patch=created(EARLY)), LATER_POD], '"default-scheduler" has not scheduled it'),
    ],
)
def test_a_missing_step_fails_why_and_is_repeated_by_plan(cli, objects, expected):
    why_code, why = cli("why", [*objects, *CLUSTER], "--allow-incomplete")
    plan_code, plan = cli("plan", [*objects, *CLUSTER])

    assert (why_code, plan_code) == (1, 0)
    assert expected in why["pods"][0]["answer"]
    assert expected in " ".join(plan["input"]["notes"])


@pytest.mark.parametrize(
    "objects",
    [
        [pod(patch=rejected()), node("gpu-3")],
        [pod(patch=rejected("blocked by gates", reason="SchedulingGated"))],
        [pod(patch=rejected("no free GPU")), node("gpu-1", creationTimestamp=LATE)],
        [pod(patch=created(LATE)), pod("old", node_name="gpu-2", patch=READY | created(EARLY))],
        [
            pod(),
            pod("train-old", node_name="gpu-1", patch=KUBELET_REJECTION | created(EARLY)),
            pod("train-new", node_name="gpu-1", patch=created(LATE)),
        ],
    ],
)
@pytest.mark.parametrize("report", ["plan", "why"])
def test_status_that_is_out_of_date_does_not_block(cli, report, objects):
    code, result = cli(report, [*objects, *CLUSTER])

    assert (code, blocking(result)) == (0, "")


def test_rejection_agrees_with_a_plan_that_adds_nodes(cli):
    busy = pod("full", node_name="gpu-1", gpus=8)

    code, report = cli("plan", [*CLUSTER, busy, pod(gpus=8, patch=rejected())])

    assert (code, added(report)) == (0, 1)


def waiting(reason, phase="Pending"):
    status = {"name": "main", "state": {"waiting": {"reason": reason, "message": "details"}}}
    return {"status": {"phase": phase, "containerStatuses": [status]}}


@pytest.mark.parametrize(
    ("patch", "code", "state", "expected"),
    [
        (
            waiting("ImagePullBackOff"),
            1,
            "Starting",
            'main is waiting: ImagePullBackOff: "details"',
        ),
        (created(EARLY) | {"status": {"phase": "Pending"}}, 1, "Starting", "has not started"),
        (waiting("CrashLoopBackOff", "Running"), 1, "Running", "CrashLoopBackOff"),
        (KUBELET_REJECTION, 1, "Rejected", 'TopologyAffinityError: "no NUMA node"'),
        (
            {"status": {"phase": "Failed", "reason": "Evicted"}},
            1,
            "Finished",
            "failed on node gpu-1: Evicted",
        ),
    ],
)
def test_bound_pod_is_explained_by_its_status(cli, patch, code, state, expected):
    exit_code, report = cli("why", [*CLUSTER, pod(node_name="gpu-1", patch=patch)], "ml/train")

    (entry,) = report["pods"]
    assert (exit_code, entry["state"], expected in entry["answer"]) == (code, state, True)


def test_pod_that_waits_for_a_node_lock_is_pending(cli):
    locked = node("gpu-1", annotations={"hami.io/mutex.lock": f"{EARLY},ml,first"})
    error = {"type": "PodScheduled", "status": "False", "reason": "SchedulerError"}
    patch = annotated("hami.io/vgpu-node", "gpu-1") | {
        "status": {"conditions": [error | {"message": "node lock contention"}]}
    }
    objects = [locked, pod(patch=patch)]

    (why_code, why), (plan_code, plan) = cli("why", objects), cli("plan", objects)

    assert (why_code, plan_code, why["pods"][0]["state"]) == (1, 1, "Reserved")
    for text in (why["pods"][0]["answer"], blocking(plan)):
        assert f"locked by ml/first since {EARLY}" in text
        assert "node lock contention" in text


@pytest.mark.parametrize("report", ["plan", "why"])
def test_status_that_confirms_a_denial_is_quoted_in_a_complete_result(cli, report):
    limits = {"limits": [{"type": "Container", "max": {GPU: 0}}]}
    objects = [*CLUSTER, failing_replica_set(), api_object("v1", "LimitRange", "caps", limits)]

    code, result = cli(report, objects)

    assert (code, blocking(result)) == (1, "")
    assert "denied by a webhook" in json.dumps(result.get("apart") or result["pods"])


@pytest.mark.parametrize(("pods", "unplaced"), [(3, 0), (5, 2)])
def test_replicas_of_a_manifest_must_fit_together(cli, pods, unplaced):
    code, report = cli("why", [*CLUSTER, job(pods, 3)])

    pending = [name for entry in report["pods"] if not entry["fits"] for name in entry["pods"]]
    assert (code, len(pending), blocking(report)) == (min(unplaced, 1), unplaced, "")


def test_new_pods_that_fit_only_in_some_orders_need_the_spare_nodes_of_the_plan(cli):
    large = merge(job(1, 8), {"metadata": {"name": "large"}})

    code, report = cli("why", [*CLUSTER, job(3, 1), large])

    (verdict,) = [item for item in report["jobs"] if item["job"].endswith("/large")]
    assert (code, verdict["verdict"]) == (1, "StartsAfterScaleUp")
    spare = cli("plan", [*CLUSTER, job(3, 1), large])[1]["scheduling"]["spareNodes"]
    assert sum(item["nodes"] for item in verdict["scaleUp"]) == spare


def test_new_pod_fits_beside_the_new_pod_that_it_must_be_near(cli):
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"a": "db"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    database = api_object("v1", "Pod", "db", pod_spec(), labels={"a": "db"})
    client = api_object("v1", "Pod", "client", pod_spec() | {"affinity": affinity})

    assert cli("why", [*CLUSTER, database, client])[0] == 0


def test_headroom_of_a_manifest_is_capped_by_its_quota(cli, tmp_path):
    quota = api_object("v1", "ResourceQuota", "gpus", {"hard": {f"requests.{GPU}": 9}})
    manifest = tmp_path / "pod.json"
    manifest.write_text(json.dumps(api_object("v1", "Pod", "new", pod_spec(2))))

    _, report = cli("headroom", [*CLUSTER, quota], "--manifest", str(manifest))

    (shape,) = report["asks"]
    assert (shape["more"], shape["onOneNode"]) == (2, 2)
    assert f"exceeded quota ml/gpus on requests.{GPU}" in str(shape["limits"])


def test_consolidate_names_why_the_other_nodes_reject_a_pod(cli):
    pinned = pod(node_name="gpu-1", patch={"spec": {"nodeSelector": {"disk": "ssd"}}})

    _, report = cli("consolidate", [*CLUSTER, pinned])

    assert "(1 node(s) didn't match Pod's node affinity/selector)" in report["kept"][0]["message"]


def test_claim_without_a_class_gets_a_remedy(cli):
    claim = api_object("v1", "PersistentVolumeClaim", "d", uid="uid-claim")

    _, report = cli("why", [*CLUSTER, claim, pod(patch=GAPS["volume"][0])])

    assert report["pods"][0]["remedy"].startswith("Set storageClassName in claim ml/d")


def disk(name="d", size="10Gi", mode="ReadWriteOnce", **metadata):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": size}}}
    return api_object(
        "v1", "PersistentVolumeClaim", name, spec | {"storageClassName": "ssd"}, **metadata
    )


SSD = api_object("storage.k8s.io/v1", "StorageClass", "ssd", uid="uid-ssd") | {
    "provisioner": "disk.example.org",
    "volumeBindingMode": "WaitForFirstConsumer",
}
MOUNTS = GAPS["volume"][0]


@pytest.mark.parametrize(
    ("mode", "gpus", "is_incomplete"),
    [("ReadWriteOnce", 1, True), ("ReadWriteMany", 1, False), ("ReadWriteOnce", 4, False)],
)
@pytest.mark.parametrize("report", ["plan", "why"])
def test_pods_that_share_a_disk_must_stay_on_one_node(cli, report, mode, gpus, is_incomplete):
    pods = [pod("first", node_name="gpu-1", patch=MOUNTS), pod(gpus=gpus, patch=MOUNTS)]

    code, result = cli(report, [*CLUSTER, SSD, disk(mode=mode, uid="uid-d"), *pods])

    assert (code, "with ml/first on node gpu-1" in blocking(result)) == (is_incomplete,) * 2


@pytest.mark.parametrize(
    ("hard", "is_denied"),
    [
        ({"requests.storage": "40Gi"}, False),
        ({"requests.storage": "39Gi"}, True),
        ({"ssd.storageclass.storage.k8s.io/persistentvolumeclaims": 1}, True),
        ({"hdd.storageclass.storage.k8s.io/requests.storage": 0}, False),
    ],
)
def test_new_claim_is_checked_against_storage_quotas(cli, hard, is_denied):
    quota = api_object("v1", "ResourceQuota", "disks", {"hard": hard})
    new = [disk(), api_object("v1", "Pod", "new", pod_spec() | MOUNTS["spec"])]

    code, report = cli("plan", [*CLUSTER, SSD, quota, disk("old", "30Gi", uid="uid-old"), *new])

    assert (code, "quota ml/disks limits" in blocking(report)) == (is_denied,) * 2


def test_queue_of_another_namespace_is_not_taken_for_missing_input(cli):
    queues = [merge(queue, {"metadata": {"namespace": "other"}}) for queue in kueue_queues(8)]

    _, report = cli("why", [*CLUSTER, job(queue="main"), *queues])

    assert "Create it in namespace ml" in blocking(report)


def test_taint_of_a_draining_node_is_neither_inherited_nor_to_be_tolerated(cli):
    taint = {"key": "remediator.aks.microsoft.com/unschedulable", "effect": "NoSchedule"}
    objects = [merge(node("gpu-1"), {"spec": {"taints": [taint]}}), pod()]

    (code, plan), (_, why) = cli("plan", objects), cli("why", objects)

    assert (code, added(plan)) == (0, 1)
    assert "AddToleration" not in [change["kind"] for change in why["pods"][0]["changes"]]


def test_closest_group_is_one_that_has_the_device(cli):
    tainted = merge(node("gpu-1"), {"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}})
    plain = merge(node("cpu-1"), {"metadata": {"labels": {"eks.amazonaws.com/nodegroup": "cpu"}}})
    plain["status"] = {"allocatable": {"cpu": "8", "pods": "110"}}

    _, report = cli("plan", [plain, tainted, pod()])

    assert report["stuck"][0]["closest"]["group"] == "gpu"


@pytest.mark.parametrize(
    ("strategy", "gpus", "code"), [("mps", 2, 1), ("mps", 1, 0), ("time-slicing", 2, 0)]
)
def test_several_shares_are_incomplete_where_the_plugin_grants_one(cli, strategy, gpus, code):
    shared = merge(node("gpu-1"), {"metadata": {"labels": {f"{GPU}.sharing-strategy": strategy}}})

    exit_code, report = cli("plan", [shared, pod(gpus=gpus)])

    assert (exit_code, "requests several" in blocking(report)) == (code, code)


def test_catalog_estimate_is_doubted_if_the_pool_renames_its_gpus(cli):
    key = "node.kubernetes.io/instance-type"
    types = {"key": key, "operator": "In", "values": ["g5.xlarge", "g5.2xlarge"]}
    spec = {"requirements": [types], "nodeClassRef": {"kind": "EC2NodeClass", "name": "gpu"}}
    pool = api_object("karpenter.sh/v1", "NodePool", "gpu", {"template": {"spec": spec}})
    amounts = {"cpu": "4", "memory": "16Gi", "pods": "110", f"{GPU}.shared": "4"}
    labels = {"karpenter.sh/nodepool": "gpu", key: "g5.xlarge"}
    live = api_object(
        "v1", "Node", "a", status={"capacity": amounts, "allocatable": amounts}, labels=labels
    )

    code, report = cli("plan", [live, pool, pod()])

    assert (code, f"offer {GPU}.shared instead" in blocking(report)) == (1, True), report


def test_consolidate_names_a_spread_constraint_that_the_cordoned_node_causes(cli):
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "a"}},
    }
    patch = {"metadata": {"labels": {"app": "a"}}, "spec": {"topologySpreadConstraints": [spread]}}
    pods = [pod(f"api-{name}", node_name=name, patch=patch) for name in ("gpu-1", "gpu-2")]

    _, report = cli("consolidate", [*CLUSTER, *pods])

    assert "topology spread" in report["kept"][0]["message"]


@pytest.mark.parametrize(("image", "code"), [("app", 1), ("", 0)])
def test_only_a_sketch_without_images_may_omit_the_restart_policy(cli, image, code):
    template = {"spec": {"containers": [{"name": "main", "image": image}]}}
    manifest = api_object("batch/v1", "Job", "train", {"template": template})

    assert cli("plan", [*CLUSTER, manifest])[0] == code
