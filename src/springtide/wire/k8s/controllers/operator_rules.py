"""Why an operator would create no pods for a workload that the API server has stored.

Its Jobs and StatefulSets are checked like manifests. Of its own rules, only the common ones are.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.base.labels import NAME_BYTES_MAX
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import WorkloadRole
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.validation import check_spec, pod_errors
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.spec_validation import FieldProblem

_RAY_NAME_MAX: Final = {"RayCluster": 53, "RayJob": 47, "RayService": 47}
# A StatefulSet labels its pods with its name and a hash, which mostly has 10 characters.
_STATEFUL_SET_NAME_MAX: Final = 52
_HASH_SHORTFALL_MAX: Final = 2


def refusal(kind: str, name: str, root: Field, roles: Sequence[WorkloadRole]) -> str:
    """Return who refuses which field, with the remedy, or ''."""
    if kind in _RAY_NAME_MAX and (error := next(_ray_errors(kind, name, root), "")):
        return f"KubeRay refuses {error}"
    if (excess := name_excess(kind, name, root)) > _HASH_SHORTFALL_MAX:
        return f"its name makes a pod label too long; use at most {len(name) - excess} characters"
    try:
        error = next(
            (": ".join(e) for role in roles for e in _child_errors(kind, name, root, role)), ""
        )
    except MalformedObjectError as malformed:
        error = str(malformed).removesuffix(".")
    child = "StatefulSet" if kind == "LeaderWorkerSet" else "Job"
    return f"its {child} is invalid: {error}" if error else ""


def name_excess(kind: str, name: str, root: Field) -> int:
    """Return by how much a LeaderWorkerSet's name is too long for the usual revision hash."""
    if kind != "LeaderWorkerSet":
        return 0
    if root["spec.leaderWorkerTemplate.size"].count(1) > 1:
        # The StatefulSet of a group's workers is named after its leader.
        name += f"-{root['spec.replicas'].count(1) - 1}"
    return max(0, len(name) - _STATEFUL_SET_NAME_MAX)


def _ray_errors(kind: str, name: str, root: Field) -> Iterator[str]:
    if len(name) > _RAY_NAME_MAX[kind]:
        yield f"metadata.name: it is too long; use at most {_RAY_NAME_MAX[kind]} characters"
    ttl = root["spec.ttlSecondsAfterFinished"]
    if kind == "RayJob" and ttl.value and not root["spec.shutdownAfterJobFinishes"].value:
        yield f"{ttl.path} without shutdownAfterJobFinishes: true; set that"
    for cluster in ("spec", "spec.rayClusterSpec", "spec.rayClusterConfig"):
        for group in root.select(f"{cluster}.workerGroupSpecs.*"):
            least = group["minReplicas"].count(0)
            if least > group["maxReplicas"].count(least):
                yield f"{group.path}: minReplicas exceeds maxReplicas; lower it"


def _child_errors(kind: str, name: str, root: Field, role: WorkloadRole) -> Iterator[FieldProblem]:
    # Without an image, it is a sketch for sizing, which is not meant to be applied.
    if not role.count or not any(item.image for item in role.template.spec.containers):
        return
    pod = Field(decode_untyped(role.raw), role.path)["spec"]
    if kind == "JobSet":
        # Its webhook has other defaults than the API server.
        item = next(i for i in root.select("spec.replicatedJobs.*") if role.path.startswith(i.path))
        job, longest = item["template.spec"], f"{name}-{role.name}-{item['replicas'].count(1) - 1}"
        if job["completionMode"].text() != "NonIndexed":
            longest += (
                f"-{job['completions'].value - 1}-abcde" if job["completions"].count(0) else "-0"
            )
        if (excess := len(longest) - NAME_BYTES_MAX) > 0:
            yield "metadata.name", f"it is too long; use at most {len(name) - excess} characters"
        check_spec("Job", Field({"completionMode": "Indexed"} | job.mapping(), job.path))
        pod = Field({"restartPolicy": "OnFailure"} | pod.mapping(), pod.path)
        yield from pod_errors("Job", pod, has_failure_policy=bool(job["podFailurePolicy"].value))
    elif kind == "LeaderWorkerSet":
        yield from pod_errors("StatefulSet", pod)
    elif kind == "RayJob" and role.name == "submitter":
        yield from pod_errors("Job", pod)
