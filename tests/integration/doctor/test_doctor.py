"""Each check of `springtide doctor`, on a healthy cluster with one defect."""

import asyncio
import base64
import json
import socket
from copy import deepcopy
from datetime import UTC, datetime

import pytest
import trustme

from springtide.apps.doctor.probes import ClusterProbes
from springtide.apps.doctor.run import diagnose
from springtide.base.annotations import REPLICA
from springtide.cli.main import run
from springtide.edge.kube import ApiBackoff, ApiResponse
from springtide.edge.machine import MachineClock, SeededRng
from springtide.wire.documents import decode
from springtide.wire.errors import DocumentError
from springtide.wire.source import InputSource
from tests.support.builders.replica_manifests import configuration
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.deploy_extender import documents

NOW = datetime(2026, 1, 1, tzinfo=UTC)
BUNDLE = base64.b64encode(trustme.CA().cert_pem.bytes()).decode()
REGISTER = "hami.io/node-nvidia-register"
KINDS = {"nodes": "NodeList", "pods": "PodList", "configmaps": "ConfigMapList"}

GPU = "nvidia.com/gpu"
PLUGIN = {"app.kubernetes.io/component": "hami-device-plugin"}
UNHEALTHY = "GPU-a,10,16000,100,NVIDIA-Tesla T4,0,false,0,hami-core:"


class Cluster:
    """An API transport that serves the objects of deploy/extender, one GPU node and one pod."""

    def __init__(self):
        self.version, self.now = "v1.38.0-eks-1", NOW
        self.annotations = {REGISTER: "GPU-a,10,16000,100,NVIDIA-Tesla T4,0,true,0,hami-core:"}
        status = {"allocatable": {"cpu": "8", "pods": "9", "nvidia.com/gpu": "10"}}
        self.allocatable = status["allocatable"]
        self.nodes = [
            {"metadata": {"name": "a", "annotations": self.annotations}, "status": status}
        ]
        self.pods, self.apiservices, self.validatingwebhookconfigurations = [], [], []
        self.configmaps = documents("configuration.yaml")
        self.deployments = [e for e in documents("deployment.yaml") if e["kind"] == "Deployment"]
        self.deployments[0]["status"] = {"availableReplicas": 1}
        self.mutatingwebhookconfigurations = documents("webhook.yaml")
        self.client = self.mutatingwebhookconfigurations[0]["webhooks"][0]["clientConfig"]
        self.client["caBundle"] = BUNDLE
        self.others, self.forbidden = [], set()
        self.files = {}
        self.add_pod("first")

    def add_pod(self, name, allocation="GPU-a,NVIDIA,10000,10:;"):
        annotations = {"hami.io/vgpu-devices-allocated": allocation, "hami.io/vgpu-node": "a"}
        metadata = {"name": name, "namespace": "default", "uid": name}
        limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "10000"}
        container = {"name": "c", "resources": {"limits": limits, "requests": limits}}
        self.pods.append({
            "metadata": {**metadata, "annotations": annotations if allocation else {}},
            "spec": {"nodeName": "a", "containers": [container]},
            "status": {"phase": "Running"},
        })  # fmt: skip

    def add_pending(self, name, *, memory="1000", scheduler="hami-scheduler", **metadata):
        self.add_pod(name, "")
        pod = self.pods[-1]
        pod["metadata"] |= {"creationTimestamp": "2025-12-31T10:00:00Z", **metadata}
        pod["spec"] |= {"nodeName": "", "schedulerName": scheduler}
        pod["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpumem"] = memory
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        pod["status"] = {"phase": "Pending", "conditions": [condition]}
        return pod

    def add_deployment(self, name, *args):
        added = deepcopy(self.deployments[0])
        added["metadata"] |= {"name": name, "labels": {"app.kubernetes.io/name": name}}
        added["spec"]["template"]["spec"]["containers"] = [{"image": f"x/{name}:1", "args": args}]
        self.deployments.append(added)

    def edit(self, old, new):
        files = self.configmaps[0]["data"]
        files["scheduler.yaml"] = files["scheduler.yaml"].replace(old, new)

    async def get(self, path, query):
        plural = path.rpartition("/")[2]
        page = {"kind": KINDS.get(plural, "List"), "apiVersion": "v1", "metadata": {}}
        return respond({**page, "items": getattr(self, plural)})

    async def send(self, request):
        if request.path.endswith("/pods"):
            assert ("dryRun", "All") in request.query
            return respond({"spec": {"schedulerName": "hami-scheduler"}})
        if request.path.endswith("/subjectaccessreviews"):
            name = request.body["spec"]["resourceAttributes"].get("name")
            return respond({"status": {"allowed": name not in self.forbidden}})
        *_, plural, name = request.path.split("/")
        if plural == "pods":
            return respond(next(pod for pod in self.pods if pod["metadata"]["name"] == name))
        if plural == "configmaps":
            missing = ApiResponse(status=404, body=b"{}")
            return respond({"data": self.files[name]}) if name in self.files else missing
        assert (request.method, request.path) == ("GET", "/version")
        return respond({"gitVersion": self.version})

    def report(self):
        probes = ClusterProbes(self, ApiBackoff(rng=SeededRng(0)))
        options = {"namespace": "default", "now_s": self.now.timestamp(), "clock": MachineClock()}
        return asyncio.run(diagnose(probes, asyncio.run(self.read()), **options))

    async def read(self):
        pages = [(await self.get(f"/{plural}", ())).body for plural in KINDS]
        pages += [json.dumps(item).encode() for item in self.others]
        try:
            return decode([InputSource("cluster", page) for page in pages])
        except DocumentError as error:
            return error


