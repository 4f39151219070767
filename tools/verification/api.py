"""A small synchronous client and watch cache for the API server."""

import ssl
import time
from collections.abc import Iterable
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from queue import Empty, SimpleQueue
from threading import Thread
from typing import Any
from urllib.parse import urlsplit

import msgspec

Object = dict[str, Any]

REQUEST_TIMEOUT_S = 60
# The API server closes a connection that is idle for 90 s.
MAX_IDLE_S = 30
WATCH_TIMEOUT_S = 24 * 3600
# The API version and resource of each kind. A dump lists them all.
KINDS = {
    "Namespace": ("v1", "namespaces"),
    "Node": ("v1", "nodes"),
    "Pod": ("v1", "pods"),
    "Service": ("v1", "services"),
    "LimitRange": ("v1", "limitranges"),
    "ResourceQuota": ("v1", "resourcequotas"),
    "PersistentVolume": ("v1", "persistentvolumes"),
    "PersistentVolumeClaim": ("v1", "persistentvolumeclaims"),
    "DaemonSet": ("apps/v1", "daemonsets"),
    "Deployment": ("apps/v1", "deployments"),
    "ReplicaSet": ("apps/v1", "replicasets"),
    "StatefulSet": ("apps/v1", "statefulsets"),
    "Job": ("batch/v1", "jobs"),
    "CronJob": ("batch/v1", "cronjobs"),
    "PodDisruptionBudget": ("policy/v1", "poddisruptionbudgets"),
    "PriorityClass": ("scheduling.k8s.io/v1", "priorityclasses"),
    "RuntimeClass": ("node.k8s.io/v1", "runtimeclasses"),
    "StorageClass": ("storage.k8s.io/v1", "storageclasses"),
    "CSIDriver": ("storage.k8s.io/v1", "csidrivers"),
    "CSINode": ("storage.k8s.io/v1", "csinodes"),
    "CSIStorageCapacity": ("storage.k8s.io/v1", "csistoragecapacities"),
    "VolumeAttachment": ("storage.k8s.io/v1", "volumeattachments"),
    "DeviceClass": ("resource.k8s.io/v1", "deviceclasses"),
    "ResourceSlice": ("resource.k8s.io/v1", "resourceslices"),
    "ResourceClaim": ("resource.k8s.io/v1", "resourceclaims"),
    "ResourceClaimTemplate": ("resource.k8s.io/v1", "resourceclaimtemplates"),
    "DeviceTaintRule": ("resource.k8s.io/v1", "devicetaintrules"),
}
_UNLISTED_KINDS = {
    "PodTemplate": ("v1", "podtemplates"),
    "ProvisioningRequest": ("autoscaling.x-k8s.io/v1", "provisioningrequests"),
    "CapacityBuffer": ("autoscaling.x-k8s.io/v1beta1", "capacitybuffers"),
    "ConfigMap": ("v1", "configmaps"),
    "ServiceAccount": ("v1", "serviceaccounts"),
    "Event": ("v1", "events"),
    "HorizontalPodAutoscaler": ("autoscaling/v2", "horizontalpodautoscalers"),
    "JobSet": ("jobset.x-k8s.io/v1alpha2", "jobsets"),
    "LeaderWorkerSet": ("leaderworkerset.x-k8s.io/v1", "leaderworkersets"),
    "RayCluster": ("ray.io/v1", "rayclusters"),
    "RayJob": ("ray.io/v1", "rayjobs"),
    "RayService": ("ray.io/v1", "rayservices"),
    "ClusterQueue": ("kueue.x-k8s.io/v1beta2", "clusterqueues"),
    "LocalQueue": ("kueue.x-k8s.io/v1beta2", "localqueues"),
    "ResourceFlavor": ("kueue.x-k8s.io/v1beta2", "resourceflavors"),
    "Workload": ("kueue.x-k8s.io/v1beta2", "workloads"),
}


class ApiError(Exception):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def new_object(
    kind: str,
    name: str,
    namespace: str | None = None,
    *,
    labels: dict[str, str] | None = None,
    **fields: Any,
) -> Object:
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {
        "apiVersion": (KINDS.get(kind) or _UNLISTED_KINDS[kind])[0],
        "kind": kind,
        "metadata": {key: value for key, value in metadata.items() if value},
        **fields,
    }


def name_of(item: Object) -> str:
    return item["metadata"]["name"]


def uid_of(item: Object) -> str:
    return item["metadata"]["uid"]


def _collection_path(kind: str, namespace: str | None = None) -> str:
    version, resource = KINDS.get(kind) or _UNLISTED_KINDS[kind]
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"/{'api' if version == 'v1' else 'apis'}/{version}{scope}/{resource}"


def path_of(item: Object) -> str:
    return f"{_collection_path(item['kind'], item['metadata'].get('namespace'))}/{name_of(item)}"


