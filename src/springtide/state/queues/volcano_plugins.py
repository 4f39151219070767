"""The actions and plugins by which Volcano's scheduler leaves the pods of an admitted job alone."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorRequirement
from springtide.engine.gang_scheduler.node_groups import NODE_GROUP_LABEL
from springtide.engine.gang_scheduler.queue_tree import QueueTree
from springtide.engine.scheduler.framework.requests import requests_nothing
from springtide.model.admission import Admission, AdmissionState, PodSetUpdate
from springtide.model.gang_job import Job
from springtide.model.queue import Queue
from springtide.wire.volcano_rules import VolcanoRules, not_evaluated


class ConfiguredRules:
    """The `rules` for those `jobs` of Volcano that have pending pods."""

    def __init__(self, rules: VolcanoRules, queues: Sequence[Queue], jobs: Sequence[Job]) -> None:
        self._rules = rules
        self._tree = QueueTree(queues)
        self._jobs = {task.pod.uid: job for job in jobs for task in job.pending}
        self._gangs = {job.key for job in jobs if job.minimum > 1}
        self._has_node_groups = rules.node_groups in {"strict", "loose"}

    def applied_to(self, admission: Admission) -> Iterator[Admission]:
        """Yield a queue's decision, in parts if only some of its pods are never placed."""
        job = self._jobs.get(admission.pods[0])
        if job is None or admission.state is not AdmissionState.ADMITTED:
            yield admission
            return
        never = replace(admission, state=AdmissionState.NEVER, updates=())
        has_affinity = self._tree.affinity(job.queue) is not None
        if self._rules.node_groups == "strict" and not has_affinity:
            reason = (
                f"can never start in Volcano: the plugin nodegroup gives queue {job.queue} no node"
            )
            yield replace(never, reason=reason, remedy=f"Give queue {job.queue} an affinity.")
            return
        if self._has_node_groups:
            operator = "Exists" if has_affinity else "DoesNotExist"
            added = [item for update in admission.updates for item in update.node_requirements]
            own = (*added, NodeSelectorRequirement(key=NODE_GROUP_LABEL, operator=operator))
            admission = replace(
                admission, updates=(PodSetUpdate(pods=admission.pods, node_requirements=own),)
            )
        tasks = () if self._rules.backfills else job.pending
        skipped = {task.pod.uid for task in tasks if requests_nothing(task.pod.spec)}
        if pods := tuple(uid for uid in admission.pods if uid not in skipped):
            yield replace(admission, pods=pods)
        if pods := tuple(uid for uid in admission.pods if uid in skipped):
            reason = (
                "can never start in Volcano: only the action backfill places a pod without requests"
            )
            remedy = "Request some CPU for every pod, or add that action."
            yield replace(never, pods=pods, reason=reason, remedy=remedy)

    def doubt(self, uid: str) -> str:
        """Return the sentence on what may hold a pod's job back, and is not evaluated; or ''."""
        job, rules = self._jobs[uid], self._rules
        if rules.doubt:
            return rules.doubt
        if rules.keeps_nodes and self._gangs - {job.key}:
            return not_evaluated("reservation of nodes for another waiting gang")
        queue = self._tree.paths.get(job.queue, (Queue(name=job.queue),))[0]
        is_inherited = queue.affinity != self._tree.affinity(job.queue)
        has_limits = any("nodegroup" in field for field in queue.ignored_fields)
        is_open = self._has_node_groups and (is_inherited or has_limits)
        return not_evaluated('plugin "nodegroup"') if is_open else ""
