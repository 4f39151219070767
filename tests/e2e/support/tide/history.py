"""What the watches and the clients saw of a tide, as records. It shares no code with the product."""

import json
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from enum import StrEnum, auto
from typing import Any

import msgspec

from tools.verification.api import Object, name_of, uid_of

GPU = "nvidia.com/gpu"
RANK = "batch.kubernetes.io/job-completion-index"
REGISTERED = "hami.io/node-nvidia-register"
ALLOCATED = "hami.io/vgpu-devices-allocated"
TRAINING, INFERENCE, SHARING = "train", "llm", "embed"


class Kind(StrEnum):
    NODE_ADDED = auto()
    NODE_DEVICES = auto()
    NODE_READY = auto()
    NODE_REMOVED = auto()
    POD_ADDED = auto()
    POD_WAITS = auto()
    POD_NOMINATED = auto()
    """Without a node, the nomination has ended."""
    POD_BOUND = auto()
    POD_READY = auto()
    POD_DRAINS = auto()
    POD_EVICTED = auto()
    POD_GONE = auto()
    STREAM_COMPLETE = auto()
    STREAM_CUT = auto()
    SERVER_KILLED = auto()
    SERVER_READY = auto()
    PHASE = auto()
    ANSWER = auto()


class Phase(StrEnum):
    START = auto()
    PEAK = auto()
    EBB = auto()
    END = auto()


class Record(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    time_s: float
    kind: Kind
    name: str
    """All pods of a rank have one name, such as `train-0`, and differ in `uid`."""
    uid: str = ""
    group: str = ""
    """A pod's workload, or a node's pool."""
    node: str = ""
    devices: dict[str, int] = {}
    """What a node has or a pod takes: a count of whole GPUs, or the MiB of each shared card."""
    text: str = ""


Fact = tuple[Kind, dict[str, Any]]


class History:
    def __init__(
        self, clock: Callable[[], float], listener: Callable[[Record], None] | None = None
    ) -> None:
        self.records: list[Record] = []
        self._clock = clock
        self._started_s = clock()
        self._listener = listener
        self._facts: dict[tuple[str, Kind], dict[str, Any]] = {}
        self._lock = threading.Lock()

    def add(self, kind: Kind, name: str, **fields: Any) -> None:
        with self._lock:
            record = Record(time_s=self._clock() - self._started_s, kind=kind, name=name, **fields)
            self.records.append(record)
            if self._listener:
                self._listener(record)

    def put(self, event: Object) -> None:
        """Record what is new in a watch event of a pool's node or a workload's pod."""
        item, is_deleted = event["object"], event["type"] == "DELETED"
        assert event["type"] != "ERROR", item
        name, uid, labels = name_of(item), uid_of(item), item["metadata"].get("labels", {})
        if item["kind"] == "Node":
            group, facts = labels.get("pool"), _node_facts(item, is_deleted=is_deleted)
        else:
            group, facts = labels.get("app"), _pod_facts(item, is_deleted=is_deleted)
            self._facts.setdefault((uid, Kind.POD_NOMINATED), {"node": ""})
        if not group:
            return
        if RANK in labels:
            name = f"{group}-{labels[RANK]}"
        for kind, fields in facts:
            # A replica that starts also lacks the label that a drain takes away.
            if kind is Kind.POD_DRAINS and (uid, Kind.POD_READY) not in self._facts:
                continue
            if self._facts.get((uid, kind)) != fields:
                self._facts[uid, kind] = fields
                self.add(kind, name, uid=uid, group=group, **fields)

    def present(self, kind: Kind, group: str) -> set[str]:
        """Return the pods or nodes of a group that have such a record and are not gone."""
        records = [record for record in self.records if record.group == group]
        gone = {item.uid for item in records if item.kind in {Kind.POD_GONE, Kind.NODE_REMOVED}}
        return {item.name for item in records if item.kind is kind and item.uid not in gone}


def _node_facts(node: Object, *, is_deleted: bool) -> Iterator[Fact]:
    yield Kind.NODE_ADDED, {}
    if cards := node["metadata"].get("annotations", {}).get(REGISTERED):
        devices = {card["id"]: card["devmem"] for card in json.loads(cards)}
    else:
        devices = {GPU: int(node["status"]["allocatable"].get(GPU, 0))}
    yield Kind.NODE_DEVICES, {"devices": devices}
    if _condition(node, "Ready", "True"):
        yield Kind.NODE_READY, {}
    if is_deleted:
        yield Kind.NODE_REMOVED, {}


def _pod_facts(pod: Object, *, is_deleted: bool) -> Iterator[Fact]:
    node = pod["spec"].get("nodeName", "")
    yield Kind.POD_ADDED, {}
    if waiting := _condition(pod, "PodScheduled", "False"):
        yield Kind.POD_WAITS, {"text": waiting["reason"]}
    yield Kind.POD_NOMINATED, {"node": pod["status"].get("nominatedNodeName", "")}
    if node:
        yield Kind.POD_BOUND, {"node": node, "devices": _devices(pod)}
    if pod["metadata"]["labels"].get("hpa_scaling_target") == "0":
        yield Kind.POD_DRAINS, {"node": node}
    elif _condition(pod, "Ready", "True"):
        yield Kind.POD_READY, {"node": node}
    if _condition(pod, "DisruptionTarget", "True"):
        yield Kind.POD_EVICTED, {"node": node}
    if is_deleted or pod["status"]["phase"] in {"Failed", "Succeeded"}:
        yield Kind.POD_GONE, {"node": node}


def _devices(pod: Object) -> dict[str, int]:
    devices = Counter()
    if allocated := pod["metadata"].get("annotations", {}).get(ALLOCATED):
        for grant in filter(None, allocated.replace(";", ":").split(":")):
            card, _, memory_mib, *_ = grant.split(",")
            devices[card] += int(memory_mib)
    else:
        for container in pod["spec"]["containers"]:
            devices[GPU] += int(container["resources"].get("limits", {}).get(GPU, 0))
    return dict(devices)


def _condition(item: Object, name: str, status: str) -> Object | None:
    for condition in item["status"].get("conditions", ()):
        if (condition["type"], condition["status"]) == (name, status):
            return condition
    return None
