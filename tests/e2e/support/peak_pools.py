"""One peak of inference against one training job, with `gang run` under the chart's permissions."""

import signal
from contextlib import contextmanager
from itertools import count

import yaml

from springtide.base.annotations import UNTRACKED_LABEL
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX
from tests.e2e.support.bulk import NODE_GRACE_S, metrics
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.intercepting_proxy import intercepting_proxy
from tests.e2e.support.npu_cluster import EXAMPLE
from tests.e2e.support.rbac import grant
from tests.e2e.support.stopping_kubelets import stopping_kubelets
from tests.e2e.support.volcano_cluster import GPU, USERS, chart_permissions
from tests.support.fakes.kubernetes.behavior import EXIT_CODE, STOP_S
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.ports import free_port
from tests.support.releases import previous_release

OPTIONS = PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=USERS)
RETURN_S_MAX = 10
"""From the end of a peak until the job runs again. A Job's first back-off alone takes as long."""
_GROUPS = {
    "Job": "batch/v1",
    "CronJob": "batch/v1",
    "Deployment": "apps/v1",
    "JobSet": "jobset.x-k8s.io/v1alpha2",
    "RayJob": "ray.io/v1",
    "PyTorchJob": "kubeflow.org/v1",
    "TFJob": "kubeflow.org/v1",
    "MPIJob": "kubeflow.org/v2beta1",
}


class PeakBed:
    """The scheduler reaches the API server through `proxy`."""

    def __init__(self, plane, kubelets, proxy, *, moves_replicas):
        self.moves_replicas = moves_replicas
        self.plane, self.kubelets, self.proxy = plane, kubelets, proxy
        self._port, self._numbers = free_port(), count()
        self._kubeconfig = kubeconfig(
            plane.layout.file("gang.json"),
            f"https://127.0.0.1:{proxy.port}",
            user={"token": "run-token"},
            cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
        )
        self.is_running = False

    def start(self):
        self._run(EXECUTABLE, f"--move-replicas={str(self.moves_replicas).lower()}")

    @contextmanager
    def rolled_back(self, folder, *, once):
        """Run the release before, which has caught up `once` that holds. No scheduler runs yet."""
        self._run(previous_release(folder).executable)
        try:
            eventually(once)
            yield
        finally:
            self.plane.stop("gang")
            self.is_running = False

    def _run(self, executable, *flags):
        flags += (f"--address=127.0.0.1:{self._port}", f"--kubeconfig={self._kubeconfig}")
        command = [executable, "gang", "run", "--leader-elect=false", *flags]
        self.plane.processes.start("gang", command)
        self.plane.processes.wait_until(self._leads, "leading", name="gang", timeout_s=90)
        self.is_running = True

    def kill_at(self, held):
        """Kill the scheduler when it has come to a held request."""
        held.wait()
        self.plane.stop("gang", sig=signal.SIGKILL)
        self.is_running = False
        held.drop()

    @contextmanager
    def pool(self):
        if not self.is_running:
            self.start()
        pool = PeakPool(self, f"pool-{next(self._numbers)}")
        try:
            yield pool
        finally:
            pool.clear()
        self.check_log()

    def check_log(self):
        log = self.plane.processes.log("gang").read_text()
        assert "Traceback" not in log
        assert "forbidden" not in log

    def _leads(self):
        try:
            return metrics(self._port)["springtide_gang_leader"]
        except OSError:
            return False


@contextmanager
def peak_bed(plane, folder, *, stop_s=1, moves_replicas=False):
    for item in yaml.safe_load_all((EXAMPLE / "preempt.yaml").read_text()):
        plane.create("/apis/scheduling.k8s.io/v1/priorityclasses", item)
    plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
    grant(
        plane, chart_permissions(folder, f"--set=gang.moveReplicas={str(moves_replicas).lower()}")
    )
    with stopping_kubelets(plane, stop_s) as kubelets, intercepting_proxy(plane) as proxy:
        yield PeakBed(plane, kubelets, proxy, moves_replicas=moves_replicas)


def pool_node(name, pool):
    room = {"cpu": "96", "memory": "1Ti", "pods": "110", GPU: "8"}
    ready = [{"type": "Ready", "status": "True"}]
    labels = {"pool": pool, "kubernetes.io/hostname": name}
    status = {"capacity": room, "allocatable": room, "conditions": ready}
    return {"metadata": {"name": name, "labels": labels}, "status": status}


