"""Stored objects on which a cluster has reported, in the namespace `default`."""

from springtide.base.timestamps import format_timestamp, parse_timestamp
from tests.support.builders.queued_jobs import api_object, pod_spec

NOON = "2026-03-01T12:00:00Z"


def at(minutes):
    """Return the time that many minutes after noon."""
    return format_timestamp(parse_timestamp(NOON) + 60 * minutes)


def stored_pod(name, gpus=8, *, node="", phase="", owner=None, **spec):
    """Return a pod that runs on `node`, or else one that kube-scheduler has rejected."""
    status = {"phase": phase or ("Running" if node else "Pending")}
    if not node:
        rejected = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        status["conditions"] = [rejected]
    owners = [{"kind": "Job", "name": owner, "uid": f"uid-{owner}", "controller": True}]
    return api_object(
        "v1",
        "Pod",
        name,
        pod_spec(gpus, nodeName=node, **spec),
        status,
        namespace="default",
        uid=f"uid-{name}",
        creationTimestamp=NOON,
        ownerReferences=owners if owner else [],
    )


def warning(about, reason, message, *, minutes=1, component="kubelet"):
    """Return a Warning event on an object."""
    metadata = about["metadata"]
    reference = {key: metadata[key] for key in ("name", "namespace", "uid") if key in metadata}
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{metadata['name']}.{reason}", "namespace": "default"},
        "involvedObject": {"kind": about["kind"], **reference},
        "type": "Warning",
        "reason": reason,
        "message": message,
        "source": {"component": component},
        "lastTimestamp": at(minutes),
    }
