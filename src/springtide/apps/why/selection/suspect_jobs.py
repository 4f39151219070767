"""Finds the jobs with devices that show a sign of trouble. Their verdicts say whether they work.

Nearly all jobs of a cluster run well, and a verdict on each of them would take too long.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from springtide.apps.why.selection.custom_jobs import custom_entries
from springtide.apps.why.selection.job_selection import SelectedJob, custom_job
from springtide.apps.why.selection.pod_selection import has_devices, runs_well
from springtide.model.accelerators import accelerator_family, is_unknown_device
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import top_name
from springtide.state.timeline.containers import failed_attempts
from springtide.state.timeline.steps import PodPrediction
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.status import Phase, status_of
from springtide.wire.k8s.dormant import stated_failure
from springtide.wire.k8s.job_endings import ending_of


def suspect_jobs(evaluation: Evaluation, namespace: str) -> Iterator[SelectedJob]:
    """Yield such jobs of a namespace, or of all, unless one of their pods waits for a node."""
    decoded = evaluation.decoded
    yield from _without_pods(decoded, namespace)
    reported = set(_reported_as_failing(decoded))
    labels = reported | {top_name(pod) for pod in decoded.pods if not runs_well(pod)}
    namespaces = {namespace} if namespace else {label.split("/")[1] for label in labels}
    members = defaultdict(list)
    for pod in (*decoded.pods, *decoded.manifests):
        if pod.namespace in namespaces and (label := top_name(pod)) in labels:
            members[label].append(pod)
    for label, pods in members.items():
        active = tuple(pod for pod in pods if not (pod.is_finished or pod.is_terminating))
        if not all(pod.node_name for pod in active):
            continue
        if not any(has_devices(pod, decoded.device_objects) for pod in active):
            continue
        if label in reported or _has_troubled_pod(evaluation, pods):
            kind, own_namespace, name = label.split("/", 2)
            yield SelectedJob(kind=kind, namespace=own_namespace, name=name, pods=active)


def _has_troubled_pod(evaluation: Evaluation, pods: Sequence[Pod]) -> bool:
    steps = evaluation.steps
    # A pod that has not started is listed in any case, with or without devices.
    started = (pod for pod in pods if not pod.is_starting)
    if any(steps.next(pod, PodPrediction()) for pod in started):
        return True
    return bool(failed_attempts(pods, steps.timelines.now_s))


def _reported_as_failing(decoded: DecodedInput) -> Iterator[str]:
    """Yield the labels of the jobs that do not run by their operator's word."""
    for key, entry in decoded.workloads.items():
        if entry.is_manifest or not isinstance(entry.workload, schema.CustomResource):
            continue
        if ending := ending_of(entry):
            if ending.has_failed:
                yield key.label
        elif (status := status_of(entry)) and status.phase is not Phase.RUNNING:
            yield key.label


def _without_pods(decoded: DecodedInput, namespace: str) -> Iterator[SelectedJob]:
    """Yield the objects of unknown kinds that ask for devices, report a failure and have no pod."""
    failed = {}
    for item in decoded.custom_objects:
        if stated_failure(item.resource) and _names_devices(item.spec):
            failed[item.resource.metadata.uid] = item.resource.kind
    for entry in custom_entries(decoded, set(failed.values())):
        if entry.uid in failed and namespace in {"", entry.key.namespace}:
            job = custom_job(decoded, entry)
            if job.is_left_out:
                yield job


def _names_devices(spec: object) -> bool:
    """Return whether the spec of an unknown kind has a device among any requests or limits."""
    values = [("", spec)]
    while values:
        key, value = values.pop()
        if isinstance(value, list):
            values.extend((key, item) for item in value)
        elif isinstance(value, dict):
            names = value if key in {"requests", "limits"} else ()
            if any(accelerator_family(name) or is_unknown_device(name) for name in names):
                return True
            values.extend(value.items())
    return False
