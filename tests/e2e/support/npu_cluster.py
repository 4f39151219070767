"""NPU nodes, Volcano's CRDs and gang workloads on a real control plane."""

import re
import subprocess
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.error import HTTPError

import yaml as pyyaml

from springtide.model.npu import ASCEND_910
from springtide.wire import yaml
from tests.e2e.support.bulk import create_all, metrics
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

EXAMPLE = Path(__file__).parents[3] / "examples" / "shared-cluster"
CONFIG = EXAMPLE / "volcano-scheduler.conf"
PODS = "/api/v1/namespaces/default/pods"
SETS = "/apis/apps/v1/namespaces/default/statefulsets"
GROUPS = "/apis/scheduling.volcano.sh/v1beta1/namespaces/default/podgroups"
QUEUES = "/apis/scheduling.volcano.sh/v1beta1/queues"
REPORTS = "/api/v1/namespaces/kube-system/configmaps"
POLICY = "huawei.com/schedule_policy"
POLICIES = {
    "ordinary": {POLICY: "chip8-node8"},
    "super-pod": {POLICY: "chip8-node8-sp", "sp-block": "16"},
    "multilevel": {POLICY: "multilevel", "huawei.com/affinity-config": "level1=2"},
}
NETWORK = {
    "super-pod-size": "4",
    "reserve-nodes": "0",
    "resource-level-config": '{"default": {"level1": {"label": "leaf"}, "level2": {"label": "spine"}}}',
}
# These nodes list no images, so by default a gang would see no pull that is worth a wait.
RETURN_WAIT = {"return-wait": "30s"}
TERMINATION_S = 0.3


def install_crd(plane, api_version, kind, *, scope="Namespaced", has_status=True):
    """Install a CRD without a schema, and wait until it is served."""
    (group, name), plural = api_version.split("/"), re.sub("ys$", "ies", f"{kind.lower()}s")
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": name, "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    version["subresources"] = {"status": {}} if has_status else {}
    names = {"kind": kind, "plural": plural}
    spec = {"group": group, "scope": scope, "names": names, "versions": [version]}
    # A group under k8s.io needs this annotation.
    approval = {"api-approved.kubernetes.io": "unapproved"}
    metadata = {"name": f"{plural}.{group}", "annotations": approval}
    _create_crd(plane, {"metadata": metadata, "spec": spec})


def _create_crd(plane, crd):
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    plane.create(path, crd)
    eventually(
        lambda: (
            plane.request("GET", f"{path}/{crd['metadata']['name']}")["status"]["conditions"] or ()
        ),
        lambda conditions: (
            ("Established", "True") in {(item["type"], item["status"]) for item in conditions}
        ),
    )


