"""The cluster of `realistic_cluster`, with what accumulates in a cluster that runs.

Each pod gets the defaults of the API server, a token volume, the kubelet's full status and
`managedFields`, with times, addresses and identifiers of its own. That makes about 7 kB. Each
Deployment keeps ten old ReplicaSets, which is the default.
"""

import random
from copy import deepcopy
from hashlib import sha256
from uuid import UUID
from zlib import crc32

from bench.realistic_cluster import HARD, TIME, Json, cluster
from springtide.base.timestamps import format_timestamp, parse_timestamp

REVISIONS = 10
_AGE_S_MAX = 10 * 24 * 3600
_MERGE_KEYS = ("mountPath", "name", "type", "uid", "ip")
_POD_DEFAULTS = {
    "dnsPolicy": "ClusterFirst",
    "enableServiceLinks": True,
    "preemptionPolicy": "PreemptLowerPriority",
    "securityContext": {},
    "serviceAccount": "default",
    "serviceAccountName": "default",
    "terminationGracePeriodSeconds": 30,
}
_CONTAINER_DEFAULTS = {
    "imagePullPolicy": "IfNotPresent",
    "readinessProbe": {
        "failureThreshold": 3,
        "httpGet": {"path": "/ready", "port": 8080, "scheme": "HTTP"},
        "periodSeconds": 10,
        "successThreshold": 1,
        "timeoutSeconds": 1,
    },
    "terminationMessagePath": "/dev/termination-log",
    "terminationMessagePolicy": "File",
}
_NAMESPACE_FILE = {
    "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"},
    "path": "namespace",
}
_TOKEN_SOURCES = [
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"items": [{"key": "ca.crt", "path": "ca.crt"}], "name": "kube-root-ca.crt"}},
    {"downwardAPI": {"items": [_NAMESPACE_FILE]}},
]


def lived_in_cluster(nodes: int, seed: int) -> list[Json]:
    rng, objects = random.Random(seed), []
    for item in cluster(nodes, seed):
        if item["kind"] == "Pod":
            objects.append(_as_running(deepcopy(item), rng))
        else:
            objects.append(item)
        if item["kind"] == "ReplicaSet":
            objects += (_old_revision(item, number) for number in range(REVISIONS))
    return objects


def _old_revision(current: Json, number: int) -> Json:
    old = deepcopy(current) | {"status": {"replicas": 0}}
    for key in ("name", "uid"):
        old["metadata"][key] += f"-rev{number}"
    old["spec"]["replicas"] = 0
    old["spec"]["template"]["spec"]["containers"][0]["image"] += f".{number}"
    return old


def _as_running(pod: Json, rng: random.Random) -> Json:
    time = format_timestamp(parse_timestamp(TIME) - rng.randrange(600, _AGE_S_MAX))
    metadata, spec = pod["metadata"], pod["spec"]
    metadata |= {"creationTimestamp": time, "uid": str(UUID(int=rng.getrandbits(128)))}
    _add_controllers_fields(pod)
    spec |= _POD_DEFAULTS
    spec["containers"][0] |= _CONTAINER_DEFAULTS
    own = {key: metadata[key] for key in ("labels", "ownerReferences")}
    created = _field_set({"metadata": own, "spec": spec})

    token = f"kube-api-access-{rng.getrandbits(20):05x}"
    volume = {"name": token, "projected": {"defaultMode": 420, "sources": _TOKEN_SOURCES}}
    spec.setdefault("volumes", []).append(volume)
    path = "/var/run/secrets/kubernetes.io/serviceaccount"
    spec["containers"][0]["volumeMounts"] = [{"mountPath": path, "name": token, "readOnly": True}]

    _add_status(pod, time, rng)
    entry = {"apiVersion": "v1", "fieldsType": "FieldsV1", "operation": "Update", "time": time}
    reported = {"fieldsV1": _field_set({"status": pod["status"]}), "subresource": "status"}
    metadata["managedFields"] = [
        entry | {"manager": "kube-controller-manager", "fieldsV1": created},
        entry | {"manager": "kubelet", **reported},
    ]
    return pod


def _add_controllers_fields(pod: Json) -> None:
    metadata, spec = pod["metadata"], pod["spec"]
    (owner,), labels = metadata["ownerReferences"], metadata["labels"]
    metadata["generateName"] = f"{owner['name']}-"
    labels |= {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/name": owner["name"]}
    match owner["kind"]:
        case "DaemonSet":
            node = {"key": "metadata.name", "operator": "In", "values": [spec["nodeName"]]}
            terms = {"nodeSelectorTerms": [{"matchFields": [node]}]}
            spec["affinity"] = {"nodeAffinity": {HARD: terms}}
        case "StatefulSet":
            labels["statefulset.kubernetes.io/pod-name"] = spec["hostname"] = metadata["name"]
        case "Job":
            labels["batch.kubernetes.io/job-name"] = labels["job-name"] = owner["name"]


def _add_status(pod: Json, time: str, rng: random.Random) -> None:
    status, container = pod["status"], pod["spec"]["containers"][0]
    status["qosClass"] = "Burstable"
    for condition in status["conditions"]:
        condition |= {"lastProbeTime": None, "lastTransitionTime": time}
    if not (node := pod["spec"].get("nodeName")):
        return
    for name, number in (("hostIP", crc32(node.encode())), ("podIP", rng.getrandbits(32))):
        address = "10.{}.{}.{}".format(*number.to_bytes(4))
        status |= {name: address, f"{name}s": [{"ip": address}]}
    status["startTime"], image = time, container["image"]
    status["containerStatuses"][0] |= {
        "allocatedResources": container["resources"]["requests"],
        "containerID": f"containerd://{rng.randbytes(32).hex()}",
        "image": image,
        "imageID": f"{image}@sha256:{sha256(image.encode()).hexdigest()}",
        "lastState": {},
        "resources": container["resources"],
        "started": True,
        "state": {"running": {"startedAt": time}},
        "volumeMounts": [container["volumeMounts"][0] | {"recursiveReadOnly": "Disabled"}],
    }


def _field_set(value: object) -> Json:
    """Return the paths of a value in the form `FieldsV1`."""
    if isinstance(value, dict):
        return {".": {}, **{f"f:{name}": _field_set(part) for name, part in value.items()}}
    paths = {}
    for entry in value if isinstance(value, list) else ():
        keys = [key for key in _MERGE_KEYS if isinstance(entry, dict) and key in entry]
        if keys:
            paths[f'k:{{"{keys[0]}":"{entry[keys[0]]}"}}'] = _field_set(entry)
    return paths