class PeakPool:
    """A namespace with nodes of its own. The job is `train`, and the service `chat`."""

    def __init__(self, bed, name):
        self.bed, self.plane, self.name = bed, bed.plane, name
        self.scheduler_name = "springtide-gang"
        self.home, self.kind, self._nodes, self._created = {}, "", [], set()
        self.plane.create("/api/v1/namespaces", {"metadata": {"name": name}})

    def add_nodes(self, number):
        for _ in range(number):
            name = f"{self.name}-{len(self._nodes)}"
            self.plane.create("/api/v1/nodes", pool_node(name, self.name))
            self._nodes.append(name)

    def template(self, app="train", *, gpus=8, stop_s=1, exit_code=143, name="main", **spec):
        limits = {GPU: gpus} if gpus else {"cpu": 1}
        spec |= {
            "schedulerName": self.scheduler_name,
            "priorityClassName": "inference" if app == "chat" else "training",
            "nodeSelector": {"pool": self.name},
            "containers": [{"name": name, "image": f"{app}:1", "resources": {"limits": limits}}],
        }
        annotations = {STOP_S: str(stop_s), EXIT_CODE: str(exit_code)}
        return {"metadata": {"labels": {"app": app}, "annotations": annotations}, "spec": spec}

    def job_spec(self, size, pods=None, **spec):
        """Return an Indexed Job that its first failure ends. `pods` are options of `template`."""
        return {
            "completionMode": "Indexed",
            "completions": size,
            "parallelism": size,
            "backoffLimit": 0,
            "template": self.template(restartPolicy="Never", **(pods or {})),
            **spec,
        }

    def path(self, kind, name=""):
        collection = f"/apis/{_GROUPS[kind]}/namespaces/{self.name}/{kind.lower()}s"
        return f"{collection}/{name}" if name else collection

    def apply(self, kind, spec, *, name="train", labels=None, is_forced=False):
        """Apply on the server, as a GitOps tool does. A conflict raises HTTPError."""
        metadata = {"name": name, "labels": labels or {}}
        body = {"apiVersion": _GROUPS[kind], "kind": kind, "metadata": metadata, "spec": spec}
        path = f"{self.path(kind, name)}?fieldManager=gitops&force={str(is_forced).lower()}"
        self.plane.request("PATCH", path, body, content_type="application/apply-patch+yaml")
        self._created.add(kind)

    def train(self, kind, spec, size, *, labels=None):
        """Start the job on as many nodes as it fills."""
        self.add_nodes(size - len(self._nodes))
        self.kind = kind
        self.apply(kind, spec, labels=labels)
        self.home = eventually(self.places, lambda places: len(places) == size, timeout_s=120)

    def train_job(self, size=2, pods=None, **spec):
        self.train("Job", self.job_spec(size, pods, **spec), size)

    def serve(self, replicas):
        selector = {"matchLabels": {"app": "chat"}}
        spec = {"replicas": replicas, "selector": selector, "template": self.template("chat")}
        self.apply("Deployment", spec, name="chat")

    def begin_peak(self, replicas=1):
        self.serve(replicas)
        eventually(lambda: self.running("chat"), lambda pods: len(pods) == replicas)

    def end_peak(self):
        self.serve(0)
        eventually(lambda: self.pods("chat"), lambda pods: not pods)

    def peak(self):
        """Play a peak, after which every rank must soon run where it ran before."""
        self.begin_peak()
        self.end_peak()
        self.wait_until_home()

    def wait_until_home(self):
        eventually(self.places, self.home.__eq__, timeout_s=RETURN_S_MAX)

    def finish(self):
        """Let the ranks succeed. Return the status of their Job, which must not run them again."""
        for pod in self.running():
            self.bed.kubelets.end(pod, 0)
        eventually(lambda: self.stored("Job")["status"], lambda status: "completionTime" in status)
        consistently(self.running, lambda pods: not pods, for_s=1)
        return self.stored("Job")["status"]

    def pods(self, app="train"):
        return [
            pod
            for pod in list(self.bed.kubelets.pods.values())
            if pod["metadata"]["namespace"] == self.name
            and pod["metadata"].get("labels", {}).get("app") == app
        ]

    def running(self, app="train"):
        return [
            pod
            for pod in self.pods(app)
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        ]

    def uids(self):
        return {pod["metadata"]["uid"] for pod in self.running()}

    def leaving(self):
        return [pod for pod in self.pods() if "deletionTimestamp" in pod["metadata"]]

    def untracked(self):
        return [pod for pod in self.pods() if UNTRACKED_LABEL in pod["metadata"]["labels"]]

    def places(self):
        """Return the node of each running rank. A pod without an index is known by its node."""
        places = {}
        for pod in self.running():
            metadata, node = pod["metadata"], pod["spec"]["nodeName"]
            has_rank_in_name = "training.kubeflow.org/replica-index" in metadata["labels"]
            rank = metadata["name"] if has_rank_in_name else node
            places[metadata["annotations"].get(COMPLETION_INDEX, rank)] = node
        return places

    def stored(self, kind=""):
        (item,) = self.plane.request("GET", self.path(kind or self.kind))["items"]
        return item

    def warnings(self):
        events = self.plane.request("GET", f"/api/v1/namespaces/{self.name}/events")["items"]
        return [event["message"] for event in events if event["reason"] == "EvictionEndsJob"]

    def protect(self, number):
        """Create a PodDisruptionBudget that keeps this many ranks, and wait until it applies."""
        path = f"/apis/policy/v1/namespaces/{self.name}/poddisruptionbudgets"
        spec = {"minAvailable": number, "selector": {"matchLabels": {"app": "train"}}}
        self.plane.create(path, {"metadata": {"name": "train"}, "spec": spec})
        eventually(
            lambda: self.plane.request("GET", f"{path}/train")["status"],
            lambda status: status.get("observedGeneration"),
        )

    def clear(self):
        for kind in self._created:
            self.plane.request("DELETE", self.path(kind), {"propagationPolicy": "Background"})
        for name in self._nodes:
            self.plane.request("DELETE", f"/api/v1/nodes/{name}")