class NpuCluster:
    """Nodes `n0`, `n1` and so on, with two in a leaf and four in a super pod.

    `crds` is a directory with Volcano's own CRDs.
    """

    def __init__(self, plane, nodes=8, scheduler_name="springtide-gang", crds=None):
        self.plane, self.scheduler_name = plane, scheduler_name
        self.config = plane.layout.file(CONFIG.name)
        self.objects, self.ports, self.violations = GangCluster(), {}, []
        self.configure(RETURN_WAIT)
        if crds is None:
            install_crd(plane, "scheduling.volcano.sh/v1beta1", "PodGroup", has_status=False)
            install_crd(plane, "scheduling.volcano.sh/v1beta1", "Queue", scope="Cluster")
        else:
            for path in crds.glob("*.yaml"):
                _create_crd(plane, pyyaml.load(path.read_bytes(), pyyaml.CSafeLoader))
        self.scale_up_to(nodes)
        classes = "/apis/scheduling.k8s.io/v1/priorityclasses"
        for name, path in (("preempt.yaml", classes), ("reclaim.yaml", QUEUES)):
            for document in yaml.load_documents((EXAMPLE / name).read_bytes(), name):
                plane.create(path, document.value)
        self._wait_for_taints(0)

    def configure(self, params):
        """Write the guide's configuration, with the nodes' network and these init-params."""
        config = pyyaml.safe_load(CONFIG.read_text())
        config["configurations"][0]["arguments"] |= NETWORK | params
        self.config.write_text(pyyaml.safe_dump(config))

    def scale_up_to(self, size):
        first = len(self.objects.nodes)
        for index in range(first, size):
            labels = {"leaf": f"l{index // 2}", "spine": f"s{index // 4}"}
            node = self.objects.add_node(f"n{index}", labels=labels, super_pod=index // 4)
            node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
        create_all(self.plane, "/api/v1/nodes", list(self.objects.nodes.values())[first:])
        create_all(self.plane, REPORTS, list(self.objects.others.values())[first:])

    def start(self, name, *arguments, kubeconfig=None):
        """Start `springtide gang ...`, and wait until it listens."""
        port = self.ports.setdefault(name, free_port())
        kubeconfig = kubeconfig or self.plane.kubeconfig("admin")
        flags = [
            f"--address=127.0.0.1:{port}",
            f"--kubeconfig={kubeconfig}",
            f"--config={self.config}",
        ]
        command = [sys.executable, "-m", "springtide", "gang", *arguments, *flags]
        self.plane.processes.start(name, command)
        self.plane.processes.wait_until(
            lambda: self.metric(name, "leader") is not None, "listening", name=name, timeout_s=90
        )

    def metric(self, process, name):
        with suppress(OSError):
            return metrics(self.ports[process])[f"springtide_gang_{name}"]

    def report(self, *arguments):
        """Return what a command prints, on one line."""
        kubeconfig = f"--kubeconfig={self.plane.kubeconfig('admin')}"
        command = [sys.executable, "-m", "springtide", *arguments, kubeconfig]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        return " ".join(result.stdout.split())

    def patch(self, path, body):
        return self.plane.request("PATCH", path, body, content_type="application/merge-patch+json")

    def cordon(self, names):
        """Make exactly these nodes unschedulable."""
        for name in self.objects.nodes:
            self.patch(f"/api/v1/nodes/{name}", {"spec": {"unschedulable": name in names}})
        self._wait_for_taints(len(names))

    def set_health(self, node, **health):
        self.objects.set_health(node, **health)
        name = f"mindx-dl-deviceinfo-{node}"
        self.patch(f"{REPORTS}/{name}", self.objects.others[name])

    def submit(self, name, size, *, policy="ordinary", chips=8, labels=None, **group):
        """Create a PodGroup and a StatefulSet."""
        objects = GangCluster()
        spec = {
            "schedulerName": self.scheduler_name,
            "priorityClassName": group.get("priorityClassName"),
        }
        group = {"minMember": max(size, 1), "queue": "default", **group}
        objects.add_job(
            name, 1, chips, labels=labels, annotations=POLICIES[policy], spec=spec, **group
        )
        del objects.groups[name]["metadata"]["ownerReferences"]
        self.plane.create(GROUPS, objects.groups[name])
        metadata = {"labels": {"app": name}, "annotations": {"scheduling.k8s.io/group-name": name}}
        spec = {
            "replicas": size,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": metadata, "spec": objects.pods[f"{name}-0"]["spec"]},
        }
        self.plane.create(SETS, {"metadata": {"name": name}, "spec": spec})

    def scale(self, name, size):
        self.patch(f"{SETS}/{name}", {"spec": {"replicas": size}})

    def pods(self, name=""):
        return self.plane.request("GET", f"{PODS}?labelSelector=app%3D{name}" if name else PODS)[
            "items"
        ]

    def nodes_of(self, name):
        """Return the node of each pod by rank, or None unless it is running."""
        return [
            pod["spec"]["nodeName"]
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
            else None
            for pod in self.pods(name)
        ]

    def wait(self, name, running):
        """Wait until this many pods of a workload run, and return its nodes."""
        return eventually(
            lambda: self.nodes_of(name), lambda nodes: sum(map(bool, nodes)) == running
        )

    def start_tidal_jobs(self, policy, action):
        """Start training on the last four nodes, which it would not choose again by itself."""
        field = "priorityClassName" if action == "preempt" else "queue"
        self.cordon(["n0", "n1", "n2", "n3"])
        self.submit("train", 4, policy=policy, **{field: "training"})
        self.submit("infer", 0, **{field: "inference"})
        home = self.wait("train", 4)
        self.cordon([])
        return home

    def scale_out_inference(self, training="train"):
        """Scale inference out until training is evicted, and return the inference nodes."""
        for size in (4, 6):
            self.scale("infer", size)
            nodes = self.wait("infer", size)
        self.wait(training, 0)
        return nodes

    def scale_in_inference(self, training="train"):
        """Scale inference to zero, and return the training nodes."""
        self.scale("infer", 0)
        eventually(lambda: self.pods("infer"), lambda pods: not pods)
        return self.wait(training, 4)

    def reset(self):
        """Delete the workloads, and fail if an invariant was violated or a scheduler raised."""
        self.plane.request("DELETE", SETS)
        eventually(lambda: self.plane.request("DELETE", PODS)["items"], lambda pods: not pods)
        self.plane.request("DELETE", GROUPS)
        self.cordon([])
        for node in self.objects.nodes:
            self.set_health(node)
        assert not self.violations
        for name in self.ports:
            assert "Traceback" not in self.plane.processes.log(name).read_text()

    @contextmanager
    def kubelets(self):
        """Start and stop pods, and check their chips as the Ascend device plugin would."""
        stop, deleted_s = threading.Event(), {}

        def run():
            while not stop.wait(0.1):
                pods = [
                    pod for pod in self.pods() if pod["spec"].get("nodeName") in self.objects.nodes
                ]
                self._check_chips(pod for pod in pods if pod["status"]["phase"] != "Failed")
                for pod in pods:
                    with suppress(HTTPError):
                        self._sync(pod, deleted_s)

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield self
        finally:
            stop.set()
            thread.join()

    def _sync(self, pod, deleted_s):
        path, uid = f"{PODS}/{pod['metadata']['name']}", pod["metadata"]["uid"]
        if "deletionTimestamp" in pod["metadata"]:
            if time.monotonic() - deleted_s.setdefault(uid, time.monotonic()) > TERMINATION_S:
                self._remove_pod(path, uid)
        elif pod["status"]["phase"] == "Pending":
            self._start_pod(path, uid)

    def _start_pod(self, path, uid, **status):
        status = {"phase": "Running", **status}
        self.patch(f"{path}/status", {"metadata": {"uid": uid}, "status": status})

    def _remove_pod(self, path, uid):
        self.plane.request("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})

    def _check_chips(self, pods):
        allocated = set()
        for pod in pods:
            annotations, spec = pod["metadata"].get("annotations", {}), pod["spec"]
            names = filter(None, annotations.get(ASCEND_910, "").split(","))
            chips = {(spec["nodeName"], name) for name in names}
            count = int(spec["containers"][0]["resources"].get("limits", {}).get(ASCEND_910, 0))
            is_ordered = annotations.get("predicate-time", "").isdigit()
            if count and (len(chips - allocated) != count or not is_ordered):
                self.violations.append((pod["metadata"]["name"], annotations))
            allocated |= chips

    def _wait_for_taints(self, count):
        def tainted():
            nodes = self.plane.request("GET", "/api/v1/nodes?labelSelector=leaf")["items"]
            return sum(bool(node["spec"].get("taints")) for node in nodes)

        eventually(tainted, lambda actual: actual == count)
