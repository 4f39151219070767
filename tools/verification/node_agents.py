"""The least that kubelets and a disk provisioner must do for the control plane to make progress."""

from collections.abc import Mapping
from contextlib import suppress

from tools.verification.api import ApiError, Client, Object, WatchCache, uid_of
from tools.verification.clusters import zonal_volume
from tools.verification.scenario import ENDS_AT_ONCE, NEVER_READY, ZONE, Pool

SELECTED_NODE = "volume.kubernetes.io/selected-node"
# The Job controller counts its backoff from the time at which the container ended.
LONG_AGO = "2020-01-01T00:00:00Z"
SCHEDULED = {"type": "PodScheduled", "status": "True"}


def owner_kind(pod: Object) -> str | None:
    return next((owner["kind"] for owner in pod["metadata"].get("ownerReferences", ())), None)


def is_ready(pod: Object) -> bool:
    conditions = pod["status"].get("conditions", ())
    return any(item["type"] == "Ready" and item["status"] == "True" for item in conditions)


class NodeAgents:
    """Starts and stops pods and provisions disks, each once."""

    def __init__(self, client: Client, cache: WatchCache) -> None:
        self._client = client
        self._cache = cache
        self._handled: set[tuple[str, str]] = set()

    def reconcile(self, nodes: Mapping[str, Pool], *, starts_pods: bool) -> None:
        """Act on the cache. Pods of StatefulSets always start, because their peers wait for that."""
        for pod in self._cache["Pod"]:
            if "deletionTimestamp" in pod["metadata"]:
                if pod["metadata"].get("finalizers") and self._is_new("stop", pod):
                    self.end(pod, exit_code=143)
            elif "nodeName" in pod["spec"]:
                if pod["spec"]["nodeName"] not in nodes:
                    self._client.delete(pod)
                elif (starts_pods or owner_kind(pod) == "StatefulSet") and self._is_new(
                    "start", pod
                ):
                    self._start(pod)
        for claim in self._cache["PersistentVolumeClaim"]:
            node = claim["metadata"].get("annotations", {}).get(SELECTED_NODE)
            if node in nodes and self._is_new("provision", claim):
                zone = nodes[node].labels[ZONE]
                self._client.create(zonal_volume(f"pvc-{uid_of(claim)}", zone, claim))

    def end(self, pod: Object, *, exit_code: int) -> None:
        state = {"terminated": {"exitCode": exit_code, "finishedAt": LONG_AGO}}
        statuses = [{"name": item["name"], "state": state} for item in pod["spec"]["containers"]]
        status: Object = {"phase": "Failed", "containerStatuses": statuses}
        if exit_code == 0:
            conditions = [SCHEDULED, {"type": "Ready", "status": "False", "reason": "PodCompleted"}]
            status |= {"phase": "Succeeded", "conditions": conditions}
        self._set_status(pod, status)

    def _is_new(self, action: str, item: Object) -> bool:
        key = action, uid_of(item)
        is_new = key not in self._handled
        self._handled.add(key)
        return is_new

    def _start(self, pod: Object) -> None:
        annotations = pod["metadata"].get("annotations", ())
        if ENDS_AT_ONCE in annotations:
            self.end(pod, exit_code=0)
            return
        ready = str(NEVER_READY not in annotations)
        conditions = [SCHEDULED, {"type": "Ready", "status": ready}]
        self._set_status(pod, {"phase": "Running", "conditions": conditions})

    def _set_status(self, pod: Object, status: Object) -> None:
        # The pod may be gone, or replaced by another of its name.
        with suppress(ApiError):
            self._client.patch(pod, {"metadata": {"uid": uid_of(pod)}, "status": status})