def respond(body):
    return ApiResponse(status=200, body=json.dumps(body).encode())


def annotate(key, value):
    return lambda cluster: cluster.annotations.update({key: value})


def add_stock_node(cluster, annotations=None):
    metadata = {"name": "b", "annotations": annotations or {}}
    cluster.nodes.append({"metadata": metadata, "status": {"allocatable": {GPU: "4"}}})


def lose_a_registration(cluster):
    add_stock_node(cluster, {"hami.io/node-handshake": "Requesting_2025-01-01 00:00:00"})


def run_hami_beside_a_stock_node(cluster):
    add_stock_node(cluster)
    del cluster.configmaps[0]["metadata"]["labels"]["app.kubernetes.io/part-of"]


def test_stock_node_is_a_note_because_our_extender_uses_it():
    cluster = Cluster()
    add_stock_node(cluster)

    report = cluster.report()

    assert report.findings == ()
    (note,) = report.notes
    assert "stock device plugin" in note
    assert "(b)" in note


def allocate_on_another_node(cluster):
    cluster.pods[0]["metadata"]["annotations"]["hami.io/vgpu-node"] = "b"


def fail_two_allocations(cluster):
    for name in ("second", "third"):
        cluster.add_pod(name)
        cluster.pods[-1]["metadata"]["creationTimestamp"] = "2025-12-31T10:00:00Z"
        cluster.pods[-1]["status"] = {"phase": "Failed", "reason": "UnexpectedAdmissionError"}


def test_failed_allocations_before_a_running_pod_are_no_finding():
    cluster = Cluster()
    fail_two_allocations(cluster)
    cluster.pods[0]["metadata"]["creationTimestamp"] = "2025-12-31T11:00:00Z"

    assert cluster.report().findings == ()


def sample_a_large_cluster(cluster):
    cluster.nodes += [{"metadata": {"name": f"n{index}"}} for index in range(100)]
    cluster.edit("percentageOfNodesToScore: 100", "")


def miss_the_webhook(cluster):
    for name in ("second", "third"):
        cluster.add_pending(name, scheduler="default-scheduler")


def uninstall_the_scheduler(cluster):
    cluster.configmaps, cluster.deployments, cluster.mutatingwebhookconfigurations = [], [], []
    del cluster.add_pending("second")["status"]["conditions"]


