"""KubeRay's RayCluster, and the kinds that create one: RayJob, RayService and AIBrix's RayClusterFleet."""

import re
from collections import Counter
from collections.abc import Container, Iterator, Mapping, Sequence
from math import inf
from typing import Any, ClassVar, Final

from springtide.base.labels import NAME_BYTES_MAX
from springtide.model.pod import Owner, Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import (
    NOT_PLANNED,
    Caveat,
    DesiredState,
    Milestone,
    WorkloadRole,
)
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import (
    UNSEEN,
    ChildSpec,
    Cleanup,
    Ending,
    OperatorStatus,
    PeerGroup,
    Phase,
    Precondition,
    Runtimes,
    Update,
    Words,
    WorkloadKind,
    condition_status,
    find_condition,
    observed_generation,
    own_words,
    owner_name,
    pods_by,
)

_WAITER_RESOURCES: Final = {"limits": {"cpu": "200m", "memory": "256Mi"}}
_AUTOSCALER_RESOURCES: Final = {"limits": {"cpu": "500m", "memory": "512Mi"}}
_BACKEND: Final = "gcsFaultToleranceOptions.backend"
_COLLECTOR: Final = "historyServerOptions.collectorOptions"
_COLLECTOR_RESOURCES: Final = {
    "requests": {"cpu": "50m", "memory": "64Mi"},
    "limits": {"cpu": "200m", "memory": "256Mi"},
}
_QUEUE: Final = 'metadata.labels["volcano.sh/queue-name"]'
_MODE: Final = 'metadata.labels["volcano.sh/network-topology-mode"]'
_TIER: Final = 'metadata.labels["volcano.sh/network-topology-highest-tier-allowed"]'
_WAITER: Final = "wait-gcs-ready"
_SUBMITTER: Final = {
    "name": "ray-job-submitter",
    "resources": {
        "requests": {"cpu": "500m", "memory": "200Mi"},
        "limits": {"cpu": "1", "memory": "1Gi"},
    },
}
_ACTIVE: Final = ("PENDING", "RUNNING")
_DELETIONS: Final = ("DeleteCluster", "DeleteWorkers", "DeleteSelf")
_OUTCOMES: Final = {"SUCCEEDED": "onSuccess", "FAILED": "onFailure"}
# As `GenerateHashWithoutReplicasAndWorkersToDelete`, by which a RayService compares clusters.
_SCALING: Final = {"replicas", "minReplicas", "maxReplicas", "scaleStrategy", "upgradeStrategy"}
# Until its submitter has finished, a RayJob stays Running beside the outcome of Ray's job.
_JOB_PHASES: Final = {
    "PENDING": Phase.STARTING,
    "RUNNING": Phase.RUNNING,
    "SUCCEEDED": Phase.RUNNING,
    "FAILED": Phase.FAILING,
}
# The states of a Serve application that does not run, the worst first.
_APPLICATION_PHASES: Final = {
    "DEPLOY_FAILED": Phase.FAILED,
    "UNHEALTHY": Phase.FAILING,
    "NOT_STARTED": Phase.STARTING,
    "DEPLOYING": Phase.STARTING,
}
_HEAD_GROUP: Final = "headgroup"
_REPLICA_NAME: Final = "ray.io/worker-group-replica-name"
_CLUSTER: Final = "RayCluster"
_CLUSTER_SUFFIX: Final = re.compile(r"(-raycluster)?-[a-z0-9]{5}$")
_ELASTIC: Final = "kueue.x-k8s.io/elastic-job"


