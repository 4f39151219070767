"""The fake kubelets of a life's nodes. They take their time, and write what real ones write."""

from itertools import count

from tools.verification.api import Client, Object, name_of, path_of, uid_of
from tools.verification.lives import manifests
from tools.verification.lives.agents import Agent, Steps, Task
from tools.verification.lives.clock import Clock, real_s, seconds_of, timestamp
from tools.verification.lives.generator import MINUTE_S, Life
from tools.verification.lives.progress import (
    Progress,
    condition,
    has_ended,
    is_spare,
    is_terminating,
    is_true,
    label,
)

MOMENT_S = 0.2
EARLY_BACKOFF_S = 80
MAX_BACKOFF_S = 300
RUN_UNTIL_OOM_S = 3 * MINUTE_S
REJECT_AFTER_S = 5 * MINUTE_S
GRACE_LEFT_S = 5
_NODE_CONDITIONS = (
    ("MemoryPressure", "False", "KubeletHasSufficientMemory"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID"),
    ("Ready", "True", "KubeletReady"),
)


def _now() -> str:
    return timestamp(real_s())


def _waiting(reason: str, message: str = "") -> Object:
    return {"waiting": {"reason": reason, "message": message}}


class PodWorker:
    """Keeps the state of one pod's containers, and derives the pod's status from it."""

    def __init__(self, kubelet: Kubelet, pod: Object) -> None:
        self._kubelet = kubelet
        self.pod = pod
        self.is_stopping = False
        self.has_sandbox = False
        self.phase = "Pending"
        self._started = _now()
        self._conditions: dict[str, Object] = {}
        inits = pod["spec"].get("initContainers", ())
        reason = "PodInitializing" if inits else "ContainerCreating"
        self.inits = [self._new_status(container, reason) for container in inits]
        self.main = self._new_status(pod["spec"]["containers"][0], reason)

    @staticmethod
    def _new_status(container: Object, reason: str) -> Object:
        return {
            "name": container["name"],
            "image": container["image"],
            "imageID": "",
            "ready": False,
            "started": False,
            "restartCount": 0,
            "state": _waiting(reason),
            "lastState": {},
        }

    def report(
        self, status: Object, reason: str, message: str, *, is_warning: bool = False
    ) -> None:
        field = "containers" if status is self.main else "initContainers"
        self._kubelet.report(
            self.pod,
            {"component": "kubelet", "host": self.pod["spec"]["nodeName"]},
            reason,
            message,
            is_warning=is_warning,
            field_path=f"spec.{field}{{{status['name']}}}" if status else "",
        )

    def start(self, status: Object) -> None:
        self.report(status, "Created", f"Created container: {status['name']}")
        self.report(status, "Started", f"Started container {status['name']}")
        status |= {
            "state": {"running": {"startedAt": _now()}},
            "started": True,
            "containerID": f"containerd://{uid_of(self.pod)[:8]}{status['restartCount']}",
        }

    def end(self, status: Object, exit_code: int, reason: str = "") -> None:
        if "running" not in status["state"]:
            return
        terminated = {
            "exitCode": exit_code,
            "reason": reason or ("Error" if exit_code else "Completed"),
            "startedAt": status["state"]["running"]["startedAt"],
            "finishedAt": _now(),
        }
        is_ready = status is not self.main and exit_code == 0
        status |= {"state": {"terminated": terminated}, "started": False, "ready": is_ready}

    def exit(self, exit_code: int) -> None:
        for status in (*self.inits, self.main):
            self.end(status, exit_code)
        self.phase = "Failed" if exit_code else "Succeeded"
        self.has_sandbox = False
        self.write()

    def backdate_readiness(self, seconds: int) -> None:
        ready = self._conditions["Ready"]
        ready["lastTransitionTime"] = timestamp(seconds_of(ready["lastTransitionTime"]) - seconds)
        self.write()

    def write(self) -> None:
        incomplete = " ".join(status["name"] for status in self.inits if not status["ready"])
        self._set("PodReadyToStartContainers", is_true=self.has_sandbox)
        self._set(
            "Initialized",
            is_true=not incomplete,
            reason="ContainersNotInitialized",
            message=f"containers with incomplete status: [{incomplete}]",
        )
        ended = {"Succeeded": "PodCompleted", "Failed": "PodFailed"}.get(self.phase)
        for kind in ("Ready", "ContainersReady"):
            self._set(
                kind,
                is_true=self.main["ready"],
                reason=ended or "ContainersNotReady",
                message="" if ended else f"containers with unready status: [{self.main['name']}]",
            )
        status = {
            "phase": self.phase,
            "conditions": [*self._conditions.values(), condition(self.pod, "PodScheduled")],
            "startTime": self._started,
            "hostIP": "192.0.2.1",
            "initContainerStatuses": self.inits,
            "containerStatuses": [self.main],
        }
        if self.has_sandbox:
            status["podIP"] = "192.0.2.2"
        self.patch(status)

    def patch(self, status: Object) -> None:
        # The UID keeps it from a new pod of the same name.
        self._kubelet.client.patch(
            self.pod, {"metadata": {"uid": uid_of(self.pod)}, "status": status}
        )

    def _set(self, kind: str, *, is_true: bool, reason: str = "", message: str = "") -> None:
        before = self._conditions.get(kind, {})
        entry = {"type": kind, "status": str(is_true), "lastTransitionTime": _now()}
        if before.get("status") == entry["status"]:
            entry["lastTransitionTime"] = before["lastTransitionTime"]
        if not is_true:
            entry |= {"reason": reason, "message": message}
        self._conditions[kind] = entry


class Kubelet(Agent):
    def __init__(self, life: Life, client: Client, clock: Clock) -> None:
        super().__init__(life, client, clock)
        self.lacks_image = "image" in {life.fault, life.late}
        self._workers: dict[str, PodWorker] = {}
        self._images: set[tuple[str, str]] = set()
        self._progress = Progress(life, ())

    def beat(self, node: Object) -> None:
        """Post a node's status."""
        conditions = [
            {
                "type": kind,
                "status": status,
                "reason": reason,
                "lastHeartbeatTime": _now(),
                "lastTransitionTime": node["metadata"]["creationTimestamp"],
            }
            for kind, status, reason in _NODE_CONDITIONS
        ]
        self.client.patch(node, {"status": {"conditions": conditions}})

    def observe(self, progress: Progress) -> None:
        self._progress = progress
        for pod in progress.objects["Pod"].values():
            uid = uid_of(pod)
            if "nodeName" not in pod["spec"]:
                continue
            if uid not in self._workers:
                self._workers[uid] = PodWorker(self, pod)
                self.tasks[uid] = Task(self._run(self._workers[uid]))
            worker = self._workers[uid]
            worker.pod = pod
            if is_terminating(pod) and not worker.is_stopping:
                worker.is_stopping = True
                self.tasks[uid] = Task(self._stop(worker))

    def exit(self, pod: Object, exit_code: int) -> None:
        """Let a running pod's program end."""
        self._workers[uid_of(pod)].exit(exit_code)

    def _run(self, worker: PodWorker) -> Steps:
        life, app = self.life, label(worker.pod, "app")
        if app != manifests.NAME:
            yield from self._run_other(worker, app)
            return
        if life.fault == "kubelet":
            self.note_failure()
            return
        if life.fault == "rejection":
            yield from self._reject(worker)
            return
        worker.write()
        yield MOMENT_S
        worker.has_sandbox = True
        for status in worker.inits:
            yield from self._pull(worker, status)
            worker.start(status)
            worker.write()
            yield self._is_head_ready if status["name"] == "wait-gcs-ready" else life.init_s
            worker.end(status, 0)
        yield from self._pull(worker, worker.main)
        worker.start(worker.main)
        worker.phase = "Running"
        yield from self._serve(worker)

    def _run_other(self, worker: PodWorker, app: str) -> Steps:
        worker.start(worker.main)
        worker.has_sandbox, worker.phase, worker.main["ready"] = True, "Running", True
        worker.write()
        if app == manifests.BYSTANDER:
            # A real cluster always has some event.
            message = "Nameserver limits were exceeded, some nameservers have been omitted"
            worker.report({}, "DNSConfigForming", message, is_warning=True)
        yield from ()

    def _serve(self, worker: PodWorker) -> Steps:
        life = self.life
        if is_spare(worker.pod):
            worker.write()
            worker.report(worker.main, "Unhealthy", "Readiness probe failed: ", is_warning=True)
            return
        if life.unready_s and "readinessProbe" in worker.pod["spec"]["containers"][0]:
            worker.write()
            message = "Readiness probe failed: HTTP probe failed with statuscode: 503"
            worker.report(worker.main, "Unhealthy", message, is_warning=True)
            yield life.unready_s
        worker.main["ready"] = True
        worker.write()
        if life.fault == "oom":
            yield from self._crash(worker)
        if life.min_ready_s:
            yield life.min_ready_s
            worker.backdate_readiness(life.min_ready_s)
        role = label(worker.pod, "jobset.sigs.k8s.io/replicatedjob-name")
        if life.variant == "Complete" and role == manifests.FIRST:
            yield life.run_s
            worker.exit(0)

    def _is_head_ready(self) -> bool:
        heads = (pod for pod in self._progress.pods if label(pod, "ray.io/node-type") == "head")
        return any(is_true(pod, "Ready") for pod in heads)

    def _pull(self, worker: PodWorker, status: Object) -> Steps:
        image = status["image"]
        key = (worker.pod["spec"]["nodeName"], image)
        if key in self._images:
            worker.report(status, "Pulled", f'Container image "{image}" already present on machine')
            return
        yield from self._fail_to_pull(worker, status)
        # The kubelet writes no status during a pull, so the sandbox does not show yet.
        worker.report(status, "Pulling", f'Pulling image "{image}"')
        yield self.life.pull_s or MOMENT_S
        self._images.add(key)
        minutes, seconds = divmod(self.life.pull_s, MINUTE_S)
        took = f"{minutes}m{seconds}s" if minutes else "204ms"
        message = f'Successfully pulled image "{image}" in {took} ({took} including waiting)'
        worker.report(status, "Pulled", message)

    def _fail_to_pull(self, worker: PodWorker, status: Object) -> Steps:
        image = status["image"]
        error = f'failed to pull and unpack image "{image}": failed to resolve reference: not found'
        backoff = f'Back-off pulling image "{image}"'
        while self.lacks_image:
            if self.life.fault:
                self.note_failure()
            worker.report(status, "Pulling", f'Pulling image "{image}"')
            worker.report(
                status, "Failed", f'Failed to pull image "{image}": {error}', is_warning=True
            )
            worker.report(status, "Failed", "Error: ErrImagePull", is_warning=True)
            status["state"] = _waiting("ErrImagePull", error)
            worker.write()
            yield MOMENT_S
            worker.report(status, "BackOff", backoff)
            worker.report(status, "Failed", "Error: ImagePullBackOff", is_warning=True)
            status["state"] = _waiting("ImagePullBackOff", backoff)
            worker.write()
            yield MAX_BACKOFF_S if self.life.fault else EARLY_BACKOFF_S

    def _crash(self, worker: PodWorker) -> Steps:
        main = worker.main
        pod = f"{name_of(worker.pod)}_{self.life.name}({uid_of(worker.pod)})"
        for restarts in count():
            yield RUN_UNTIL_OOM_S
            self.note_failure()
            worker.end(main, 137, "OOMKilled")
            worker.write()
            yield MOMENT_S
            main["lastState"] = main["state"]
            # The first restart is immediate.
            if restarts:
                backoff_s = min(5 * 2**restarts, MAX_BACKOFF_S)
                message = (
                    f"back-off {backoff_s}s restarting failed container={main['name']} pod={pod}"
                )
                main["state"] = _waiting("CrashLoopBackOff", message)
                worker.write()
                message = f"Back-off restarting failed container {main['name']} in pod {pod}"
                worker.report(main, "BackOff", message, is_warning=True)
                yield backoff_s
            main["restartCount"] += 1
            yield from self._pull(worker, main)
            worker.start(main)
            main["ready"] = True
            worker.write()

    def _reject(self, worker: PodWorker) -> Steps:
        """Each allocation times out. Rejecting at once would leave thousands of pods."""
        self.note_failure()
        yield REJECT_AFTER_S
        reason = "UnexpectedAdmissionError"
        message = "Allocate failed due to rpc error: code = DeadlineExceeded, which is unexpected"
        worker.report({}, reason, message, is_warning=True)
        status = {"phase": "Failed", "reason": reason, "startTime": _now()}
        worker.patch(status | {"message": f"Pod was rejected: {message}"})

    def _stop(self, worker: PodWorker) -> Steps:
        pod = worker.pod
        if not has_ended(pod):
            if "running" in worker.main["state"]:
                worker.report(worker.main, "Killing", f"Stopping container {worker.main['name']}")
                if label(pod, "app") == manifests.NAME:
                    yield max(0, pod["metadata"]["deletionGracePeriodSeconds"] - GRACE_LEFT_S)
            worker.exit(143)
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid_of(pod)}}
        self.client.request("DELETE", path_of(pod), options)