def name_a_missing_volcano_queue(cluster):
    header = {"apiVersion": "scheduling.volcano.sh/v1beta1"}
    group = {"metadata": {"name": "job", "namespace": "default"}, "spec": {"queue": "typo"}}
    cluster.others += [
        {**header, "kind": "Queue", "metadata": {"name": "default"}},
        {**header, "kind": "PodGroup", **group},
    ]
    link = {"scheduling.k8s.io/group-name": "job"}
    pod = cluster.add_pending("second", scheduler="volcano", annotations=link)
    pod["spec"]["containers"][0]["resources"] = {}


def name_a_missing_kueue_queue(cluster):
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "train"}}
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "typo"}
    job["spec"] = {"suspend": True, "template": {"spec": {"containers": [{"name": "c"}]}}}
    header = {"apiVersion": "kueue.x-k8s.io/v1beta2", "metadata": {"name": "main"}}
    cluster.others += [
        job,
        {**header, "kind": "LocalQueue", "spec": {"clusterQueue": "main"}},
        {**header, "kind": "ClusterQueue", "spec": {}},
    ]


def stall_the_rollout(cluster):
    condition = {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}
    cluster.deployments[0]["status"]["conditions"] = [condition]


def add_volcano(cluster, version="v1.9.0"):
    cluster.add_deployment("volcano", "gang", "volcano")
    containers = cluster.deployments[-1]["spec"]["template"]["spec"]["containers"]
    containers.append({"image": f"volcanosh/vc-scheduler:{version}"})


def forbid_the_lease_of_a_gang_scheduler(cluster):
    cluster.add_deployment("springtide-gang", "gang", "run", "--scheduler-name=batch")
    cluster.forbidden.add("batch")


def add_system_pod(cluster, labels, reason):
    cluster.add_pod("system", "")
    pod = cluster.pods[-1]
    pod["metadata"] |= {"namespace": "kube-system", "labels": labels}
    pod["spec"]["containers"][0]["resources"] = {}
    pod["status"]["containerStatuses"] = [{"name": "c", "state": {"waiting": {"reason": reason}}}]
    return pod


def fail_to_pull_the_image(cluster):
    deployment = cluster.deployments[0]
    del deployment["status"]
    return add_system_pod(cluster, deployment["spec"]["selector"]["matchLabels"], "ErrImagePull")


def keep_the_extender_unscheduled(cluster):
    pod = fail_to_pull_the_image(cluster)
    pod["spec"]["nodeName"] = ""
    pod["spec"]["schedulingGates"] = [{"name": "example.com/hold"}]
    condition = {"type": "PodScheduled", "status": "False", "message": "held by a gate"}
    pod["status"] = {"phase": "Pending", "conditions": [condition]}


def limit_the_priority_class(cluster):
    message = "insufficient quota to match these scopes: [{PriorityClass In [critical]}]"
    condition = {"type": "ReplicaFailure", "status": "True", "message": message}
    cluster.deployments[0]["status"] = {"conditions": [condition]}


def add_plugin(cluster, *, labels=None, taints=()):
    spec = {"nodeSelector": {"gpu": "on"}, "containers": [{"name": "c"}]}
    template = {"metadata": {"labels": PLUGIN}, "spec": spec}
    header = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "plugin"}}
    cluster.others.append({**header, "spec": {"template": template}})
    metadata = {"name": "b", "labels": labels or {}}
    cluster.nodes.append({"metadata": metadata, "spec": {"taints": taints}})


def taint_a_node_of_the_plugin(cluster):
    add_plugin(cluster, labels={"gpu": "on"}, taints=[{"key": GPU, "effect": "NoSchedule"}])


def crash_the_plugin(cluster):
    add_system_pod(cluster, PLUGIN, "CrashLoopBackOff")


def test_a_plugin_that_selects_no_node_is_a_note_with_the_label():
    cluster = Cluster()
    add_plugin(cluster)

    report = cluster.report()

    assert report.findings == ()
    assert "label it gpu=on" in report.notes[0]


@pytest.mark.parametrize("damage", [taint_a_node_of_the_plugin, crash_the_plugin])
def test_the_plugin_of_a_new_node_has_time_to_start(damage):
    cluster = Cluster()
    damage(cluster)
    cluster.nodes[-1]["metadata"]["creationTimestamp"] = "2025-12-31T23:55:00Z"

    report = cluster.report()

    assert report.findings == ()
    assert "On the new node" in report.notes[0]


