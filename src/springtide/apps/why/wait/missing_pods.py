"""Finds the pods that a job lacks although `why` has none to place, so that a part is not taken for all."""

from collections.abc import Sequence

from springtide.apps.why.selection.job_names import POD_GROUP
from springtide.apps.why.wait.targets import POD, Target, is_read
from springtide.base import kueue_keys
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import workload_name
from springtide.state.timeline.workloads import stored_state
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.gang_links import parse_size


def members(decoded: DecodedInput, target: Target) -> list[Pod]:
    """Return the pods of a target whose controller, if it has one, is not read."""
    pods = (pod for pod in decoded.pods if pod.namespace == target.namespace)
    if target.kind == POD:
        return [pod for pod in pods if pod.name == target.name]
    return [] if is_read(target) else [pod for pod in pods if workload_name(pod) == target.label]


def gang_size(decoded: DecodedInput, target: Target, pods: Sequence[Pod]) -> int:
    """Return how many pods a PodGroup needs, or 0. Its members may be created one by one."""
    if target.kind != POD_GROUP:
        return 0
    key = f"{target.namespace}/{target.name}"
    sizes = [group.minimum or 0 for group in decoded.pod_groups if group.key == key]
    sizes += (parse_size(pod.annotations.get(kueue_keys.POD_GROUP_SIZE, "")) for pod in pods)
    return max(sizes, default=0)


def awaited_pods(evaluation: Evaluation, target: Target, active: Sequence[Pod]) -> Delay | None:
    """Return the wait of a job whose `active` pods are not, or may not be, all that it needs."""
    decoded, timelines = evaluation.decoded, evaluation.steps.timelines
    entry = target.entry(decoded)
    stored = timelines.pods(entry) if entry else members(decoded, target)
    wanted = gang_size(decoded, target, active)
    # Child workloads know their own pods, even if their parent's runtime was not read.
    is_custom = entry is not None and isinstance(entry.workload, schema.CustomResource)
    if entry and is_custom and not timelines.children(entry):
        for problem in decoded.problems:
            if problem.object == target.label and (problem.is_blocking or problem.prevents_pods):
                reason = ": ".join(filter(None, (problem.field, problem.finding)))
                return Delay(kind=DelayKind.OWN_POD, text=f"may lack pods: {reason}")
        # An operator that replaces no failed pod takes a moment to fail the job.
        if any(pod.phase == "Failed" for pod in stored):
            wanted = sum(role.count for role in stored_state(entry).roles)
    count = len(active) + sum(pod.phase == "Succeeded" for pod in stored)
    if count >= wanted:
        return None
    return Delay(kind=DelayKind.OWN_POD, text=f"has only {count} of its {wanted} pods")
