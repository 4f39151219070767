"""The kinds that are built on Kubeflow's common job API, including MindCluster's AscendJob."""

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import ClassVar, Final

from springtide.model.pod import ALL_PEERS, Owner, Pod
from springtide.wire.k8s.controllers.desired import Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.kind import (
    ANY_ROLE,
    Cleanup,
    PeerGroup,
    Precondition,
    Words,
    WorkloadKind,
    stated_minimum,
)

_CLEAN_POLICIES: Final = ("All", "Running")
_REPLICA_TYPES: Final = ("Master", "Worker", "Chief", "PS", "Evaluator", "Launcher", "Scheduler")
_RESTARTED_BY_DEFAULT: Final = ("PyTorchJob", "PaddleJob")
_DISCOVERY: Final = ("discover_hosts", "--host-discovery-script")
"""An elastic launcher asks the operator's script, again and again, which workers run."""
_UNDER_KUEUE: Final = "only Kueue may suspend it"


class CommonJob(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "ttlSecondsAfterFinished",
        "cleanPodPolicy",
        "elasticPolicy.minReplicas",
        "maxReplicas",
        "enableDynamicWorker",
        *_CLEAN_POLICIES,
        *_REPLICA_TYPES,
    )
    snapshot_names: ClassVar[Words] = (
        *map(str.lower, _REPLICA_TYPES),
        "kubeflow.org/training-operator",
        "kubeflow.org/mpi-operator",
    )

    def queue(self, root: Field) -> str:
        return super().queue(root) or root["spec.runPolicy.schedulingPolicy.queue"].text()

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        if root["spec.launcherCreationPolicy"].value == "WaitForWorkersReady":
            yield "launcher", "worker", Milestone.READY

    def cleanup(self, root: Field) -> Cleanup:
        """Kubeflow's operators leave running pods alone by default, until a TTL deletes the job."""
        policy = root["spec.runPolicy"]
        # The first version of MPIJob also has the field in its spec.
        if (
            policy["cleanPodPolicy"].text() or root["spec.cleanPodPolicy"].text()
        ) in _CLEAN_POLICIES:
            return Cleanup(0)
        ttl = policy["ttlSecondsAfterFinished"]
        delay_s = inf if ttl.value is None else ttl.count(0)
        return Cleanup(delay_s, "spec.runPolicy.cleanPodPolicy: Running")


class KubeflowJob(CommonJob, frozen=True):
    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """The operator tells each pod how many there are, and the framework waits for all."""
        yield PeerGroup(pods)

    def eviction_endings(self, root: Field) -> Mapping[str, str]:
        """As `ReconcileJobs` and `UpdateJobStatus`, which also see pods that are being deleted."""
        if root["spec.runPolicy.backoffLimit"].value == 0:
            return {ANY_ROLE: f"{_UNDER_KUEUE}, and its backoffLimit is 0; raise that."}
        default = "OnFailure" if self.kind in _RESTARTED_BY_DEFAULT else "Never"
        endings = {}
        specs = root[self.roles[0].path.removesuffix(".*")]
        for role in specs.mapping():
            if (specs[role]["restartPolicy"].text() or default) == "Never":
                endings[role.lower()] = (
                    f"{_UNDER_KUEUE}, and the restartPolicy of {role} is Never; use OnFailure."
                )
        return endings

    def kueue_role_order(self, roles: Sequence[str]) -> Sequence[str]:
        """The order is that of the alphabet, but an evaluator comes last."""
        return sorted(roles, key=lambda role: (role.startswith("eval"), role))


class PyTorchJob(KubeflowJob, frozen=True):
    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        policy, stated = root["spec.elasticPolicy"], stated_minimum(pods)
        if policy.value is not None:
            # As `setElasticPolicy`.
            workers = root["spec.pytorchReplicaSpecs.Worker.replicas"].count(1)
            minimum = policy["minReplicas"].count(policy["maxReplicas"].count(workers))
            yield PeerGroup(pods, max(1, minimum))
        elif stated is not None:
            yield PeerGroup(pods, stated)
        # The pods of an elastic job have a variable that says so.
        elif root.value or any(self.role_of(pod.labels) == "master" for pod in pods):
            yield PeerGroup(pods)


class PaddleJob(KubeflowJob, frozen=True):
    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        policy = root["spec.elasticPolicy"]
        if policy.value is not None:
            yield PeerGroup(pods, max(1, policy["minReplicas"].count(1)))
        elif root.value:
            yield PeerGroup(pods)


class TfJob(KubeflowJob, frozen=True):
    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """With parameter servers, each worker needs only those. An evaluator is no part of either."""
        training = [pod for pod in pods if self.role_of(pod.labels) != "evaluator"]
        servers = [pod for pod in training if self.role_of(pod.labels) == "ps"]
        if servers or root["spec.tfReplicaSpecs.PS.replicas"].value:
            yield PeerGroup([pod for pod in training if pod.node_name or pod in servers])
        elif root["spec.enableDynamicWorker"].value:
            yield PeerGroup(training, 1)
        elif root.value:
            yield PeerGroup(training)


class MpiJob(KubeflowJob, frozen=True):
    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """mpirun needs every host. Only the launcher's command shows that a job is elastic."""
        containers = root.select("spec.mpiReplicaSpecs.Launcher.template.spec.containers.*")
        words = [
            word.text()
            for container in containers
            for word in (*container.select("command.*"), *container.select("args.*"))
        ]
        if words:
            may_work = any(mark in word for word in words for mark in _DISCOVERY)
        else:
            launchers = (pod for pod in pods if self.role_of(pod.labels) == "launcher")
            may_work = any(pod.ready == "True" for pod in launchers)
        yield PeerGroup(pods, 1 if may_work else ALL_PEERS)

    def eviction_endings(self, root: Field) -> Mapping[str, str]:
        remedy = "let Kueue admit the preemptor too"
        return {ANY_ROLE: f"{_UNDER_KUEUE}, and its launcher fails without its workers; {remedy}."}

    def parent_name(self, child: Owner) -> str:
        name, _, role = child.name.rpartition("-")
        return name if role == "launcher" else ""