class RayKind(WorkloadKind, frozen=True):
    """A kind that has the spec of a Ray cluster at `cluster_path`."""

    cluster_path: ClassVar[str]
    name_length_max: ClassVar[int]

    snapshot_names: ClassVar[Words] = ("ray.io/kuberay-operator",)

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Complete the templates; with the autoscaler, a group's gang minimum is its `minReplicas`."""
        cluster = root[self.cluster_path]
        head = cluster["headGroupSpec"]
        if not head.mapping():
            raise MalformedObjectError(head.path, "required field is missing; add it.")
        root = _with_volcano_settings(root)
        if (backend := cluster[_BACKEND]).value == "rocksdb":
            caveats.append(Caveat(backend.path, "the volume claim of its head is not modelled."))
        collectors: list[Any] = [
            {
                "name": "ray-history-collector",
                "resources": options["resources"].requirements() or _COLLECTOR_RESOURCES,
            }
            for options in cluster.select(_COLLECTOR)
        ]
        groups = [
            Field(_completed(item, collectors), item.path)
            for item in cluster.select("workerGroupSpecs.*")
        ]
        sidecars, patch = [*collectors], {"workerGroupSpecs": [group.value for group in groups]}
        if root["spec.submissionMode"].value == "SidecarMode":
            sidecars.append(_SUBMITTER)
        if cluster["enableInTreeAutoscaling"].typed(bool, default=False):
            resources = (
                cluster["autoscalerOptions.resources"].requirements() or _AUTOSCALER_RESOURCES
            )
            sidecars.append({"name": "autoscaler", "resources": resources})
            patch["workerGroupSpecs"] = [
                group.mapping()
                | {"gangMinimum": group["minReplicas"].count(0) * group["numOfHosts"].count(1)}
                for group in groups
            ]
        own = [field.value for field in head.select("template.spec.containers.*")]
        patch |= nest("headGroupSpec.template.spec.containers", [*own, *sidecars])
        return Field(merge(root.value, nest(cluster.path, patch)))

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """Workers need their head, and the hosts of one replica need each other."""
        hosts = {
            group["groupName"].text().lower(): group["numOfHosts"].count(1)
            for group in root.select(f"{self.cluster_path}.workerGroupSpecs.*")
        }
        # During an upgrade, a service has two clusters.
        for cluster in pods_by(pods, owner_name).values():
            roles = pods_by(cluster, lambda pod: self.role_of(pod.labels))
            heads = roles.pop(_HEAD_GROUP, [])
            if heads and not any(pod.node_name for pod in heads):
                # With fault tolerance, the workers that are ready go on without it.
                stalled = [pod for pod in cluster if pod.node_name and pod.ready != "True"]
                yield PeerGroup([*heads, *stalled])
                continue
            for role, workers in roles.items():
                replicas = pods_by(workers, lambda pod: pod.labels.get(_REPLICA_NAME, ""))
                for name, members in replicas.items():
                    yield PeerGroup(members, name=name)
                # Without that label, it is known only when not even one replica is whole.
                if not replicas and hosts.get(role, 1) > 1:
                    yield PeerGroup(workers, hosts[role], role)

    def refusal(self, name: str, root: Field) -> str:
        """Of KubeRay's rules, only the common ones are checked."""
        if len(name) > self.name_length_max:
            error = f"metadata.name: it is too long; use at most {self.name_length_max} characters"
        else:
            error = self._spec_error(root)
        return f"KubeRay refuses {error}" if error else super().refusal(name, root)

    def _spec_error(self, root: Field) -> str:
        for group in root.select(f"{self.cluster_path}.workerGroupSpecs.*"):
            least = group["minReplicas"].count(0)
            if least > group["maxReplicas"].count(least):
                return f"{group.path}: minReplicas exceeds maxReplicas; lower it"
        return ""

    def kueue_refusal(self, root: Field) -> tuple[str, str] | None:
        if root[self.cluster_path]["enableInTreeAutoscaling"].value and not _is_elastic(root):
            remedy = f'Turn it off, or set the annotation {_ELASTIC}: "true".'
            return "enableInTreeAutoscaling in a job that is not elastic", remedy
        return None


class RayCluster(RayKind, frozen=True):
    cluster_path = "spec"
    name_length_max = 53
    snapshot_paths: ClassVar[Words] = (
        "enableInTreeAutoscaling",
        "autoscalerOptions",
        _COLLECTOR,
        "upgradeStrategy",
        "Recreate",
        _MODE,
        _TIER,
    )

    def rolls_pods(self, root: Field) -> bool:
        """As `shouldRecreatePodsForUpgrade`."""
        return root["spec.upgradeStrategy.type"].text() == "Recreate"


class RayClusterFleet(RayKind, frozen=True):
    cluster_path = "spec.template.spec"
    name_length_max = NAME_BYTES_MAX
    snapshot_paths: ClassVar[Words] = RayCluster.snapshot_paths


class ClusterOwner(RayKind, frozen=True):
    """A kind that leaves its pods to a RayCluster, whose name has a random suffix."""

    name_length_max = 47

    def parent_name(self, child: Owner) -> str:
        suffix = _CLUSTER_SUFFIX.search(child.name)
        return child.name[: suffix.start()] if suffix else ""

    def has_autoscaled_child(self, root: Field) -> bool:
        return bool(root[self.cluster_path]["enableInTreeAutoscaling"].value)


