"""Tells when an eviction may end its victim for good, instead of making it wait."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from typing import Final

import msgspec

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.kind import ANY_ROLE
from springtide.wire.k8s.controllers.table import JOB_SET, TABLE, row_of
from springtide.wire.k8s.eviction_terms import TERMS_KINDS, EvictionTerms, eviction_terms
from springtide.wire.k8s.replacements import Removal
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_NO_CONTROLLER: Final = "it has no controller, so nothing recreates it; run it as a Job."
_BY_CLUSTER: Final = {row.cluster_kind: row for row in TABLE if row.cluster_kind}
_GROUPS: Final = {
    kind: sorted(group for group, other in TERMS_KINDS if other == kind) for _, kind in TERMS_KINDS
}


class VictimOwners(msgspec.Struct, frozen=True):
    """Looks up how the workload that owns a pod reacts to an eviction: its `EvictionTerms`."""

    terms_of: Callable[[WorkloadKey], EvictionTerms | None]

    @classmethod
    def of_workloads(
        cls, workloads: Mapping[WorkloadKey, WorkloadEntry], removal: Removal = Removal.UNTRACKED
    ) -> VictimOwners:
        @cache
        def terms_of(key: WorkloadKey) -> EvictionTerms | None:
            entry = workloads.get(key)
            return eviction_terms(entry, removal) if entry and key[:2] in TERMS_KINDS else None

        return cls(terms_of)

    def of(self, pod: Pod) -> EvictionTerms | None:
        """Return the terms of the job that owns a pod, directly or through its own cluster."""
        owner = pod.owner
        if owner is None:
            return None
        if row := _BY_CLUSTER.get(owner.kind):
            key = WorkloadKey(row.group, row.kind, pod.namespace, row.parent_name(owner))
            terms = self.terms_of(key)
            # A suspended job no longer names the cluster whose pods are still ending.
            return terms if terms and terms.cluster in {owner.name, ""} else None
        # A Volcano Job and a Kubernetes Job may have the same name.
        for group in _GROUPS.get(owner.kind, ()):
            terms = self.terms_of(WorkloadKey(group, owner.kind, pod.namespace, owner.name))
            if terms and (terms.uid == owner.uid or not (terms.uid and owner.uid)):
                return terms
        return None

    def ends_job(self, pod: Pod) -> bool:
        """Return whether no way of evicting a pod is sure to let its job run again."""
        return self._ending(pod) is not None

    def warnings(self, pods: Iterable[Pod]) -> Iterator[tuple[str, str]]:
        """Yield each object that evicting the pods may end, as `Kind/namespace/name`, and why."""
        yield from dict(filter(None, map(self._ending, pods))).items()

    def _ending(self, pod: Pod) -> tuple[str, str] | None:
        if pod.owner is None:
            return f"Pod/{pod.key}", _NO_CONTROLLER
        terms = self.of(pod)
        if terms is None or not (terms.deadline or terms.endings) or self._is_restarted(pod):
            return None
        warning = terms.deadline
        if not terms.can_suspend:
            warning = role_ending(terms, pod) or warning
        return (terms.key.label, warning) if warning else None

    def _is_restarted(self, pod: Pod) -> bool:
        """Return whether a JobSet may start the pod's Job again after that has failed."""
        name = pod.labels.get(JOB_SET.name_labels[0])
        if name is None:
            return False
        job_set = self.terms_of(WorkloadKey(JOB_SET.group, JOB_SET.kind, pod.namespace, name))
        return job_set is None or job_set.restarts_jobs


def role_ending(terms: EvictionTerms, pod: Pod) -> str:
    """Return why the loss of this pod may end a job that is not suspended, or ''."""
    role = row_of(terms.key).role_of(pod.labels)
    return terms.endings.get(role, terms.endings.get(ANY_ROLE, ""))