class Client:
    """One kept-alive connection, for one thread."""

    def __init__(self, url: str, tls: ssl.SSLContext, token: str) -> None:
        self._address = urlsplit(url).netloc
        self._tls = tls
        self._headers = {"Authorization": f"Bearer {token}"}
        self._connection = self._connect(REQUEST_TIMEOUT_S)
        self._last_used_s = time.monotonic()
        self._is_closed = False

    def close(self) -> None:
        """Also keep the watches from resuming: `ssl` leaks a socket that a stopping server resets."""
        self._is_closed = True
        self._connection.close()

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        if time.monotonic() - self._last_used_s > MAX_IDLE_S:
            self._connection.close()
        self._last_used_s = time.monotonic()
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else msgspec.json.encode(body)
        self._connection.request(method, path, data, {**self._headers, "Content-Type": media_type})
        response = self._connection.getresponse()
        result = msgspec.json.decode(response.read())
        if response.status >= HTTPStatus.BAD_REQUEST:
            raise ApiError(response.status, result["message"])
        return result

    def create(self, item: Object, *, is_dry_run: bool = False) -> Object:
        path = _collection_path(item["kind"], item["metadata"].get("namespace"))
        query = "?fieldValidation=Strict" + ("&dryRun=All" if is_dry_run else "")
        return self.request("POST", path + query, item)

    def patch(self, item: Object, patch: Object) -> None:
        """Apply a merge patch, to the status subresource if it has a status."""
        self.request("PATCH", path_of(item) + ("/status" if "status" in patch else ""), patch)

    def delete(self, item: Object) -> None:
        """Delete an object and its dependents, if it exists."""
        try:
            self.request("DELETE", path_of(item), {"propagationPolicy": "Background"})
        except ApiError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise

    def evict(self, pod: Object) -> None:
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name_of(pod)},
        }
        self.request("POST", f"{path_of(pod)}/eviction", eviction)

    def dump(self, kinds: Iterable[str] = KINDS, *, has_managed_fields: bool = False) -> bytes:
        """Return the API server's list of each kind, a line each."""
        lists = [self.request("GET", _collection_path(kind)) for kind in kinds]
        if not has_managed_fields:
            for listing in lists:
                for item in listing["items"]:
                    item["metadata"].pop("managedFields", None)
        return b"".join(msgspec.json.encode(listing) + b"\n" for listing in lists)

    def watch(self, kind: str, events: SimpleQueue[Object]) -> None:
        """Queue the events of a kind until the API server stops."""
        path = f"{_collection_path(kind)}?watch=true&timeoutSeconds={WATCH_TIMEOUT_S}"
        resume, latest = "", 0
        with suppress(OSError, HTTPException, msgspec.DecodeError):
            # The server ends a watch that falls behind, as on a busy machine.
            while not self._is_closed:
                with closing(self._connect(WATCH_TIMEOUT_S)) as connection:
                    connection.request("GET", path + resume, headers=self._headers)
                    response = connection.getresponse()
                    # The first request for a custom kind only starts its watch cache.
                    if response.status == HTTPStatus.TOO_MANY_REQUESTS:
                        time.sleep(1)
                        continue
                    if response.status != HTTPStatus.OK:
                        return
                    for line in response:
                        events.put(event := msgspec.json.decode(line))
                        if event["type"] == "ERROR":
                            return
                        version = int(event["object"]["metadata"]["resourceVersion"])
                        latest = max(latest, version)
                resume = f"&resourceVersion={latest}"

    def _connect(self, timeout_s: float) -> HTTPSConnection:
        return HTTPSConnection(self._address, context=self._tls, timeout=timeout_s)


class WatchCache:
    """The objects of some kinds by UID. It changes only during `refresh`."""

    def __init__(self, client: Client, kinds: Iterable[str]) -> None:
        self._events: SimpleQueue[Object] = SimpleQueue()
        self.objects: dict[str, dict[str, Object]] = {kind: {} for kind in kinds}
        for kind in self.objects:
            Thread(target=client.watch, args=(kind, self._events), daemon=True).start()

    def __getitem__(self, kind: str) -> list[Object]:
        return list(self.objects[kind].values())

    def __contains__(self, item: Object) -> bool:
        return uid_of(item) in self.objects.get(item["kind"], ())

    def refresh(self, timeout_s: float) -> bool:
        """Wait for an event, apply all that have arrived, and return whether there was one."""
        try:
            events = [self._events.get(timeout=timeout_s)]
        except Empty:
            return False
        while not self._events.empty():
            events.append(self._events.get())
        for event in events:
            item = event["object"]
            if event["type"] == "ERROR":
                raise ApiError(item["code"], item["message"])
            if event["type"] == "DELETED":
                self.objects[item["kind"]].pop(uid_of(item), None)
            else:
                self.objects[item["kind"]][uid_of(item)] = item
        return True