class RayJob(ClusterOwner, frozen=True):
    cluster_path = "spec.rayClusterSpec"
    snapshot_paths: ClassVar[Words] = (
        "clusterSelector", "SidecarMode", "status.jobStatus", "status.rayClusterName", "STOPPED",
        "shutdownAfterJobFinishes", "ttlSecondsAfterFinished", "policy",
        "deletionStrategy.deletionRules.condition.ttlSeconds", "Retrying", "startTime",
        *_ACTIVE, *_DELETIONS, *_OUTCOMES, *_OUTCOMES.values(),
    )  # fmt: skip

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        root = Field(root.mapping() | nest("submitter.spec.containers", [_SUBMITTER]))
        if root["spec.clusterSelector"].mapping():
            # The job runs on a cluster that exists.
            spec = root["spec"].mapping() | {"rayClusterSpec": None}
            return Field(root.mapping() | {"spec": spec})
        return super().resolve(root, runtimes, caveats)

    def needs_roles(self, root: Field) -> bool:
        return not root["spec.clusterSelector"].mapping()

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        for role in roles:
            if role.name != "submitter":
                yield "submitter", role.name, Milestone.READY

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """KubeRay submits the job only once every pod of its cluster is ready."""
        if any(map(root.passes, self.starting)):
            yield PeerGroup([pod for pod in pods if self.role_of(pod.labels)])
        else:
            yield from super().peer_groups(root, pods)

    def unstarted_part(self, root: Field, unstaffed: Container[str], jobs: Counter[str]) -> str:
        return "submitter" if "submitter" in unstaffed else ""

    def parent_name(self, child: Owner) -> str:
        return child.name if child.kind == "Job" else super().parent_name(child)

    def selected_cluster(self, root: Field) -> str:
        return root['spec.clusterSelector["ray.io/cluster"]'].text()

    def created_cluster(self, root: Field) -> str:
        if root["spec.clusterSelector"].mapping():
            return ""
        return root["status.rayClusterName"].text()

    def eviction_endings(self, root: Field) -> Mapping[str, str]:
        """Without its head, a job fails in SidecarMode at once, and otherwise after five minutes.

        Only the first of these failures is retried.
        """
        has_retry = root["status.failed"].count(0) < root["spec.backoffLimit"].count(0)
        if has_retry and root["spec.submissionMode"].value == "SidecarMode":
            return {}
        if root["spec.shutdownAfterJobFinishes"].value:
            reason = (
                "it cannot be suspended now, or only by Kueue; let Kueue admit the preemptor too"
            )
        else:
            reason = "it cannot be suspended; set shutdownAfterJobFinishes: true"
        return {_HEAD_GROUP: f"it loses its head, and {reason}."}

    def can_suspend(self, root: Field) -> bool:
        """As `ValidateRayJobSpec`, which fails the job, and `updateStatusToSuspendingIfNeeded`."""
        is_valid = (
            root["spec.shutdownAfterJobFinishes"].value and not root["spec.clusterSelector"].value
        )
        state = root["status.jobDeploymentStatus"].value
        return bool(is_valid) and state in {"Initializing", "Running", "Suspending", "Suspended"}

    def has_stopped(self, root: Field) -> bool:
        return root["status.jobDeploymentStatus"].text() == "Suspended"

    def _spec_error(self, root: Field) -> str:
        """As `ValidateRayJobSpec`."""
        if root["spec.suspend"].value and root["spec.clusterSelector"].value:
            return "spec.suspend with a clusterSelector; remove one of them"
        for path in ("spec.suspend", "spec.ttlSecondsAfterFinished"):
            if root[path].value and not root["spec.shutdownAfterJobFinishes"].value:
                return f"{path} without shutdownAfterJobFinishes: true; set that"
        return super()._spec_error(root)

    def child_spec(
        self, name: str, root: Field, role: WorkloadRole, pod: Field
    ) -> ChildSpec | None:
        return ChildSpec(pod=pod) if role.name == "submitter" else None

    def ignored_change(self, update: Update, state: DesiredState) -> str:
        if update.changes(self.cluster_path, frozenset()):
            return "KubeRay ignores changes to the cluster of a running RayJob; delete it first"
        return ""

    def kueue_refusal(self, root: Field) -> tuple[str, str] | None:
        if root[self.cluster_path].value and not root["spec.shutdownAfterJobFinishes"].value:
            remedy = "Set spec.shutdownAfterJobFinishes to true."
            return "a RayJob without shutdownAfterJobFinishes", remedy
        return super().kueue_refusal(root)

    def status(self, root: Field, generation: int) -> OperatorStatus | None:
        """A RayJob runs once, so KubeRay records no generation for it."""
        status = root["status"]
        state, job_status = status["jobDeploymentStatus"].text(), status["jobStatus"].text()
        if state == "Initializing":
            phase, reason = Phase.STARTING, f"jobDeploymentStatus {state}"
        elif state == "Retrying":
            phase, reason = Phase.FAILING, f"jobDeploymentStatus {state}"
        elif state == "Running" and not job_status:
            phase, reason = Phase.STARTING, "no jobStatus"
        elif state == "Running" and job_status in _JOB_PHASES:
            phase, reason = _JOB_PHASES[job_status], f"jobStatus {job_status}"
        else:
            # This includes Waiting, in which the cluster is ready for its user to submit a job.
            return None
        # `startTime` is when the cluster was ordered, so it dates only the first state.
        time = status["startTime"].text() if state == "Initializing" else ""
        return OperatorStatus(phase=phase, reason=reason, message=own_words(status), time=time)

    def ending(self, root: Field) -> Ending | None:
        ending = super().ending(root)
        if ending is None or ending.has_failed:
            return ending
        # Earlier releases call a job Complete however it has ended.
        if root["status.jobStatus"].text() == "FAILED":
            reason, message = "jobStatus FAILED", root["status.message"].text()
            return Ending(how="failed", time=ending.time, reason=reason, message=message)
        if root["status.jobStatus"].text() == "STOPPED":
            return Ending(how="been stopped", time=ending.time)
        return ending

    def cleanup(self, root: Field) -> Cleanup | None:
        """Decide as KubeRay's RayJob controller does in the states Complete and Failed."""
        job_status = root["status.jobStatus"].text()
        state = root["status.jobDeploymentStatus"].text()
        # A missed deadline, a lost submitter or a bad edit fails the RayJob, and does not stop Ray.
        if job_status in _ACTIVE:
            return None
        ttl_s, strategy = (
            root["spec.ttlSecondsAfterFinished"].count(0),
            root["spec.deletionStrategy"],
        )
        if rules := strategy.select("deletionRules.*"):
            delays_s = [
                rule["condition.ttlSeconds"].count(0)
                for rule in rules
                if rule["policy"].text() in _DELETIONS
                and rule["condition.jobStatus"].value in (None, job_status)
                and rule["condition.jobDeploymentStatus"].value in (None, state)
            ]
            return Cleanup(
                min(delays_s, default=inf), "a rule in spec.deletionStrategy.deletionRules"
            )
        if strategy.mapping():
            policy = strategy[_OUTCOMES.get(job_status, "")]["policy"].text()
            delay_s = ttl_s if policy in _DELETIONS else inf
            return Cleanup(delay_s, "the policy DeleteCluster in spec.deletionStrategy")
        is_shut_down = root["spec.shutdownAfterJobFinishes"].typed(bool, default=False)
        return Cleanup(ttl_s if is_shut_down else inf, "spec.shutdownAfterJobFinishes: true")