def keep_the_plugin_initializing(cluster):
    add_system_pod(cluster, PLUGIN, "PodInitializing")["status"]["phase"] = "Pending"


def test_a_new_pod_of_the_plugin_has_time_to_start():
    cluster = Cluster()
    keep_the_plugin_initializing(cluster)
    cluster.pods[-1]["metadata"]["creationTimestamp"] = "2025-12-31T23:55:00Z"

    assert cluster.report().findings == ()


def test_a_device_node_that_is_down_is_a_note():
    cluster = Cluster()
    cluster.nodes[0]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]

    assert "not ready: a." in cluster.report().notes[0]


def rename_the_resource_of_the_plugin(cluster):
    cluster.allocatable["nvidia.com/vgpu"] = cluster.allocatable.pop(GPU)


def test_a_resource_in_an_annotation_is_a_note():
    cluster = Cluster()
    cluster.pods[0]["metadata"]["annotations"]["nvidia.com/gpumem"] = "2000"

    assert "annotation is ignored, as on default/first" in cluster.report().notes[0]


def test_a_device_pod_that_the_runtime_cannot_start_is_a_note():
    cluster = Cluster()
    state = {"waiting": {"reason": "RunContainerError"}}
    cluster.pods[0]["status"]["containerStatuses"] = [{"name": "c", "state": state}]

    assert "cannot start default/first" in cluster.report().notes[0]


def add_job(cluster, limits, **spec):
    pod = {"containers": [{"name": "c", "resources": {"limits": limits}}]}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "train", "uid": "train"}}
    cluster.others.append({**job, "spec": {**spec, "template": {"spec": pod}}})


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_suspended", "count"), [(True, 0), (False, 1)])
def test_a_job_that_no_node_can_hold_is_a_finding_unless_it_is_suspended(is_suspended, count):
    cluster = Cluster()
    add_job(cluster, {GPU: "64"}, suspend=is_suspended)

    assert len(cluster.report().findings) == count


@pytest.mark.parametrize(("cpu", "count"), [("2", 0), ("4", 1)])
def test_a_job_is_a_finding_only_if_even_an_unused_quota_denies_it(cpu, count):
    cluster = Cluster()
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team"}}
    cluster.others.append({**quota, "spec": {"hard": {"limits.cpu": "3"}}})
    cluster.pods[0]["spec"]["containers"][0]["resources"]["limits"]["cpu"] = "2"
    add_job(cluster, {"cpu": cpu})

    assert len(cluster.report().findings) == count


@pytest.mark.exhaustive
def test_a_pending_pod_is_explained_on_a_node_that_has_devices():
    cluster = Cluster()
    status = {"allocatable": {"cpu": "8", "pods": "9"}}
    cluster.nodes += [{"metadata": {"name": name}, "status": status} for name in "bc"]
    cluster.add_pending("second", memory="20000")

    (finding,) = cluster.report().findings

    assert "fits no node: on a, " in finding.message


def test_a_pod_that_waits_for_room_is_a_note():
    cluster = Cluster()
    add_volcano(cluster, "v1.13.0")
    cluster.add_pending("second", memory="10000")

    report = cluster.report()

    assert report.findings == ()
    assert "1 pod." in report.notes[0]


def test_a_scheduler_has_time_to_report_on_a_new_pod():
    cluster = Cluster()
    uninstall_the_scheduler(cluster)
    cluster.pods[-1]["metadata"]["creationTimestamp"] = "2025-12-31T23:59:45Z"

    assert cluster.report().findings == ()


