"""Says from a life's objects how far its workload is, and whether a controller has yet to act."""

from collections import Counter, defaultdict
from collections.abc import Iterable

from tools.verification.api import Object, name_of
from tools.verification.lives import manifests
from tools.verification.lives.clock import seconds_of
from tools.verification.lives.generator import Life
from tools.verification.lives.manifests import GPU, NAME

PROVISIONER = "volume.kubernetes.io/storage-provisioner"
UP_S = 10
"""For how long a container without a probe must have run before a wait may end."""


def condition(item: Object, kind: str) -> Object:
    conditions = item.get("status", {}).get("conditions") or ()
    return next((entry for entry in conditions if entry["type"] == kind), {})


def is_true(item: Object, kind: str) -> bool:
    return condition(item, kind).get("status") == "True"


def label(item: Object, key: str) -> str:
    return item["metadata"].get("labels", {}).get(key, "")


def is_terminating(item: Object) -> bool:
    return "deletionTimestamp" in item["metadata"]


def has_ended(pod: Object) -> bool:
    return pod["status"]["phase"] in {"Succeeded", "Failed"}


def is_spare(pod: Object) -> bool:
    return label(pod, "ray.io/group") == manifests.SPARE


def is_up(pod: Object) -> bool:
    if is_spare(pod):
        return pod["status"]["phase"] == "Running"
    return is_true(pod, "Ready") or pod["status"]["phase"] == "Succeeded"


def _gpus(pod: Object) -> int:
    return int(pod["spec"]["containers"][0]["resources"]["limits"].get(GPU, 0))


