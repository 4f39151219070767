"""Tells whether a workload's own old pods keep its new ones from starting."""

from collections.abc import Callable

from msgspec.structs import replace

from springtide.apps.why.causes import workload
from springtide.apps.why.causes.base import Cause
from springtide.apps.why.job_selection import SelectedJob
from springtide.apps.why.report import GETTING_ROOM, Verdict
from springtide.model.pod import Pod
from springtide.model.workload import HASH_LABEL
from springtide.state.evaluation import Evaluation
from springtide.state.workload_demand import without_pods
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.rollouts import Rollout

Decide = Callable[[DecodedInput, SelectedJob], Cause]
"""Returns the cause for a job in another input."""

_LACKS_ROOM = frozenset({Verdict.NEVER, Verdict.WAITS_FOR_NODES, Verdict.WAITS_FOR_QUOTA})


def with_rollout(evaluation: Evaluation, job: SelectedJob, cause: Cause, decide: Decide) -> Cause:
    """Return the cause for a whole rollout, given that for the step that was evaluated."""
    given = evaluation.given
    rollout = next((item for item in given.rollouts if item.label == job.label), None)
    if cause.verdict in GETTING_ROOM:
        if rollout is None or rollout.first_old <= rollout.last_old:
            return cause
        first = _first_step(given, rollout, job, decide)
        if first.verdict in _LACKS_ROOM:
            return _blocked(first, job, rollout.first_old)
        return cause if first.verdict in {Verdict.STARTS_NOW, cause.verdict} else first
    old = rollout.old[len(rollout.deleted) :] if rollout else _earlier_revisions(job)
    if not old or cause.verdict not in _LACKS_ROOM:
        return cause
    uids = {pod.uid for pod in old}
    others = tuple(pod for pod in job.pods if pod.uid not in uids)
    alone = decide(without_pods(given, old), replace(job, pods=others))
    if alone.verdict in GETTING_ROOM:
        return _blocked(cause, job, len(rollout.old if rollout else old))
    return alone if rollout else cause


def _first_step(given: DecodedInput, rollout: Rollout, job: SelectedJob, decide: Decide) -> Cause:
    step = replace(rollout, last_old=rollout.first_old)
    later = set(rollout.new[: -rollout.first_new])
    decoded = replace(
        given,
        manifests=tuple(pod for pod in given.manifests if pod.key not in later),
        rollouts=tuple(step if item is rollout else item for item in given.rollouts),
    )
    pods = {pod.key: pod for pod in (*job.pods, *step.old[len(step.deleted) :])}
    kept = tuple(pod for key, pod in pods.items() if key not in later)
    return decide(decoded, replace(job, pods=kept))


def _earlier_revisions(job: SelectedJob) -> tuple[Pod, ...]:
    """Return the bound pods of a Deployment that are of another revision than its newest pending one."""
    pending = [pod for pod in job.pods if not pod.node_name and HASH_LABEL in pod.labels]
    if job.kind != "Deployment" or not pending:
        return ()
    newest = max(pending, key=lambda pod: pod.created).labels[HASH_LABEL]
    return tuple(pod for pod in job.pods if pod.node_name and pod.labels.get(HASH_LABEL) != newest)


def _blocked(cause: Cause, job: SelectedJob, old_pods: int) -> Cause:
    return workload.Rollout(
        verdict=cause.verdict,
        obstacle=cause.obstacle if isinstance(cause, workload.PodBlocked) else "",
        old_pods=old_pods,
        has_strategy=job.kind == "Deployment",
    )