def test_a_healthy_cluster_with_a_fresh_lock_has_no_findings():
    cluster = Cluster()
    cluster.annotations["hami.io/mutex.lock"] = "2025-12-31T23:59:00Z,default,first"

    report = cluster.report()

    assert (report.findings, report.notes, report.components) == ((), (), ("extender",))


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("check", "text", "damage"),
    [
        ("versions", "tag to v1.33.1", lambda c: setattr(c, "version", "v1.33.1+k3s1")),
        ("versions", "1.30 to 1.38", lambda c: setattr(c, "version", "v1.39.0")),
        ("availability", "No replica", lambda c: c.deployments[0].pop("status")),
        ("versions", "Volcano 1.9", add_volcano),
        ("availability", "1 of 2 replicas", stall_the_rollout),
        ("availability", "kube-system/system waits with ErrImagePull", fail_to_pull_the_image),
        ("availability", "held by a gate", keep_the_extender_unscheduled),
        ("availability", "common.priorityClassName", limit_the_priority_class),
        ("registration", "tolerate nvidia.com/gpu:NoSchedule", taint_a_node_of_the_plugin),
        ("registration", "serves nvidia.com/vgpu", rename_the_resource_of_the_plugin),
        ("registration", "PodInitializing", keep_the_plugin_initializing),
        ("registration", "has no pod there", lambda c: add_plugin(c, labels={"gpu": "on"})),
        ("registration", "CrashLoopBackOff", crash_the_plugin),
        ("permissions", "kube-system/hami-scheduler", lambda c: c.forbidden.add("hami-scheduler")),
        ("permissions", "kube-system/batch", forbid_the_lease_of_a_gang_scheduler),
        ("pending-pods", "default/third", miss_the_webhook),
        ("pending-pods", "recreate the pod", miss_the_webhook),
        ("pending-pods", "may not be running", uninstall_the_scheduler),
        ("pending-pods", "16000", lambda c: c.add_pending("second", memory="20000")),
        ("pending-pods", "typo", name_a_missing_volcano_queue),
        ("pending-pods", "typo", name_a_missing_kueue_queue),
        ("configuration", "same card", lambda c: c.add_deployment("springtide-extender")),
        ("configuration", "sample", sample_a_large_cluster),
        ("configuration", "httpTimeout", lambda c: c.edit("30s", "soon")),
        ("webhook", "not registered", lambda c: c.mutatingwebhookconfigurations.clear()),
        ("certificates", "no valid", lambda c: c.client.pop("caBundle")),
        ("certificates", "only until", lambda c: setattr(c, "now", NOW.replace(year=9000))),
        ("registration", "Node/a", annotate(REGISTER, "[{")),
        ("registration", "counts 3 nvidia.com/gpu", lambda c: c.allocatable.update({GPU: "3"})),
        ("registration", "GPU-a is unhealthy", annotate(REGISTER, UNHEALTHY)),
        ("registration", "hami.io/node-handshake-", lose_a_registration),
        ("registration", "stock device plugin", run_hami_beside_a_stock_node),
        ("vendors", "node-dcu-register", annotate("hami.io/node-dcu-register", "")),
        ("managed-resources", "gpumem", lambda c: c.edit('gpumem"', 'other"')),
        ("locks", "60 minutes", annotate("hami.io/mutex.lock", "2025-12-31T23:00:00Z,a,b")),
        ("locks", "invalid", annotate("hami.io/mutex.lock", "yesterday")),
        ("allocations", "rejected 2 device pods", fail_two_allocations),
        ("allocations", "devices are on b", allocate_on_another_node),
        ("allocations", "20000 of 16000 MiB", lambda c: c.add_pod("second")),
        ("allocations", "without a HAMi allocation", lambda c: c.add_pod("second", "")),
    ],
)
def test_a_defect_gives_one_finding(check, text, damage):
    cluster = Cluster()
    damage(cluster)

    (finding,) = cluster.report().findings

    assert finding.check == check
    assert text in str(finding)


@pytest.mark.parametrize(("binds", "count"), [(1, 1), (2**40, 0)], ids=["expired", "current"])
def test_running_pods_of_a_gang_scheduler_that_is_gone_give_a_finding(binds, count):
    cluster = Cluster()
    metadata = {"name": "train", "namespace": "ml", "creationTimestamp": "2025-12-31T10:00:00Z"}
    spec = {"nodeName": "a", "schedulerName": "springtide-gang", "containers": [{"name": "c"}]}
    cluster.pods.append({"metadata": metadata, "spec": spec, "status": {"phase": "Running"}})
    records = {"version": 1, "scheduler": "springtide-gang", "expires": 0, "entries": []}
    status = {"metadata": {"name": "springtide-gang-status", "namespace": "kube-system"}}
    cluster.configmaps.append(
        status | {"data": {"evicted": json.dumps(records | {"binds": binds})}}
    )

    findings = cluster.report().findings

    assert [item.object for item in findings] == ["Scheduler/springtide-gang"] * count


