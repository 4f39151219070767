"""A job does not start with a volume that never arrives, although the scheduler accepts a node."""

import json

import pytest

from tests.support.builders.applied import running, service, template
from tests.support.builders.queued_jobs import GPU, api_object, batch_job, gpu_node, pod_spec
from tests.support.builders.statuses import stored_pod
from tests.support.harness.reports import Reports

EBS = "ebs.csi.aws.com"
ZONE = "topology.kubernetes.io/zone"
STORAGE = "storage.k8s.io/v1"
VOLUMES = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
JOB = batch_job("train", 1, volumes=VOLUMES)
SELECTOR = {"matchLabels": {"model": "llama"}}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def cluster(provisioner=EBS, *, running=EBS, registered=EBS, mode="WaitForFirstConsumer"):
    storage_class = api_object(STORAGE, "StorageClass", "disk")
    return [
        gpu_node("a"),
        storage_class | {"provisioner": provisioner, "volumeBindingMode": mode},
        api_object(STORAGE, "CSINode", "a", {"drivers": [{"name": running}]}),
        *([api_object(STORAGE, "CSIDriver", registered)] if registered else []),
    ]


def claim(mode="ReadWriteOnce", **spec):
    spec |= {"storageClassName": "disk", "accessModes": [mode]}
    spec["resources"] = {"requests": {"storage": "1Gi"}}
    return api_object("v1", "PersistentVolumeClaim", "data", spec)


