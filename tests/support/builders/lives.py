"""Moments in the life of a job in the namespace `ml`, on a cluster whose present is noon."""

from tests.support.builders.queued_jobs import api_object, gpu_node, pod_spec
from tests.support.builders.statuses import NOON, at

LONG_AGO = at(-10_000)
TEMPLATE = {"template": {"spec": pod_spec(8)}}
ROLE = "jobset.sigs.k8s.io/replicatedjob-name"


def nodes(count=3):
    """Return nodes `n0` and so on, of 8 GPUs each."""
    result = [gpu_node(f"n{index}") for index in range(count)]
    for node in result:
        node["status"]["conditions"][0]["lastHeartbeatTime"] = NOON
        node["metadata"]["creationTimestamp"] = LONG_AGO
    return result


def stored(version, kind, name, spec, since=LONG_AGO, *, status=None, owner=None, **metadata):
    metadata = {"namespace": "ml", "uid": f"uid-{name}", "creationTimestamp": since} | metadata
    if owner:
        reference = {key: owner["metadata"][key] for key in ("name", "uid")}
        metadata["ownerReferences"] = [reference | {"kind": owner["kind"], "controller": True}]
    return api_object(version, kind, name, spec, status, **metadata)


def condition(name, status, since, reason="", message=""):
    return {
        "type": name,
        "status": str(status),
        "lastTransitionTime": since,
        "reason": reason,
        "message": message,
    }


def job(since=LONG_AGO, *, name="w", status=None, owner=None, labels=None, **spec):
    metadata = {"owner": owner, "labels": labels or {}}
    return stored("batch/v1", "Job", name, TEMPLATE | spec, since, status=status, **metadata)


def pod(name, owner, since=LONG_AGO, *, node="n0", status=None, **metadata):
    spec = pod_spec(8, nodeName=node)
    spec["containers"][0]["name"] = "main"
    spec["containers"][0]["resources"].setdefault("limits", {})["memory"] = "16Gi"
    status = status or running(since)
    return stored("v1", "Pod", name, spec, since, status=status, owner=owner, **metadata)


def rejected(since, message="0/3 nodes are available: 3 Insufficient nvidia.com/gpu."):
    unschedulable = condition("PodScheduled", "False", since, "Unschedulable", message)
    return {"phase": "Pending", "conditions": [unschedulable]}


def _bound(phase, since, state, *, is_ready=False, ready_since=None, **container):
    return {
        "phase": phase,
        "startTime": since,
        "conditions": [
            condition("PodScheduled", "True", since),
            condition("Ready", is_ready, ready_since or since),
        ],
        "containerStatuses": [{"name": "main", "state": state, **container}],
    }


def running(since, *, is_ready=True, ready_since=None, started=None, **container):
    state = {"running": {"startedAt": started or since}}
    return _bound("Running", since, state, is_ready=is_ready, ready_since=ready_since, **container)


def waiting(since, reason="ContainerCreating", *, phase="Pending", **container):
    return _bound(phase, since, {"waiting": {"reason": reason}}, **container)


def exited(since, until, code=1, reason="Error", message=""):
    ended = {"exitCode": code, "reason": reason, "message": message}
    return {"terminated": ended | {"startedAt": since, "finishedAt": until}}


def finished(since, until, code=1, reason="Error"):
    phase = "Failed" if code else "Succeeded"
    return _bound(phase, since, exited(since, until, code, reason), ready_since=until)


def event(about, reason, message, last, *, first=None, count=1, by="kubelet", is_warning=False):
    metadata = about["metadata"]
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{metadata['name']}.{reason}.{last}", "namespace": "ml"},
        "involvedObject": {"kind": about["kind"]}
        | {key: metadata[key] for key in ("name", "namespace", "uid")},
        "type": "Warning" if is_warning else "Normal",
        "reason": reason,
        "message": message,
        "source": {"component": by},
        "firstTimestamp": first or last,
        "lastTimestamp": last,
        "count": count,
    }


def phased_job_set(after="Complete", later=None, **first_pod):
    """Return the JobSet, the Job of its first phase, and that Job's pod."""
    template = {"spec": TEMPLATE | {"parallelism": 1, "completions": 1}}
    second = {
        "name": "train",
        "dependsOn": [{"name": "load", "status": after}],
        "template": {"spec": {"template": {"spec": later or pod_spec(8)}}},
    }
    spec = {"replicatedJobs": [{"name": "load", "template": template}, second]}
    owner = stored("jobset.x-k8s.io/v1alpha2", "JobSet", "w", spec)
    first = job(name="w-load-0", owner=owner, labels={ROLE: "load"})
    return [owner, first, pod("w-load-0-0", first, labels={ROLE: "load"}, **first_pod)]