class RayService(ClusterOwner, frozen=True):
    cluster_path = "spec.rayClusterConfig"
    snapshot_paths: ClassVar[Words] = (
        "activeServiceStatus", "pendingServiceStatus", "applicationStatuses", "lastUpdateTime",
        "UpgradeInProgress", "InitializingTimeout", *_APPLICATION_PHASES,
    )  # fmt: skip

    def ignored_change(self, update: Update, state: DesiredState) -> str:
        before = update.roles_of(update.key)
        # For further groups, it updates the whole cluster in place.
        if len(state.roles) > len(before):
            return ""
        if update.changes(self.cluster_path, _SCALING) or update.doubts:
            update.doubts = [Caveat(self.cluster_path, NOT_PLANNED)]
            return ""
        cluster, *others = {pod.owner.name if pod.owner else "" for pod in update.pods}
        if not (others or self.has_autoscaled_child(update.old)):
            # An earlier manifest may have asked for the same number in vain.
            before = update.roles_of(update.key._replace(kind=_CLUSTER, name=cluster)) or before
        sizes = {role.name: role.count for role in before}
        if not others and any(role.count > sizes.get(role.name, 0) for role in state.roles):
            return f"KubeRay ignores a running RayService's replicas; scale RayCluster {cluster}"
        return ""

    def kueue_refusal(self, root: Field) -> tuple[str, str] | None:
        """As `validateUpgradeStrategy`: a second cluster would run without quota."""
        if self.rolls_pods(root) and not _is_elastic(root):
            remedy = f'Set spec.upgradeStrategy.type to None, or the annotation {_ELASTIC}: "true".'
            return "zero-downtime upgrades in a service that is not elastic", remedy
        return super().kueue_refusal(root)

    def rolls_pods(self, root: Field) -> bool:
        """As `isZeroDowntimeUpgradeEnabled`, with the operator's default."""
        return root["spec.upgradeStrategy.type"].text() != "None"

    def status(self, root: Field, generation: int) -> OperatorStatus | None:
        ready = find_condition(root, "Ready")
        # 1. KubeRay stops at these failures before it records the generation.
        if phase := _halt_phase(root, ready["reason"].text(), generation):
            return condition_status(phase, ready)
        # 2. It writes a status only if that differs, and only conditions make a generation differ.
        if observed_generation(root, generation) < generation:
            return UNSEEN if ready.value else None
        # 3. Ready only means that some pod serves, which may be with the applications of before.
        is_pending = bool(root["status.pendingServiceStatus.rayClusterName"].value)
        cluster = root[
            "status.pendingServiceStatus" if is_pending else "status.activeServiceStatus"
        ]
        applications = cluster["applicationStatuses"]
        if worst := _worst_application(applications, root["status.lastUpdateTime"].text()):
            return worst
        upgrade = find_condition(root, self.updating_condition)
        if upgrade["status"].value == "True":
            return condition_status(Phase.STARTING, upgrade)
        if ready["status"].value == "False":
            return condition_status(Phase.STARTING, ready)
        states = {item["status"].text() for item in applications.entries()}
        is_running = ready["status"].value == "True" and states == {"RUNNING"} and not is_pending
        return condition_status(Phase.RUNNING, ready) if is_running else None


