"""Finds the objects to follow: by name, by selector, or by the names in their manifests."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.why.own_objects import evaluate_own
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.capacity import capacity_objects
from springtide.apps.why.selection.job_names import POD_GROUP, parse_kind
from springtide.apps.why.selection.job_selection import UnknownJobError, find_job, typed_name
from springtide.apps.why.selection.pod_selection import select_jobs, select_pods
from springtide.apps.why.selection.typed_names import resolve_names
from springtide.apps.why.wait.selector import current_jobs
from springtide.state.pod_owners import workload_name
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.workloads import WorkloadEntry

POD: Final = "Pod"
_WITHOUT_START: Final = frozenset({"CronJob", "DaemonSet"})
"""Their pods come and go with the time and with the nodes."""


class Target(msgspec.Struct, frozen=True, kw_only=True):
    """A job or a pod. `uid` is empty for a job that only its pods show.

    `group` tells a Job of Kubernetes from one of Volcano.
    """

    kind: str
    namespace: str
    name: str
    group: str = ""
    uid: str = ""

    @property
    def label(self) -> str:
        return f"{self.kind}/{self.namespace}/{self.name}"

    @property
    def typed(self) -> str:
        """Return the name that selects it."""
        kind = ".".join(filter(None, (self.kind, self.group)))
        return typed_name((kind, self.namespace, self.name))

    def entry(self, decoded: DecodedInput) -> WorkloadEntry | None:
        return next((item for item in decoded.workloads.values() if self._is(item)), None)

    def _is(self, entry: WorkloadEntry) -> bool:
        return entry.key.label == self.label and self.group in {"", entry.key.group}


class Submission(NamedTuple):
    """The jobs in some manifests, and the labels of those with pods that are `skipped`."""

    targets: list[Target]
    skipped: list[str]


def submission(manifests: DecodedInput) -> Submission:
    """Return what applying these has created. Raises `UnknownJobError` if that cannot be followed."""
    submitted = {item.label: item for item in manifests.admission.submitted}
    for item in submitted.values():
        if not decode_untyped(item.json)["metadata"].get("name"):
            raise UnknownJobError(
                f"{item.source}: a {item.kind} has no name, so it cannot be found in the cluster. "
                "Use 'kubectl create -f FILE -o json | springtide why --wait -f -'."
            )
    found = Submission([], [item.label for item in manifests.daemon_sets])
    for target in _manifest_targets(manifests):
        manifest = submitted.get(target.label)
        # Helm and Argo CD wait for their hooks themselves, and may have deleted them.
        if target.kind in _WITHOUT_START or (manifest and manifest.hook):
            found.skipped.append(target.label)
        elif target.kind == POD or parse_kind(target.typed):
            found.targets.append(target)
        else:
            raise UnknownJobError(
                f"The kind {target.kind} is not read from a cluster, so {target.namespace}/"
                f"{target.name} cannot be followed. Select its pods with -l, or name the other jobs."
            )
    known = {*found.skipped, *(target.label for target in found.targets)}
    for problem in manifests.problems:
        if problem.is_blocking and problem.object not in known:
            raise UnknownJobError(problem.text)
    return found


def _manifest_targets(manifests: DecodedInput) -> Iterator[Target]:
    for group, kind, namespace, name in manifests.workloads:
        yield Target(kind=kind, namespace=namespace, name=name, group=group)
    plain = {item.label for item in manifests.admission.submitted}
    new = (pod for pod in manifests.manifests if f"{POD}/{pod.key}" in plain)
    for pod in (*manifests.pods, *new):
        yield Target(kind=POD, namespace=pod.namespace, name=pod.name)


def selected(cluster: DecodedInput, request: WhyRequest) -> list[Target]:
    """Return what is named, or the jobs of the pods that a selector matches, now or once created.

    Raises `UnknownJobError` and `UnknownPodError`.
    """
    selection = resolve_names(cluster, request.names)
    if selection.selector:
        return list(map(_target, current_jobs(cluster, selection)))
    snapshot = evaluate_own(cluster, request).state.snapshot
    targets = []
    for name in selection.pods:
        one = replace(selection, pods=(name,))
        jobs, _ = select_jobs(cluster, one)
        if not jobs:
            targets.append(_target(f"{POD}/{select_pods(cluster, snapshot, one)[0].pod.key}"))
        elif jobs[0].kind == "CronJob":
            # Its name would stand for another run later.
            targets += map(
                _target, sorted(set(map(workload_name, jobs[0].pods))) or [jobs[0].label]
            )
        elif jobs[0].label in capacity_objects(cluster):
            raise UnknownJobError(f"A {jobs[0].kind} runs no pod. Wait for the job that uses it.")
        else:
            _, group = parse_kind(name) or ("", "")
            targets.append(_target(jobs[0].label, group))
    return targets


def _target(label: str, group: str = "") -> Target:
    kind, namespace, name = label.split("/", 2)
    return Target(kind=kind, namespace=namespace, name=name, group=group)


def stored(cluster: DecodedInput, targets: Sequence[Target]) -> list[Target]:
    """Return each target once, with its UID and group. Raises `UnknownJobError` if the cluster lacks one."""
    by_label: dict[str, Target] = {}
    for target in targets:
        uid = _uid(cluster, target)
        # Only the object itself says how many pods a job needs.
        if not uid and (is_read(target) or not _is_shown_by_pods(cluster, target)):
            raise UnknownJobError(
                f"There is no {target.kind} {target.namespace}/{target.name} in the cluster. "
                "Submit it first, or give its namespace with -n."
            )
        entry = target.entry(cluster)
        found = replace(target, uid=uid, group=entry.key.group if entry else target.group)
        if by_label.setdefault(target.label, found).uid != uid:
            raise UnknownJobError(
                f"Two kinds have a {target.kind} {target.namespace}/{target.name}. "
                "Wait for one after the other."
            )
    return list(by_label.values())


def is_read(target: Target) -> bool:
    """Return whether the object of a target is listed, rather than inferred from its pods."""
    is_known = target.kind == POD or parse_kind(target.typed) is not None
    return is_known and target.kind not in {POD_GROUP, "CronJob"}


def _uid(cluster: DecodedInput, target: Target) -> str:
    if target.kind == POD:
        return next((pod.uid for pod in cluster.pods if f"{POD}/{pod.key}" == target.label), "")
    entry = target.entry(cluster)
    return entry.uid if entry else ""


def _is_shown_by_pods(cluster: DecodedInput, target: Target) -> bool:
    try:
        return find_job(cluster, target.typed, "") is not None
    except UnknownJobError:
        return False
