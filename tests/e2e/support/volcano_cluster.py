"""Volcano's real controllers, with `gang run` or with Volcano's scheduler and the sidecar."""

import os
import sys
from pathlib import Path
from urllib.request import urlopen

import yaml

from tests.e2e.support.helm_cluster import helm
from tests.e2e.support.npu_cluster import CONFIG, PODS, POLICIES, RETURN_WAIT, NpuCluster
from tests.e2e.support.rbac import grant
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tools.chart import CHART

VARIABLES = ("VOLCANO_SCHEDULER", "VOLCANO_CONTROLLER_MANAGER", "VOLCANO_CRDS")
SCHEDULER, CONTROLLER_MANAGER, CRDS = map(os.environ.get, VARIABLES)
USERS = {
    "volcano": "volcano-token,system:serviceaccount:volcano-system:volcano-scheduler,6",
    "run": "run-token,system:serviceaccount:kube-system:springtide-gang,7",
}
JOBS = "/apis/batch.volcano.sh/v1alpha1/namespaces/default/jobs"
BATCH_JOBS = "/apis/batch/v1/namespaces/default/jobs"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
GPU = "nvidia.com/gpu"
PARTIAL_GANG_S = 2
PATCH = CONFIG.with_name("volcano-patch.yaml")
SCHEDULER_FLAG, SIDECAR = (step["value"] for step in yaml.safe_load(PATCH.read_text()))


def start_volcano_controllers(plane, scheduler_name):
    command = [
        CONTROLLER_MANAGER,
        f"--kubeconfig={plane.kubeconfig('admin')}",
        f"--scheduler-name={scheduler_name}",
        "--leader-elect=false",
        "--controllers=job-controller,pg-controller,queue-controller,gc-controller",
    ]
    plane.processes.start("volcano-controllers", command)


def start_volcano_scheduler(plane, name, config):
    command = [
        SCHEDULER,
        f"--kubeconfig={plane.kubeconfig('admin')}",
        f"--scheduler-conf={config}",
        f"--listen-address=127.0.0.1:{free_port()}",
        "--leader-elect=false",
        "--cache-dumper=false",
        SCHEDULER_FLAG,
        "--schedule-period=300ms",
        "-v=3",
    ]
    plane.processes.start(name, command, environ={"DEBUG_SOCKET_DIR": str(config.parent)})


