"""The cluster of one recorded NPU scenario, as the API objects that the product reads."""

import json
from datetime import UTC, datetime
from typing import Any

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.gang_job import GangInput
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

Json = dict[str, Any]
_ALLOCATED = ("huawei.com/Ascend", "huawei.com/npu", "super-pod-", "distributed-job")


class RecordedCluster:
    """Nodes, jobs and pods by name, in the recording's format.

    `previous` has the node on which each pod name last ran.
    """

    def __init__(self, case: Json) -> None:
        self.init_params = case["initParams"]
        self.nodes = {node["name"]: {**node, "index": i} for i, node in enumerate(case["nodes"])}
        self.devices = dict(case["devices"])
        self.statuses = {key: dict(case.get(f"{key}s") or {}) for key in ("nodeInfo", "switchInfo")}
        self.jobs: Json = {}
        self.pods: Json = {}
        self.previous: dict[str, str] = {}
        self._generation = 0
        for job in case["jobs"]:
            self._add_job(job)

    def apply(self, change: Json) -> None:
        """Apply one change of a step."""
        if "node" in change:
            name = change["node"]
            if name := self.previous.get(name[3:]) if name.startswith("of:") else name:
                self._change_node(name, change)
        elif change["do"] == "addJob":
            self._add_job(change["job"])
        elif change["do"] == "deleteJob":
            for pod in self.jobs.pop(change["job"])["pods"]:
                self.pods.pop(pod["name"], None)
        elif change["do"] == "recreate":
            self._recreate(self.jobs[change["job"]])
        else:
            for name in self.pods.keys() & set(change["pods"]):
                self._change_pod(self.pods[name], change)

    def adopt(self, session: Json) -> None:
        """Carry out the decisions of a recorded session."""
        for name, placed in session.get("placed", {}).items():
            pod, written = self.pods[name], placed.get("annotations", {})
            annotations = pod["annotations"] = dict(pod["annotations"])
            if chips := placed.get("chips"):
                annotations[resource := resource_of(pod)] = chips
                if resource != "huawei.com/npu-core":
                    annotations["huawei.com/AscendReal"] = chips
            annotations |= {key: text for key, text in written.items() if isinstance(text, str)}
            pod["node"] = self.previous[name] = placed["node"]
            pod["phase"] = "Running"
        for name in (*session.get("deletedPods", ()), *session.get("evicted", ())):
            self.pods.pop(name, None)

    def snapshot(self) -> tuple[GangInput, ClassTables, PodClassifier]:
        """Return the arguments of a cycle."""
        # The recorded sessions run only Volcano's action `allocate`.
        arguments = self.init_params | dict.fromkeys(
            ("preempt", "reclaim", "steer-scale-in"), False
        )
        config = {"configurations": [{"name": "init-params", "arguments": arguments}]}
        items = [
            *map(_node, self.nodes.values()),
            *map(_pod_group, self.jobs.values()),
            *(_pod(pod, self.jobs[pod["job"]]) for pod in self.pods.values()),
            _config_map("volcano-system", "scheduler", "volcano-scheduler.conf", config),
            _clusterd("device-0", "deviceinfo", self.devices),
            _clusterd("node-cm", "nodeinfo", self.statuses["nodeInfo"]),
            _clusterd("switch-0", "switchinfo", self.statuses["switchInfo"]),
        ]
        decoded = decode([InputSource("recording", json.dumps(items).encode())])
        state = build_cluster_state(decoded)
        return build_gang_input(decoded, state), state.tables, state.classifier

    def _add_job(self, job: Json) -> None:
        self.jobs[job["name"]] = job
        for pod in job["pods"]:
            self.pods[pod["name"]] = {"annotations": {}, **pod, "job": job["name"]}
            if pod.get("node"):
                self.previous[pod["name"]] = pod["node"]

    def _recreate(self, job: Json) -> None:
        self._generation += 1
        dropped = (*_ALLOCATED, "hccl/") if job.get("ownerKind") == "ReplicaSet" else _ALLOCATED
        for pod in job["pods"]:
            annotations = {k: v for k, v in pod["annotations"].items() if not k.startswith(dropped)}
            new = {"uid": f"{pod['uid']}-g{self._generation}", "node": "", "phase": "Pending"}
            self.pods.setdefault(
                pod["name"], pod | new | {"annotations": annotations, "job": job["name"]}
            )

    def _change_pod(self, pod: Json, change: Json) -> None:
        match change["do"]:
            case "deletePods":
                del self.pods[pod["name"]]
            case "terminating":
                pod["deleted"] = _timestamp(0)
            case "podPhase":
                pod["phase"] = change["phase"]
            case "podMeta":
                for part in ("labels", "annotations"):
                    pod[part] = pod.get(part, {}) | change.get(part, {})
            case other:
                raise ValueError(f"unknown change {other}")

    def _change_node(self, name: str, change: Json) -> None:
        match change["do"]:
            case "device":
                lists = self.devices[name]["DeviceList"] | change["device"]["DeviceList"]
                self.devices[name] = self.devices[name] | {"DeviceList": lists}
            case "allocatable":
                self.nodes[name]["allocatable"] = change["params"]
            case "cordon" | "uncordon":
                self.nodes[name]["unschedulable"] = change["do"] == "cordon"
            case "removeNode":
                del self.nodes[name]
            case kind:
                self.statuses[kind][name] = change["info"]