@pytest.mark.exhaustive
@pytest.mark.parametrize("other", ["cluster-autoscaler", "karpenter/controller"])
@pytest.mark.parametrize(
    ("flag", "count"),
    [("--cloud-provider=placeholder", 0), ("--dry-run", 0), ("--dry-run=false", 1)],
)
def test_another_autoscaler_conflicts_only_with_an_active_one(other, flag, count):
    cluster = Cluster()
    cluster.add_deployment(other)
    assert other in cluster.report().notes[0]

    cluster.add_deployment("springtide-autoscaler", flag)

    assert [finding.check for finding in cluster.report().findings] == ["autoscaler"] * count


def with_autoscaler(*, is_local=True, **status):
    cluster = Cluster()
    if is_local:
        cluster.add_deployment("springtide-autoscaler")
    status |= {"autoscalerStatus": "Running", "writer": "springtide"}
    status["clusterWide"] = {"health": {"lastProbeTime": NOW.isoformat()}}
    metadata = {"name": "cluster-autoscaler-status", "namespace": "kube-system"}
    data = {"status": json.dumps(status)}
    cluster.others.append(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
    )
    return cluster


def test_each_problem_of_a_group_or_buffer_is_one_finding():
    denied = {"scope": "NodeGroup", "errorClass": "Denied", "message": "Allow it."}
    rejected = {"scope": "CapacityBuffer", "errorClass": "Invalid", "message": "A typo."}
    problems = [denied | {"name": "a"}, denied | {"name": "b"}, rejected | {"name": "ml/spare"}]

    findings = with_autoscaler(problems=problems).report().findings

    assert {finding.object: finding.message for finding in findings} == {
        "NodeGroup/a": "Allow it. The same applies to b.",
        "CapacityBuffer/ml/spare": "A typo.",
    }


@pytest.mark.exhaustive
def test_an_autoscaler_that_cannot_reach_its_cloud_is_a_finding():
    assert with_autoscaler().report().findings == ()

    (finding,) = (
        with_autoscaler(message="AccessDenied: DescribeAutoScalingGroups").report().findings
    )

    assert (finding.check, finding.message) == (
        "autoscaler",
        "AccessDenied: DescribeAutoScalingGroups",
    )


def test_an_autoscaler_that_runs_in_another_cluster_is_known_by_its_status():
    (finding,) = with_autoscaler(is_local=False, message="AccessDenied").report().findings

    assert finding.object == "ConfigMap/kube-system/cluster-autoscaler-status"


def test_a_backoff_is_the_finding_for_the_pods_that_wait_for_it():
    health = {"cloudProviderTarget": 0, "minSize": 0, "maxSize": 2}
    scale_up = {"status": "Backoff", "backoffInfo": {"errorCode": "AccessDenied"}}
    cluster = with_autoscaler(nodeGroups=[{"name": "gpu", "health": health, "scaleUp": scale_up}])
    groups = [{"name": "gpu", "maxSize": 2, "instanceType": "p4d.24xlarge"}]
    cluster.others.append(
        {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups}
    )
    cluster.add_pending("large", memory="30000")

    (finding,) = cluster.report().findings

    assert (finding.check, finding.object) == ("autoscaler", "NodeGroup/gpu")
    assert "AccessDenied" in finding.message


def test_notes_about_other_components_are_shown_only_before_the_installation():
    cluster = Cluster()
    cluster.add_deployment("cluster-autoscaler")
    installed = cluster.report()

    del cluster.deployments[0]
    cluster.mutatingwebhookconfigurations.clear()
    cluster.annotations.clear()
    before = cluster.report()

    assert (len(installed.notes), installed.used_notes) == (1, ())
    assert installed.notes[0] in before.used_notes
    assert not any("webhook" in note for note in before.notes)