def _halt_phase(root: Field, reason: str, generation: int) -> Phase | None:
    """Return the phase of a RayService that KubeRay has stopped reconciling for this `reason`."""
    # No edit revives a service that has timed out.
    if reason == "InitializingTimeout":
        return Phase.FAILED
    # The reason outlives a correction, but only a valid generation is recorded.
    if reason == "ValidationFailed" and observed_generation(root, 0) < max(generation, 1):
        # A later generation may be a correction that KubeRay is about to see.
        return Phase.FAILED if generation == 1 else Phase.FAILING
    return None


def _worst_application(applications: Field, time: str) -> OperatorStatus | None:
    for state, phase in _APPLICATION_PHASES.items():
        for name, value in sorted(applications.mapping().items()):
            application = Field(value, applications.path)
            if application["status"].value == state:
                reason, message = f"application {name} is {state}", application["message"].text()
                return OperatorStatus(phase=phase, reason=reason, message=message, time=time)
    return None


def _is_elastic(root: Field) -> bool:
    return bool(root[f'metadata.annotations["{_ELASTIC}"]'].value == "true")


def _completed(group: Field, sidecars: Sequence[Any]) -> Any:
    """Add a group's labels and the operator's containers, as `DefaultWorkerPodTemplate`."""
    main = next(iter(group.select("template.spec.containers.*")), Field(None))
    copied = {key: main[key].value for key in ("image", "securityContext") if main[key].value}
    waiter = {"name": _WAITER, "resources": _WAITER_RESOURCES, **copied}
    earlier = [field.value for field in group.select("template.spec.initContainers.*")]
    template = nest("metadata.labels", group["labels"].mapping())
    own = [field.value for field in group.select("template.spec.containers.*")]
    template["spec"] = {"initContainers": [*earlier, waiter], "containers": [*own, *sidecars]}
    return merge(group.mapping(), {"template": template})


def _with_volcano_settings(root: Field) -> Field:
    spec: dict[str, object] = {"queue": root[_QUEUE].text()}
    if mode := root[_MODE].text():
        tier = root[_TIER].text()
        if tier and not re.fullmatch(r"[0-9]{1,9}", tier):
            raise MalformedObjectError(_TIER, "the tier is not a number; use one such as 1.")
        spec["networkTopology"] = {"mode": mode} | (
            {"highestTierAllowed": int(tier)} if tier else {}
        )
    return Field(merge(root.value, {"spec": spec}))
