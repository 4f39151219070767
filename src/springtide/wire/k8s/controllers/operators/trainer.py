"""Kubeflow's TrainJob, which its controller merges with a runtime into a JobSet."""

from collections.abc import Iterator, Sequence
from typing import Any, ClassVar, Final

from springtide.model.pod import ALL_PEERS, Pod
from springtide.wire.k8s.controllers.desired import Caveat, missing_runtime
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import (
    PeerGroup,
    Runtimes,
    Words,
    stated_minimum,
)
from springtide.wire.k8s.controllers.operators.jobset import (
    ReplicatedJobs,
)
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION

_NODE: Final = "node"
_STEP: Final = 'template.metadata.labels["trainer.kubeflow.org/trainjob-ancestor-step"]'
_POD: Final = "template.spec.template"
_QUEUE: Final = f'annotations["{QUEUE_ANNOTATION}"]'
_ASSUMED_RUNTIME: Final = Field(nest("template.spec.replicatedJobs", [{"name": _NODE}]))


class TrainJob(ReplicatedJobs, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        _STEP, "runtimeRef", "trainer.numNodes", "resourcesPerNode",
        "runtimePatches.trainingRuntimeSpec", "mlPolicy.mpi.runLauncherAsNode", "podSpecOverrides",
        "podTemplateOverrides", "targetJobs", _QUEUE, "podGroupPolicy.volcano.networkTopology",
    )  # fmt: skip
    snapshot_names: ClassVar[Words] = (_NODE, "trainer", "trainer.kubeflow.org/trainjob-controller")

    @property
    def can_end(self) -> bool:
        return True

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """Its nodes train together. The initializers have ended before."""
        nodes = [pod for pod in pods if self.role_of(pod.labels) in {_NODE, "launcher"}]
        yield PeerGroup(nodes, stated_minimum(nodes) or ALL_PEERS)

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Return the TrainJob with its `replicatedJobs` and the settings of its PodGroup filled in."""
        spec = root["spec"]
        kind = spec["runtimeRef.kind"].text() or "ClusterTrainingRuntime"
        name = spec["runtimeRef.name"].text()
        runtime = runtimes.get((kind, name))
        if runtime is None:
            runtime = _ASSUMED_RUNTIME
            has_resources = bool(spec["trainer.resourcesPerNode"].value)
            plurals = "clustertrainingruntimes,trainingruntimes"
            others = [other for key, other in runtimes if key == kind]
            caveats.append(
                missing_runtime(
                    "spec.runtimeRef",
                    plurals,
                    has_resources=has_resources,
                    name=name,
                    others=others,
                )
            )
        caveats += self.runtime_keys.unknown_in(runtime)
        for patch in spec.select("runtimePatches.*.trainingRuntimeSpec"):
            runtime = Field(merge(runtime.value, patch.mapping()), runtime.path)
        jobs = [
            _apply_overrides(_apply_trainer(job, spec["trainer"], runtime["mlPolicy"]), spec)
            for job in runtime.select("template.spec.replicatedJobs.*")
        ]
        resolved = {"replicatedJobs": jobs, "podGroupPolicy": runtime["podGroupPolicy"].value}
        resolved["volumeClaimPolicies"] = runtime["template.spec.volumeClaimPolicies"].value
        if (volcano := runtime["podGroupPolicy.volcano"]).value is not None:
            resolved["queue"] = spec[_QUEUE].text() or runtime[f"template.metadata.{_QUEUE}"].text()
            resolved["networkTopology"] = volcano["networkTopology"].value
        return Field(merge(root.value, {"spec": resolved}))


def _apply_trainer(job: Field, trainer: Field, policy: Field) -> Any:
    """Set the number of nodes and their resources."""
    is_node, is_trainer = job["name"].text() == _NODE, job[_STEP].text() == "trainer"
    if not is_node and not is_trainer:
        return job.value
    is_mpi = policy["mpi"].value is not None
    launcher_is_node = policy["mpi.runLauncherAsNode"].typed(bool, default=False)
    nodes = trainer["numNodes"].count(policy["numNodes"].count(1))
    if is_mpi:
        nodes = max(1, nodes - launcher_is_node) if is_node else 1
    patch = {"parallelism": nodes, "completions": nodes}
    if is_trainer or launcher_is_node or not is_mpi:
        container = {"name": _NODE, "resources": trainer["resourcesPerNode"].requirements()}
        patch |= nest("template.spec.containers", [container])
    return merge(job.value, {"replicas": 1, "template": {"spec": patch}})


def _apply_overrides(job: Any, spec: Field) -> Any:
    """Apply the two older forms of `runtimePatches`."""
    for field, path in (("podSpecOverrides", f"{_POD}.spec"), ("podTemplateOverrides", _POD)):
        for override in spec[field].entries():
            if job.get("name") in [name.text() for name in override.select("targetJobs.*.name")]:
                patch = {
                    key: item for key, item in override.mapping().items() if key != "targetJobs"
                }
                job = merge(job, nest(path, patch))
    return job