class Progress:
    """One state of a life. `pods` are the workload's, with those of a Ray cluster that it selects."""

    def __init__(self, life: Life, objects: Iterable[Object]) -> None:
        self._life = life
        self.objects: dict[str, dict[str, Object]] = defaultdict(dict)
        for item in objects:
            self.objects[item["kind"]][name_of(item)] = item
        self.workload = self.objects[life.kind].get(NAME)
        self.pods = self.pods_of(NAME)
        self._leaving = [pod for pod in self.pods if is_terminating(pod) and not has_ended(pod)]
        self._kept = [
            pod
            for pod in self.pods
            if not is_terminating(pod) and pod["status"]["phase"] != "Failed"
        ]

    def pods_of(self, app: str) -> list[Object]:
        return [pod for pod in self.objects["Pod"].values() if label(pod, "app") == app]

    @property
    def has_succeeded(self) -> bool:
        workload = self.workload or {}
        if self._life.kind == "RayJob":
            return workload.get("status", {}).get("jobDeploymentStatus") == "Complete"
        return is_true(workload, "Complete") or is_true(workload, "Completed")

    @property
    def has_only_succeeded_pods(self) -> bool:
        own = self._kept
        if self._life.variant == "Selector":
            own = [pod for pod in own if not label(pod, "ray.io/node-type")]
        return len(self._kept) >= self._total() and all(map(has_ended, own))

    @property
    def reported(self) -> str:
        """Return the state of Ray's job or application, as KubeRay has it for the current spec."""
        workload = self.workload or {}
        status = workload.get("status", {})
        if self._life.kind == "RayJob":
            return status.get("jobStatus", "")
        if not status or status.get("observedGeneration") != workload["metadata"]["generation"]:
            return ""
        for cluster in ("pendingServiceStatus", "activeServiceStatus"):
            if applications := status.get(cluster, {}).get("applicationStatuses"):
                return applications["chat"]["status"]
        return ""

    @property
    def is_denied(self) -> bool:
        """Whether an operator that knows more than the pods does not say that the workload runs."""
        if self._life.kind == "RayService":
            return self.reported != "RUNNING" or not is_true(self.workload or {}, "Ready")
        return self._life.kind == "RayJob" and self.reported not in {"RUNNING", "SUCCEEDED"}

    @property
    def lacks_object(self) -> bool:
        late = manifests.late_objects(self._life)
        return any(name_of(item) not in self.objects[item["kind"]] for item in late)

    @property
    def is_announced(self) -> bool:
        """Whether an autoscaler has promised a node to each pod that has none."""
        events = self.objects["Event"].values()
        promised = {
            e["involvedObject"]["name"] for e in events if e["reason"] == "TriggeredScaleUp"
        }
        unbound = {name_of(pod) for pod in self._kept if "nodeName" not in pod["spec"]}
        return bool(promised) and unbound <= promised

    @property
    def is_pulling(self) -> bool:
        """Whether a pull has begun since the pod's last failure."""
        latest: dict[tuple[str, str], str] = defaultdict(str)
        for event in self.objects["Event"].values():
            key = event["involvedObject"]["name"], event["reason"]
            latest[key] = max(latest[key], event.get("lastTimestamp") or "")
        names = map(name_of, self._kept)
        return any("" < latest[name, "Failed"] < latest[name, "Pulling"] for name in names)

    @property
    def steady_s(self) -> float:
        """Return when the running containers without a probe have been up for long enough."""
        starts = [0.0]
        for pod in self._kept:
            if is_true(pod, "Ready") and "readinessProbe" not in pod["spec"]["containers"][0]:
                state = pod["status"]["containerStatuses"][0]["state"]
                starts.append(seconds_of(state["running"]["startedAt"]))
        return max(starts) + UP_S

    @property
    def runs_completely(self) -> bool:
        return self.has_all_pods and not self.is_denied

    @property
    def runs_first_phase(self) -> bool:
        """Whether a JobSet's first role works, and its second waits for that to complete."""
        if self._life.variant != "Complete" or self._leaving or self._is_second_role_due():
            return False
        return len(self._kept) == 1 and is_up(self._kept[0])

    @property
    def has_all_pods(self) -> bool:
        if self.workload is None or self._leaving or self._outdated():
            return False
        return len(self._kept) == self._total() and all(map(self._is_available, self._kept))

    @property
    def has_failed(self) -> bool:
        workload = self.workload or {}
        if self._life.kind == "RayJob":
            return workload.get("status", {}).get("jobDeploymentStatus") == "Failed"
        return is_true(workload, "Failed") or is_true(workload, "FailureTarget")

    def obstacle(self, now_s: float) -> str:
        """Return why a wait for the workload must go on, or ''. Old pods may still be terminating."""
        if self.has_succeeded:
            return ""
        if self.workload is None or len(self._kept) < self._total():
            return "a pod is missing"
        if outdated := self._outdated():
            return f"{name_of(outdated[0])} is outdated"
        for pod in self._kept:
            if not is_up(pod):
                return f"{name_of(pod)} is not up"
            # As `IsPodAvailable`: time alone ends `minReadySeconds`, whatever a controller has counted.
            ready_s = seconds_of(condition(pod, "Ready")["lastTransitionTime"])
            if self._life.min_ready_s and now_s < ready_s + self._life.min_ready_s:
                return f"{name_of(pod)} is not yet available"
        return "its operator does not say that it runs" if self.is_denied else ""

    @property
    def unstarted(self) -> list[Object]:
        return [pod for pod in self._kept if pod["status"]["phase"] == "Pending"]

    @property
    def awaited(self) -> list[Object]:
        """Return the unready or terminating pods for whose sake a needed pod does not exist."""
        needed = self._total()
        if self._life.variant == "Complete" and not self._is_second_role_due():
            needed = 1
        if len(self._kept) >= needed or self._lacks_pods():
            return []
        return [*self._leaving, *(pod for pod in self._kept if not is_up(pod))]

    @property
    def awaits_controller(self) -> bool:
        """Whether Kueue, an operator or the controller manager could act now."""
        if self.workload is None or self.has_succeeded:
            return False
        if self._life.late in {"priority", "account"} and self.lacks_object:
            return all(item["reason"] != "FailedCreate" for item in self.objects["Event"].values())
        if self.workload["spec"].get("suspend"):
            is_held = any(not has_ended(pod) for pod in self.pods_of(manifests.HOLDER))
            workloads = self.objects["Workload"].values()
            is_refused = any(
                condition(w, "QuotaReserved").get("status") == "False" for w in workloads
            )
            if self.lacks_object:
                return not is_refused
            return not (self._life.waits_for == "quota" and is_held and is_refused)
        return self._lacks_pods() or self._keeps_outdated_pods()

    @property
    def awaits_scheduler(self) -> bool:
        """Whether the scheduler or the volume binder could act now."""
        used: Counter[str] = Counter()
        pods = [pod for pod in self.objects["Pod"].values() if not has_ended(pod)]
        for pod in pods:
            used[pod["spec"].get("nodeName", "")] += _gpus(pod)
        free = max(
            int(node["status"]["allocatable"].get(GPU, 0)) - used[name]
            for name, node in self.objects["Node"].items()
        )
        return any(self._is_schedulable(pod, free) for pod in pods if "nodeName" not in pod["spec"])

    def _is_schedulable(self, pod: Object, free_gpus: int) -> bool:
        if pod["spec"].get("schedulingGates"):
            return False
        is_refused = bool(condition(pod, "PodScheduled"))
        if self._life.late == "claim" and self.lacks_object:
            return not is_refused
        for volume in pod["spec"].get("volumes", ()):
            name = volume.get("persistentVolumeClaim", {}).get("claimName")
            claim = self.objects["PersistentVolumeClaim"].get(name)
            if claim is None or PROVISIONER not in claim["metadata"].get("annotations", {}):
                continue
            if f"pvc-{claim['metadata']['uid']}" not in self.objects["PersistentVolume"]:
                return self._life.volume == "Immediate" and not is_refused
        return not is_refused or _gpus(pod) <= free_gpus

    def _total(self) -> int:
        life = self._life
        if life.kind == "LeaderWorkerSet":
            return manifests.groups(life) * manifests.GROUP_SIZE
        if life.kind == "RayService":
            return life.replicas + (2 if life.variant == "Spare" else 1)
        # A first role, a head, and a head with a submitter.
        return life.replicas + {"JobSet": 1, "RayCluster": 1, "RayJob": 2}.get(life.kind, 0)

    def _is_available(self, pod: Object) -> bool:
        if not is_up(pod) or not self._life.min_ready_s:
            return is_up(pod)
        # The kubelet backdates readiness once the time is up. A recording does not show that, but
        # its controller then counts all ready pods as available.
        if condition(pod, "Ready")["lastTransitionTime"] < pod["metadata"]["creationTimestamp"]:
            return True
        owners = [*self.objects["ReplicaSet"].values(), *self.objects["StatefulSet"].values()]
        available = sum(owner["status"].get("availableReplicas", 0) for owner in owners)
        return available == sum(map(is_up, self._kept))

    def _outdated(self) -> list[Object]:
        if (
            self._life.sequel != "update"
            or self._life.kind == "RayService"
            or self.workload is None
        ):
            return []
        spec = self.workload["spec"]
        template = spec.get("template") or spec["leaderWorkerTemplate"]["workerTemplate"]
        return [pod for pod in self._kept if label(pod, "version") != label(template, "version")]

    def _keeps_outdated_pods(self) -> bool:
        if not self._outdated():
            return False
        if self._life.variant == "Recreate":
            return True
        return len(self._kept) >= self._total() and all(map(self._is_available, self._kept))

    def _lacks_pods(self) -> bool:
        """Whether a pod is missing although nothing that it waits for is."""
        life, kept = self._life, len(self._kept)
        if life.kind == "LeaderWorkerSet":
            return any(map(self._group_lacks_pods, range(manifests.groups(life))))
        if life.kind == "StatefulSet":
            return self._lacks_ordinal()
        if self._leaving and (life.kind == "JobSet" or life.variant == "Recreate"):
            return False
        if life.kind == "JobSet":
            has_failed = any(pod["status"]["phase"] == "Failed" for pod in self.pods)
            return has_failed or kept < (self._total() if self._is_second_role_due() else 1)
        if life.kind == "RayJob" and not all(map(is_up, self._kept)):
            return kept < self._total() - 1
        surge = 1 if life.variant == "Surge" and kept - len(self._outdated()) < life.replicas else 0
        return kept < self._total() + surge

    def _is_second_role_due(self) -> bool:
        role = "jobset.sigs.k8s.io/replicatedjob-name"
        first = [pod for pod in self._kept if label(pod, role) == manifests.FIRST]
        if self._life.variant == "Complete":
            return any(map(has_ended, first))
        return not self._life.variant or any(map(is_up, first))

    def _lacks_ordinal(self) -> bool:
        for ordinal in range(self._life.replicas):
            pod = self.objects["Pod"].get(f"{NAME}-{ordinal}")
            if pod is None:
                return True
            is_in_the_way = is_terminating(pod) or not self._is_available(pod)
            if is_in_the_way and self._life.variant == "OrderedReady":
                return False
        return False

    def _group_lacks_pods(self, group: int) -> bool:
        leader = self.objects["Pod"].get(f"{NAME}-{group}")
        if leader is None:
            return True
        # A new leader has a gate until the old worker is gone.
        if leader["spec"].get("schedulingGates"):
            return f"{NAME}-{group}-1" not in self.objects["Pod"]
        if is_terminating(leader) or (self._life.variant == "LeaderReady" and not is_up(leader)):
            return False
        return f"{NAME}-{group}-1" not in self.objects["Pod"]