def test_another_metrics_server_conflicts_once_the_adapter_is_installed():
    cluster = Cluster()
    metadata = {"name": "v1beta1.external.metrics.k8s.io"}
    cluster.apiservices = [{"metadata": metadata, "spec": {"service": {"name": "keda"}}}]
    assert "keda" in cluster.report().notes[0]

    cluster.add_deployment("springtide-replicas-adapter")

    assert [finding.check for finding in cluster.report().findings] == ["metrics-adapter"]


def test_an_unreachable_cluster_exits_with_3(tmp_path, capsys):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        path = kubeconfig(tmp_path / "config", f"http://127.0.0.1:{unused.getsockname()[1]}")

        assert run(["doctor", "--kubeconfig", path]) == 3
    assert "cannot be reached" in capsys.readouterr().err


EXTERNAL, CUSTOM = "v1beta1.external.metrics.k8s.io", "v1beta2.custom.metrics.k8s.io"
ADAPTER = "springtide-replicas-adapter"


def register(cluster, name, service, **metadata):
    spec = {"service": {"name": service, "namespace": "ops"}, "caBundle": BUNDLE}
    cluster.apiservices.append({"metadata": {"name": name, **metadata}, "spec": spec})


@pytest.mark.parametrize("is_running", [True, False])
def test_two_servers_of_one_metrics_api_are_reported(is_running):
    cluster = Cluster()
    if is_running:
        cluster.add_deployment(ADAPTER)
    register(cluster, CUSTOM, ADAPTER)
    register(cluster, EXTERNAL, "keda")
    assert not cluster.report().findings

    register(cluster, "v1beta1.custom.metrics.k8s.io", "prometheus-adapter")

    (finding,) = cluster.report().findings
    assert finding.object == f"APIService/{CUSTOM}"
    assert "ops/prometheus-adapter also serves custom.metrics.k8s.io" in finding.message
    assert "replicasExecutor" in finding.remedy


@pytest.mark.sampled
@pytest.mark.parametrize("upstream", ["", "upstream: {url: https://keda}"])
@pytest.mark.parametrize("evidence", ["keda-metrics-apiserver", "release"])
def test_an_overwritten_api_service_is_reported_unless_the_adapter_forwards(evidence, upstream):
    cluster = Cluster()
    cluster.add_deployment(ADAPTER)
    cluster.deployments[-1]["spec"]["template"]["spec"]["volumes"] = [{"configMap": {"name": "a"}}]
    cluster.files["a"] = {"adapter.yaml": f"kind: ReplicasAdapterConfiguration\n{upstream}"}
    cluster.add_deployment(evidence)
    annotations = {"meta.helm.sh/release-name": "keda"} if evidence == "release" else {}
    register(cluster, EXTERNAL, ADAPTER, annotations=annotations)

    messages = [finding.message for finding in cluster.report().findings]

    assert ["keda" in message for message in messages] == ([] if upstream else [True])


def test_api_service_without_its_service_is_not_said_to_serve():
    cluster = Cluster()
    register(cluster, EXTERNAL, "keda")
    condition = {"type": "Available", "status": "False", "reason": "ServiceNotFound"}
    cluster.apiservices[-1]["status"] = {"conditions": [condition]}

    (note,) = cluster.report().notes

    assert note.startswith("The Service ops/keda is registered for external.metrics.k8s.io, but")


def test_executor_that_may_not_scale_its_workload_is_reported():
    cluster = Cluster()
    cluster.add_deployment("springtide-replicas-executor-chat")
    cluster.deployments[-1]["metadata"]["annotations"] = {"springtide.io/scale-target": "game/chat"}
    register(cluster, EXTERNAL, "keda")
    healthy = cluster.report()

    cluster.forbidden.add("chat")

    assert (healthy.findings, healthy.notes) == ((), ())
    assert "replicas-executor" in healthy.components
    (finding,) = cluster.report().findings
    assert "patch statefulsets.apps/scale of game/chat" in finding.message