def volume(**metadata):
    spec = {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"]}
    spec |= {"capacity": {"storage": "1Gi"}, "csi": {"driver": EBS, "volumeHandle": "vol-1"}}
    return api_object("v1", "PersistentVolume", "disk-1", spec, **metadata)


@pytest.mark.parametrize(
    ("objects", "fact"),
    [
        ([*cluster(), claim(selector=SELECTOR)], "selector"),
        ([*cluster(mode="Immediate"), claim(selector=SELECTOR)], "selector"),
        ([*cluster("kubernetes.io/aws-ebs", running="efs", registered="efs"), claim()], EBS),
        ([*cluster(), claim("ReadWriteMany")], "ReadWriteMany"),
    ],
)
def test_a_claim_that_its_provisioner_refuses_never_starts(reports, objects, fact):
    _, report = reports.json("why", [*objects, JOB])

    (job,) = report["jobs"]
    assert (job["verdict"], report["problems"]) == ("Never", [])
    assert fact in job["answer"]
    assert reports.json("plan", [*objects, JOB])[0] == 1


@pytest.mark.parametrize(
    "objects",
    [
        [*cluster(), claim()],
        [*cluster(), claim(selector=SELECTOR), volume(labels=SELECTOR["matchLabels"])],
        [*cluster(), claim("ReadWriteMany", volumeMode="Block")],
        [*cluster(running="efs"), claim()],
        [*cluster("example.com/nfs"), claim("ReadWriteMany")],
    ],
)
def test_a_claim_that_gets_a_volume_starts(reports, objects):
    assert reports.job([*objects, JOB])["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    "objects",
    [
        [*cluster(running="efs", registered=""), claim()],
        [*cluster("example.com/nfs"), claim(selector=SELECTOR)],
    ],
)
def test_a_provisioner_that_may_refuse_leaves_the_verdict_open(reports, objects):
    assert reports.job([*objects, JOB])["verdict"] == "Unknown"


def in_use(owner):
    bound = claim(volumeName="disk-1") | {"status": {"phase": "Bound"}}
    bound["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    holder = stored_pod("holder", node="a", owner=owner, volumes=VOLUMES)
    return [*cluster(), gpu_node("b"), bound, volume(), holder]


@pytest.mark.parametrize(("owner", "expected"), [("other", "WaitsForNodes"), ("train", "Never")])
def test_a_disk_that_is_attached_to_another_node_is_no_doubt(reports, owner, expected):
    job = api_object(
        "batch/v1",
        "Job",
        "train",
        batch_job("train", 2 if owner == "train" else 1, volumes=VOLUMES)["spec"],
        uid="uid-train",
    )

    verdict = reports.job([*in_use(owner), job], "job/default/train")

    assert verdict["verdict"] == expected
    assert "default/holder" in verdict["answer"]


@pytest.mark.parametrize("is_custom", [False, True])
def test_an_inference_service_mounts_the_claim_of_its_model(reports, is_custom):
    uri, (container,) = "pvc://data/llama", pod_spec(8)["containers"]
    predictor = {"model": {"modelFormat": {"name": "vllm"}, "storageUri": uri, **container}}
    if is_custom:
        predictor = {"containers": [container | {"env": [{"name": "STORAGE_URI", "value": uri}]}]}
    service = api_object(
        "serving.kserve.io/v1beta1", "InferenceService", "llm", {"predictor": predictor}
    )

    assert "default/holder" in reports.job([*in_use("other"), service])["answer"]


def test_a_claim_of_an_unknown_class_is_told_the_classes_that_exist(reports):
    misspelt = claim()
    misspelt["spec"]["storageClassName"] = "disc"

    job = reports.job([*cluster(), misspelt, JOB])
    (advice,) = job["advice"]

    assert job["answer"].startswith("It can never start: claim default/")
    assert advice["text"].startswith("Create StorageClass disc")
    assert advice["text"].endswith("one that exists: disk.")


@pytest.mark.parametrize(
    ("key", "value", "verdict"),
    [(ZONE, "b", "Unknown"), ("kubernetes.io/hostname", "cpu", "Never")],
)
def test_a_volume_beside_nodes_without_gpus_needs_a_gpu_node_there(reports, key, value, verdict):
    pool = "eks.amazonaws.com/nodegroup"
    with_gpus = gpu_node("gpu", **{ZONE: "a", pool: "gpu"})
    without = gpu_node("cpu", **{ZONE: "b", pool: "cpu"})
    del without["status"]["allocatable"][GPU]
    bound, disk = claim(volumeName="disk-1"), volume()
    bound["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}
    disk["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}

    drivers = [
        api_object(STORAGE, "CSINode", name, {"drivers": [{"name": EBS}]})
        for name in ("gpu", "cpu")
    ]

    job = reports.job([with_gpus, without, cluster()[1], *drivers, bound, disk, JOB])

    # An empty pool, which the input does not show, may be in that zone.
    assert job["verdict"] == verdict
    assert job["advice"][0]["text"].startswith(f"Add a node with {GPU} and {key} In ({value})")


def test_a_rollout_that_its_disk_blocks_names_the_claim(reports):
    *objects, _ = in_use("other")
    old, new = (template(8, image=image, volumes=VOLUMES) for image in ("app:1", "app:2"))

    verdict = reports.job([*objects, *running(service(1, old), ["a"]), service(1, new)])

    assert (verdict["verdict"], verdict["cause"]["kind"]) == ("Never", "Rollout")
    assert "ReadWriteOnce" in verdict["answer"]


@pytest.mark.parametrize(
    ("disk", "machines", "expected"),
    [
        ("pd-balanced", ["a4x-highgpu-4g"], "Never"),
        ("pd-balanced", ["a4x-highgpu-4g", "a3-highgpu-8g"], "Unknown"),
        ("pd-balanced", ["a3-highgpu-8g"], "StartsNow"),
        ("hyperdisk-balanced", ["a4x-highgpu-4g"], "StartsNow"),
    ],
)
def test_some_machines_attach_only_hyperdisk(reports, disk, machines, expected):
    driver = "pd.csi.storage.gke.io"
    _, storage_class, *drivers = cluster(driver, running=driver, registered=driver)
    nodes = [gpu_node(name, **{"node.kubernetes.io/instance-type": name}) for name in machines]
    objects = [*nodes, storage_class | {"parameters": {"type": disk}}, *drivers, claim(), JOB]

    assert reports.job(objects)["verdict"] == expected


@pytest.mark.parametrize(("provisioner", "code"), [("kubernetes.io/no-provisioner", 1), (EBS, 0)])
def test_headroom_does_not_count_replicas_on_one_existing_volume(
    reports, tmp_path, provisioner, code
):
    ephemeral = {"volumeClaimTemplate": {"spec": claim()["spec"]}}
    job = batch_job("train", 1, 1, volumes=[{"name": "data", "ephemeral": ephemeral}])
    (manifest := tmp_path / "job.json").write_text(json.dumps(job))
    objects = [*cluster(provisioner), volume()]

    result, text = reports.text("headroom", objects, "--manifest", str(manifest))

    assert (result, "StorageClass disk" in text) == (code, bool(code))
    assert reports.job([*objects, job])["verdict"] == "StartsNow"
