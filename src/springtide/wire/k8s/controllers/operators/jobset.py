"""JobSet."""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from typing import ClassVar, Final

from springtide.base.labels import NAME_BYTES_MAX
from springtide.model.node_group import TPU, tpu_slice_hosts
from springtide.model.node_labels import GKE_TPU_TOPOLOGY
from springtide.model.pod import ALL_PEERS, Pod
from springtide.model.resources import lookup
from springtide.wire.k8s.controllers.desired import DesiredState, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.kind import (
    PLACEMENT_FIELDS,
    ChildSpec,
    PeerGroup,
    Precondition,
    Update,
    Words,
    WorkloadKind,
    owner_name,
    pods_by,
    stated_minimum,
)

_EVICTION_FAILURES: Final = ("PodFailurePolicy", "DeadlineExceeded")
_UNCOUNTED_RESTARTS: Final = ("RestartJobSetAndIgnoreMaxRestarts", "RestartJobAndIgnoreMaxRestarts")
_COORDINATOR: Final = "jobset.sigs.k8s.io/coordinator"
_DROPS: Final = "kubectl would remove stored values, such as completionMode; add them"


class ReplicatedJobs(WorkloadKind, frozen=True):
    """The rules that a JobSet shares with the kinds that become one."""

    def claim_templates(self, root: Field, template: Field) -> Sequence[Field]:
        """The pods share the claims that they mount."""
        shared = root.select("spec.volumeClaimPolicies.*.templates.*")
        if not shared:
            return ()
        mounted = set()
        for field in ("containers", "initContainers"):
            for name in template.select(f"spec.{field}.*.volumeMounts.*.name"):
                mounted.add(name.text())
        return [claim for claim in shared if claim["metadata.name"].text() in mounted]

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        """As `reconcileReplicatedJobs` and `dependencyReachedStatus`."""
        is_in_order = root["spec.startupPolicy.startupPolicyOrder"].value == "InOrder"
        is_exclusive = any(map(root.passes, self.unsupported))
        previous = ""
        for job in root.select("spec.replicatedJobs.*"):
            name = job["name"].text()
            if is_in_order and previous:
                yield name, previous, Milestone.READY
            for item in job.select("dependsOn.*"):
                is_complete = item["status"].value == "Complete"
                yield (
                    name,
                    item["name"].text(),
                    Milestone.COMPLETE if is_complete else Milestone.READY,
                )
            if is_exclusive:
                # Its webhook refuses the other pods of a Job until the first one is bound.
                yield name, name, Milestone.SCHEDULED
            previous = name


class JobSet(ReplicatedJobs, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "volumeClaimPolicies.templates", "volumeMounts", "failurePolicy.maxRestarts",
        "restartsCountTowardsMax", "rules.onJobFailureReasons", "action", "FailJobSet",
        *_UNCOUNTED_RESTARTS, *_EVICTION_FAILURES, _COORDINATOR,
    )  # fmt: skip
    snapshot_names: ClassVar[Words] = ("jobset.sigs.k8s.io/jobset-controller",)

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """Jobs also run sweeps, so their pods belong together only if they show it."""
        for role in pods_by(pods, lambda pod: self.role_of(pod.labels) or "job").values():
            # Pods that are still to be created do not show their Job.
            jobs = pods_by(role, lambda pod: "" if _is_planned(pod) else owner_name(pod))
            stated = stated_minimum(role)
            largest = max(map(len, jobs.values()), default=0)
            has_coordinator = any(_COORDINATOR in p.labels and not p.node_name for p in role)
            if (stated or 0) > largest or (has_coordinator and not stated):
                # The pods of several Jobs meet, such as a master's and its workers'.
                peers = [pod for pod in pods if _devices(pod) == _devices(role[0])]
                yield PeerGroup(peers, stated or ALL_PEERS)
                return
            for name, members in jobs.items():
                if any(map(meets_peers, members)):
                    minimum = stated or _slice_hosts(members[0]) or ALL_PEERS
                    is_whole = len(members) == len(pods)
                    yield PeerGroup(members, minimum, "" if is_whole else name)

    def restarts_failed_jobs(self, root: Field) -> bool:
        """As `executeFailurePolicy`, without regard to the Jobs that a rule targets."""
        policy = root["spec.failurePolicy"]
        restarts = root["status.restartsCountTowardsMax"].count(0)
        has_restart = restarts < policy["maxRestarts"].count(0)
        for rule in policy.select("rules.*"):
            reasons = {item.text() for item in rule.select("onJobFailureReasons.*")}
            if reasons and reasons.isdisjoint(_EVICTION_FAILURES):
                continue
            action = rule["action"].text()
            return action != "FailJobSet" and (has_restart or action in _UNCOUNTED_RESTARTS)
        return has_restart

    def unstarted_part(self, root: Field, unstaffed: Container[str], jobs: Counter[str]) -> str:
        # Pods or Jobs are enough: a completed pod may be deleted, and the input may lack the Jobs.
        for item in root["spec.replicatedJobs"].entries():
            name = item["name"].text()
            if name in unstaffed and jobs[name] < item["replicas"].count(1):
                return f"replicated job {name}"
        return ""

    def child_spec(
        self, name: str, root: Field, role: WorkloadRole, pod: Field
    ) -> ChildSpec | None:
        item = next(i for i in root.select("spec.replicatedJobs.*") if role.path.startswith(i.path))
        job, longest = item["template.spec"], f"{name}-{role.name}-{item['replicas'].count(1) - 1}"
        if job["completionMode"].text() != "NonIndexed":
            longest += (
                f"-{job['completions'].value - 1}-abcde" if job["completions"].count(0) else "-0"
            )
        error = ""
        if (excess := len(longest) - NAME_BYTES_MAX) > 0:
            error = f"metadata.name: it is too long; use at most {len(name) - excess} characters"
        # Its webhook has other defaults than the API server.
        return ChildSpec(
            pod=Field({"restartPolicy": "OnFailure"} | pod.mapping(), pod.path),
            spec=Field({"completionMode": "Indexed"} | job.mapping(), job.path),
            error=error,
        )

    def denied_change(self, update: Update, state: DesiredState) -> str:
        # Kueue must be able to write its assignment while the JobSet is suspended.
        is_suspended = state.is_suspended or update.old["spec.suspend"].value
        mutable = PLACEMENT_FIELDS if is_suspended else frozenset()
        if denial := self._immutable_change(update, mutable):
            return denial
        # Its webhook sets defaults only on creation, and kubectl replaces the whole list.
        if update.drops("spec.replicatedJobs", mutable):
            return f"spec.replicatedJobs: {_DROPS}"
        return ""


def meets_peers(pod: Pod) -> bool:
    """Return whether a Job's pod that has no node shows that it works with others."""
    return pod.peers_min is not None or _COORDINATOR in pod.labels or _slice_hosts(pod) > 0


def _slice_hosts(pod: Pod) -> int:
    """Return the number of hosts in the pod's TPU slice, or 0 unless it has several."""
    topology = dict(pod.spec.node_selector).get(GKE_TPU_TOPOLOGY)
    if not topology:
        return 0
    for container in pod.spec.containers:
        if chips := lookup(container.limits, TPU):
            hosts = tpu_slice_hosts(topology, chips.value())
            return hosts if hosts > 1 else 0
    return 0


def _is_planned(pod: Pod) -> bool:
    return pod.owner is not None and pod.owner.kind != "Job"


def _devices(pod: Pod) -> set[str]:
    """Return the names of a pod's extended resources, which tell it from a helper beside it."""
    return {name for item in pod.spec.containers for name, _ in item.limits if "/" in name}