def resource_of(pod: Json) -> str:
    """Return the NPU resource of a recorded pod."""
    return next((name for name in pod["requests"] if name.startswith("huawei.com/")), "")


def _node(node: Json) -> Json:
    index, count = node["index"], node.get("chips", 0)
    devices = {
        f"{node['chipPrefix']}-{chip}": {
            "IP": f"10.1.{index}.{chip + 1}",
            "SuperDeviceID": 64 * index + chip,
            "DeviceID": count - 1 - chip if node.get("deviceIdReversed") else chip,
        }
        for chip in range(count)
    }
    capacity = {"cpu": "192", "memory": "1536Gi", "pods": "110", **node.get("capacity", {})}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": node["name"],
            "labels": {**node.get("labels", {}), "kubernetes.io/hostname": node["name"]},
            "annotations": {"baseDeviceInfos": json.dumps(devices), **node.get("annotations", {})},
        },
        "spec": {"unschedulable": node.get("unschedulable", False)},
        "status": {
            "capacity": capacity,
            "allocatable": capacity | node.get("allocatable", {}),
            "conditions": [{"type": "Ready", "status": str(not node.get("notReady"))}],
            "addresses": [
                {"type": "InternalIP", "address": f"10.0.{index // 250}.{index % 250 + 1}"}
            ],
        },
    }


def _metadata(item: Json, job: Json) -> Json:
    owner = {
        "kind": job.get("ownerKind", "Job"),
        "name": job.get("ownerName", job["name"]),
        "uid": job.get("ownerUID", f"owner-{job['name']}"),
        "controller": True,
    }
    return {
        "name": item["name"],
        "uid": item.get("uid", ""),
        "labels": item.get("labels", {}),
        "annotations": {**item.get("annotations", {}), "scheduling.k8s.io/group-name": job["name"]},
        "creationTimestamp": _timestamp(job.get("created", 0)),
        "deletionTimestamp": item.get("deleted"),
        "ownerReferences": [owner],
    }


def _pod_group(job: Json) -> Json:
    return {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": _metadata(job, job),
        "spec": {"minMember": job["minMember"]},
    }


def _pod(pod: Json, job: Json) -> Json:
    resources = {"requests": pod["requests"], "limits": pod["requests"]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": _metadata(pod, job),
        "spec": {
            "containers": [{"name": "main", "resources": resources}],
            "schedulerName": "volcano",
            "nodeName": pod.get("node", ""),
            "nodeSelector": pod.get("nodeSelector", {}),
        },
        "status": {"phase": pod.get("phase", "Pending")},
    }


def _clusterd(suffix: str, kind: str, reports: Json) -> Json:
    name = f"cluster-info-{suffix}"
    entries = {f"mindx-dl-{kind}-{node}": report for node, report in reports.items()}
    return _config_map("mindx-dl", name, name, entries)


def _config_map(namespace: str, name: str, key: str, value: Json) -> Json:
    metadata, data = {"namespace": namespace, "name": name}, {key: json.dumps(value)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def _timestamp(seconds: int) -> str:
    return f"{datetime.fromtimestamp(1_764_000_000 + seconds, UTC):%FT%TZ}"
