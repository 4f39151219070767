"""A small cluster and its samples, in which each state of a device and each kind of item occurs."""

import numpy as np

from springtide.base.timestamps import format_timestamp
from tests.support.builders.card_truth import (
    DAY,
    HOUR,
    MINUTES,
    Card,
    Node,
    Tenancy,
    Truth,
    cluster_of,
    samples_of,
)
from tests.support.builders.dcgm import GPU_UTIL
from tests.support.builders.device_holders import cloud_node
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored

MEMORY_USED_MIB, MEMORY_MIB = 20_480, 81_920


def _pod(name, percent, *, is_crashing=False):
    return Tenancy(name, -9 * DAY, MINUTES * 0 + percent, is_crashing=is_crashing)


def _node(name, setup, *cards):
    """Return a node of four cards, of which those that are not given are free."""
    held = [Card(list(tenancies)) for tenancies in cards]
    free = [Card() for _ in range(4 - len(held))]
    return Node(name, setup, held + free, "Hostname", honor_labels=False, has_twin=False)


def _truth():
    nightly = 100 * ((MINUTES + 6 * HOUR) % DAY < HOUR)
    nodes = [
        _node(
            "train-0",
            "whole",
            [_pod("busy", 97)],
            [_pod("notebook", 0)],
            [_pod("nightly", nightly)],
            [_pod("crashing", 0, is_crashing=True)],
        ),
        _node("odd-0", "whole", [_pod("disputed", 80, is_crashing=True)]),
        _node("stray-0", "whole", *([_pod("", 92)] for _ in range(4))),
        _node(
            "shared-0",
            "hami",
            [_pod("api", 40), _pod("neighbor", 0, is_crashing=True)],
            [_pod("quiet", 50 * (MINUTES < -84 * HOUR))],
        ),
        _node("down-0", "plugin down", [_pod("survivor", 90)]),
        _node("blind-0", "mps", [_pod("one", 60)], [_pod("other", 0)]),
    ]
    return Truth(0, nodes, np.ones(len(MINUTES), np.bool_))


def every_state_cluster(now_s):
    """Return the API objects. The pod `next` waits for a device of train-0."""
    items = [i for i in cluster_of(_truth(), now_s)["items"] if i["kind"] != "NodeGroups"]
    new = cloud_node("new-0", "g5.12xlarge", 0)
    new["metadata"]["creationTimestamp"] = format_timestamp(now_s - 60)
    unrequested = stored("sees-all", {}, nodeName="open-0")
    unrequested["spec"]["containers"][0]["env"] = [
        {"name": "NVIDIA_VISIBLE_DEVICES", "value": "all"}
    ]
    # One pool has two items of the same kind.
    broken = [plain_node(f"broken-{number}", {GPU: 1}) for number in range(4)]
    for node in broken[:2]:
        node["spec"] = {"unschedulable": True}
    for node in broken[2:]:
        node["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    pools = "train", "odd", "stray", "shared", "down", "blind", "new", "open", "broken", "spare"
    items += (
        node_groups(**{pool: {"price": 4} for pool in pools}, cpu={"price": 1}),
        new,
        plain_node("open-0", {GPU: 2}),
        unrequested,
        *broken,
        plain_node("spare-0", {GPU: 4}),
        plain_node("cpu-0"),
        stored("next", {GPU: 1}, nodeSelector={"kubernetes.io/hostname": "train-0"}),
    )
    return {"apiVersion": "v1", "kind": "List", "items": items}


def every_state_samples():
    """Return the labels of each series, with its value in each of the `MINUTES`."""
    return samples_of(_truth())


def memory_samples():
    """Yield the memory of the cards of train-0. Only a real Prometheus takes these series."""
    memory = {"USED": MEMORY_USED_MIB, "FREE": MEMORY_MIB - MEMORY_USED_MIB}
    for labels, values in every_state_samples():
        if labels["__name__"] == GPU_UTIL and labels["Hostname"] == "train-0":
            for name, mib in memory.items():
                yield labels | {"__name__": f"DCGM_FI_DEV_FB_{name}"}, values * 0 + mib
