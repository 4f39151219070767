"""Tells the gang scheduler for which team Kueue has admitted each pod, and which it has evicted."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import cache, partial
from typing import Final

from springtide.base.kueue_keys import POD_SET_LABEL
from springtide.base.resource_names import CPU
from springtide.model.gang_job import Job, Task
from springtide.model.kueue import ClusterQueue, Cohort, FlavorResource, KueueObjects, Workload
from springtide.model.team import AdmittedPod, KueuePods, Share, Team
from springtide.state.kueue.extra_pods import admits_copies
from springtide.state.kueue.topology import job_keys

NO_DEVICES: Final = frozenset({CPU, "memory", "ephemeral-storage", "pods"})
"""Any other resource with a quota is taken for devices."""


def kueue_pods(objects: KueueObjects, jobs: Iterable[Job]) -> KueuePods:
    """Return what Kueue has decided about the pods of these jobs."""
    workloads: dict[tuple[str, str], Workload] = {}
    for workload in objects.workloads:
        if workload.cluster_queue or workload.is_evicted:
            for key in (workload.name, workload.full_label, *workload.owner_uids):
                workloads[workload.namespace, key] = workload

    def workload_of(job: Job, task: Task) -> Workload | None:
        for key in job_keys(task.pod):
            if key in workloads:
                return workloads[key]
        return workloads.get((task.pod.namespace, job.workload))

    team_of = cache(_Teams(objects).of)
    admitted, evicted, by_uid = {}, set(), {}
    for job in jobs:
        alike: dict[tuple[str, str | None, int], AdmittedPod] = {}
        for task in job.tasks:
            found = workload_of(job, task)
            if found is None or not found.cluster_queue:
                continue
            kind = found.name, task.pod.labels.get(POD_SET_LABEL), task.count
            if kind not in alike:
                quota, amount = _charge(found, job, task)
                alike[kind] = AdmittedPod(
                    found.priority, team_of(found.cluster_queue, quota), amount
                )
            admitted[task.pod.uid], by_uid[task.pod.uid] = alike[kind], found
        for task in job.terminating:
            if (found := workload_of(job, task)) and found.is_evicted:
                evicted.add(task.pod.uid)
    return KueuePods(admitted, frozenset(evicted), partial(admits_copies, objects, by_uid))


def _charge(workload: Workload, job: Job, task: Task) -> tuple[FlavorResource, float]:
    """Return the quota that stands for a pod's devices, and how much of it the pod takes."""
    name = task.pod.labels.get(POD_SET_LABEL)
    own = [item for item in workload.assignments if item.name == name] or workload.assignments
    charges = [
        (key, amount / item.count) for item in own if item.count for key, amount in item.usage
    ]

    def fit(charge: tuple[FlavorResource, float]) -> tuple[bool, bool, bool]:
        # Kueue may charge devices under another name, as it does for DRA.
        (_, resource), amount = charge
        return resource == job.resource, amount > 0 and resource not in NO_DEVICES, resource == CPU

    key, amount = max(charges, key=fit, default=(("", ""), 0.0))
    return key, amount if task.count or not job.resource else 0


class _Teams:
    def __init__(self, objects: KueueObjects) -> None:
        self._objects = objects
        self._quotas: dict[tuple[str, str], Counter[FlavorResource]] = defaultdict(Counter)
        # A cohort owns its own quota, and that of all its members.
        for name, cohort in objects.cohorts.items():
            self._add(cohort, self._cohorts(name))
        for name, queue in objects.cluster_queues.items():
            if name not in objects.unusable_queues:
                self._add(queue, self._path(queue))

    def of(self, name: str, key: FlavorResource) -> Team:
        """Return the team of a ClusterQueue, which is empty if its quota is not known."""
        queue = self._objects.cluster_queues.get(name)
        if queue is None or name in self._objects.unusable_queues or key not in queue.quotas:
            return ()
        shares = [
            Share((*member, *key), self._quotas[member][key], weight)
            for member, weight in self._path(queue)
        ]
        # The root of a tree has nobody to borrow from.
        return tuple(reversed(shares[:-1] or shares))

    def _add(
        self, owner: ClusterQueue | Cohort, path: Iterable[tuple[tuple[str, str], float]]
    ) -> None:
        for member, _ in path:
            self._quotas[member].update({key: item.nominal for key, item in owner.quotas.items()})

    def _path(self, queue: ClusterQueue) -> Iterator[tuple[tuple[str, str], float]]:
        """Yield the kind and name of a queue and of each cohort above it, with its weight."""
        yield ("ClusterQueue", queue.name), queue.weight
        yield from self._cohorts(queue.cohort)

    def _cohorts(self, name: str) -> Iterator[tuple[tuple[str, str], float]]:
        while name:
            cohort = self._objects.cohorts.get(name, Cohort())
            yield ("Cohort", name), cohort.weight
            name = cohort.parent