def add_member(cluster, policy, volume):
    cluster.pods.append({
        "metadata": {"name": "chat-0", "namespace": "game", "annotations": {REPLICA: ""}},
        "spec": {"nodeName": "a", "containers": [{"name": "c"}], "volumes": [{"name": "v", **volume}]},
        "status": {"phase": "Running"},
    })  # fmt: skip
    policy = {"metric": "queue", "query": "sum(queue)", "thresholds": {"up": 9, "down": 5}} | policy
    document = json.dumps(configuration(policies={"custom": [policy]}))
    cluster.files["chat"] = {"chat.yaml": document, "notes": "ReplicasConfiguration: ["}


MOUNTED = {"configMap": {"name": "chat"}}


@pytest.mark.sampled
@pytest.mark.parametrize("volume", [MOUNTED, {"projected": {"sources": [MOUNTED]}}])
@pytest.mark.parametrize(
    ("policy", "count"),
    [
        ({}, 1),
        ({"coverageQuery": "count(queue)"}, 0),
        ({"validity": {"sparse": True}}, 0),
        ({"thresholds": {"up": 9}}, 0),
    ],
)
def test_policy_that_never_scales_down_is_reported(policy, count, volume):
    cluster = Cluster()
    add_member(cluster, policy, volume)

    report = cluster.report()

    assert [finding.object for finding in report.findings] == ["ConfigMap/game/chat"] * count
    assert all("queue of chat never allows" in finding.message for finding in report.findings)
    assert not report.notes


@pytest.mark.parametrize(
    ("policy", "volume"),
    [({}, {"secret": {}}), ({}, {"configMap": {"name": "gone"}}), ({"newField": 1}, MOUNTED)],
)
def test_member_without_a_readable_configuration_is_noted(policy, volume):
    cluster = Cluster()
    add_member(cluster, policy, volume)

    report = cluster.report()

    assert not report.findings
    assert "Pod/game/chat-0, so its policies were not checked" in report.notes[0]


def add_labelled_member(
    cluster, *, target="0", ready="True", since="23:56:59", mode="active", **metadata
):
    """Each pod belongs to another ReplicaSet of one Deployment."""
    add_member(cluster, {}, MOUNTED)
    cluster.files["chat"] = {"chat.yaml": json.dumps(configuration(mode=mode))}
    pod, revision = cluster.pods[-1], f"r{len(cluster.pods)}"
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"chat-{revision}"}
    pod["metadata"] |= {
        "name": f"chat-{revision}-a",
        "labels": {"pod-template-hash": revision, "hpa_scaling_target": target},
        "ownerReferences": [owner | {"uid": revision, "controller": True}],
        **metadata,
    }
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": f"2025-12-31T{since}Z"}
    pod["status"]["conditions"] = [condition]


@pytest.mark.parametrize(
    ("pods", "count"),
    [
        pytest.param([{}, {}], 1, id="all drained"),
        pytest.param([{}, {"target": "1", "ready": "False"}], 1, id="only an unready target"),
        pytest.param([{}, {"target": "1"}], 0, id="a target of another revision"),
        pytest.param([{"ready": "False"}], 0, id="starting"),
        pytest.param([{"since": "23:57:01"}], 0, id="just ready"),
        pytest.param([{"deletionTimestamp": "2026-01-01T00:10:00Z"}], 0, id="deleted"),
        pytest.param([{"mode": "drain_all"}], 0, id="drain_all"),
        pytest.param([{"mode": "observe"}], 0, id="observe"),
        pytest.param([{"labels": {}}], 0, id="etcd"),
        pytest.param([{"labels": {}, "annotations": {}}], 0, id="light mode"),
    ],
)
def test_ready_pods_without_a_target_are_reported(pods, count):
    cluster = Cluster()
    for pod in pods:
        add_labelled_member(cluster, **pod)

    report = cluster.report()

    assert [finding.object for finding in report.findings] == ["Deployment/game/chat"] * count
    assert not report.notes


def test_ready_pods_without_a_target_are_a_note_if_their_mode_is_unknown():
    cluster = Cluster()
    add_labelled_member(cluster)
    cluster.files.clear()

    report = cluster.report()

    assert not report.findings
    assert "Deployment/game/chat has ready pods, but none is Target" in report.notes[0]