class VolcanoCluster(NpuCluster):
    """`mode` is the subcommand of `springtide gang`. It runs with the shipped permissions."""

    def __init__(self, plane, mode, folder):
        name = "volcano" if mode == "volcano" else "springtide-gang"
        self._extender_port = free_port()
        super().__init__(plane, scheduler_name=name, crds=Path(CRDS))
        self.mode, self.folder = mode, folder
        self.ports["gang"] = free_port()
        self.configure(
            RETURN_WAIT | {"partial-gang-timeout": f"{PARTIAL_GANG_S}s", "return-hold": "24h"}
        )

    def configure(self, params):
        super().configure(params)
        self.config.write_text(self.config.read_text().replace(":8087", f":{self._extender_port}"))

    def start_programs(self):
        plane = self.plane
        plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
        grant(plane, *self._permissions())
        start_volcano_controllers(plane, self.scheduler_name)
        if self.mode == "volcano":
            self.start_sidecar()
            self.start_scheduler("volcano", self.config)
        else:
            self.start("gang", "run", "--enqueue", kubeconfig=plane.kubeconfig("run"))
        eventually(lambda: self.metric("gang", "leader"), bool, timeout_s=120)

    def start_sidecar(self):
        """Run the container of the shipped patch, with its mount and ports moved to local ones."""
        probe, metrics_address = SIDECAR["readinessProbe"], f"127.0.0.1:{self.ports['gang']}"
        ports = {port["name"]: port["containerPort"] for port in SIDECAR["ports"]}
        moves = {
            f"={SIDECAR['volumeMounts'][0]['mountPath']}/": f"={self.config.parent}/",
            ":8087": f":{self._extender_port}",
            f"=:{ports[probe['httpGet']['port']]}": f"={metrics_address}",
        }
        arguments = SIDECAR["args"]
        for old, new in moves.items():
            assert any(old in argument for argument in arguments), old
            arguments = [argument.replace(old, new) for argument in arguments]
        kubeconfig = f"--kubeconfig={self.plane.kubeconfig('volcano')}"
        processes = self.plane.processes
        processes.start("gang", [sys.executable, "-m", "springtide", *arguments, kubeconfig])

        def is_ready():
            try:
                with urlopen(f"http://{metrics_address}{probe['httpGet']['path']}", timeout=5):
                    return True
            except OSError:
                return False

        processes.wait_until(is_ready, "ready", name="gang", timeout_s=90)

    def start_scheduler(self, name, config):
        start_volcano_scheduler(self.plane, name, config)

    def add_gpu_nodes(self, *names):
        objects = GangCluster(*names, resource=GPU)
        for name, node in objects.nodes.items():
            node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
            node["metadata"]["labels"]["leaf"] = "gpu"
            self.plane.create("/api/v1/nodes", node)
            self.objects.nodes[name] = node

    def set_health(self, node, **health):
        if GPU not in self.objects.nodes[node]["status"]["capacity"]:
            super().set_health(node, **health)

    def use_nodes(self, *names):
        self.cordon([name for name in self.objects.nodes if name not in names])

    def submit_job(self, name, size, *, policy="ordinary", requests=8, minimum=None, **options):
        """Create a Volcano Job, with the defaults that Volcano's webhook would fill in."""
        labels, tasks = options.pop("labels", {}), options.pop("tasks", [])
        template = self._template(name, requests, options.get("priorityClassName"))
        template["spec"]["restartPolicy"] = "Never"
        worker = {"name": "worker", "replicas": size, "minAvailable": size, "template": template}
        spec = {
            "schedulerName": self.scheduler_name,
            "queue": "default",
            "maxRetry": 1000,
            "minAvailable": minimum or size,
            "tasks": [worker, *(worker | task for task in tasks)],
            **options,
        }
        metadata = {"name": name, "labels": labels, "annotations": POLICIES.get(policy, {})}
        job = {"apiVersion": "batch.volcano.sh/v1alpha1", "kind": "Job", "metadata": metadata}
        self.plane.create(JOBS, job | {"spec": spec})

    def deploy(self, name, size, *, requests=8, priority=None, annotations=None, pods=None, **spec):
        """Create a Deployment without a PodGroup. `pods` are the annotations of its pods."""
        template = self._template(name, requests, priority)
        template["metadata"]["annotations"] = pods or {}
        template["spec"] |= spec
        spec = {"replicas": size, "selector": {"matchLabels": {"app": name}}, "template": template}
        metadata = {"name": name, "annotations": annotations or {}}
        self.plane.create(DEPLOYMENTS, {"metadata": metadata, "spec": spec})

    def scale(self, name, size):
        self.patch(f"{DEPLOYMENTS}/{name}", {"spec": {"replicas": size}})

    def running(self, name):
        """Return the uids of a workload's running pods."""
        return {
            pod["metadata"]["uid"]
            for pod in self.pods(name)
            if pod["status"]["phase"] == "Running" and "deletionTimestamp" not in pod["metadata"]
        }

    def reset(self):
        self.plane.request("DELETE", BATCH_JOBS, {"propagationPolicy": "Background"})
        for path in (JOBS, DEPLOYMENTS, DEPLOYMENTS.replace("deployments", "replicasets")):
            self.plane.request("DELETE", path)
        eventually(lambda: self.plane.request("DELETE", PODS)["items"], lambda pods: not pods)
        super().reset()
        for name in self.ports:
            assert "forbidden" not in self.plane.processes.log(name).read_text()

    def _start_pod(self, path, uid):
        super()._start_pod(path, uid, conditions=[{"type": "Ready", "status": "True"}])

    def _remove_pod(self, path, uid):
        """Report the final phase first, as a kubelet does. Volcano's job controller reacts to it."""
        self.patch(f"{path}/status", {"metadata": {"uid": uid}, "status": {"phase": "Failed"}})
        super()._remove_pod(path, uid)

    def _template(self, name, requests, priority):
        spec = {"schedulerName": self.scheduler_name, "priorityClassName": priority}
        pod = GangCluster().add_pod(name, requests, image=name, spec=spec)
        return {"metadata": {"labels": {"app": name}}, "spec": pod["spec"]}

    def _permissions(self):
        if self.mode == "volcano":
            return map(CONFIG.with_name, ("volcano-rbac.yaml", "volcano-policy.yaml"))
        return [chart_permissions(self.folder)]


def chart_permissions(folder, *settings):
    """Write the gang scheduler's roles and admission policies, and return the file."""
    values = "--set=image.repository=x,gang.enabled=true,gang.enqueue=true,gang.faultRetries=true"
    files = "policy.yaml", "gang/suspensions.yaml", "gang/rbac.yaml"
    options = "--namespace=kube-system", *(f"-s=templates/{name}" for name in files), values
    path = folder / "rbac.yaml"
    path.write_text(helm("template", "springtide", CHART, *options, *settings).stdout)
    return path
