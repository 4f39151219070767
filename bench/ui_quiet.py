"""What the open overview of `springtide ui` costs while nothing changes in the cluster.

The cluster is the production-like one of `realistic`, with 1,000 nodes at the daily peak, on a fake
API server. Chromium keeps the overview open for two minutes after its first simulations. The only
writes are the heartbeats of kubelets and of HAMi, the autoscaler's status, and events on running
pods. The server keeps each object's JSON, so larger objects take more memory.
"""

import json
import time
from collections.abc import Iterator
from unittest.mock import patch

from bench import realistic_cluster
from bench.figure import Figure, process_cpu_s, process_peak_mib
from bench.size import sized
from bench.ui import HANDSHAKE_S, live_page
from springtide.base.timestamps import format_timestamp
from springtide.edge.machine import MachineWallClock
from springtide.wire.k8s.api_resources import planning_resources
from tests.support.builders.statuses import warning
from tests.support.fakes.object_store import KINDS, ObjectStore

NODES, QUIET_S, STATUS_S = sized((1000, 120, 10), tiny=(20, 3, 1))
KUBELET_S = 300
STATUS = ("", "configmaps"), "kube-system", "cluster-autoscaler-status"


def measure() -> Iterator[Figure]:
    items = list(realistic_cluster.cluster(NODES, 1, is_night=False))
    nodes = [item for item in items if item["kind"] == "Node"]
    pods = [item for item in items if item["kind"] == "Pod" and item["spec"].get("nodeName")]
    kinds = {(api.group, api.plural): api.kind for api in planning_resources()}
    with patch.dict(KINDS, kinds), live_page(items) as (page, store, portal, pid):
        portal.call(write_routine, store, nodes, pods, 0)
        time.sleep(STATUS_S)
        page.wait_for_selector("main[aria-busy=false]")
        started_s, used_s = time.monotonic(), process_cpu_s(pid)
        for second in range(1, QUIET_S):
            portal.call(write_routine, store, nodes, pods, second)
            time.sleep(max(0, started_s + second - time.monotonic()))
        load = 100 * (process_cpu_s(pid) - used_s) / (time.monotonic() - started_s)
        assert not page.get_by_role("alert").inner_text()
        peak_mib = process_peak_mib(pid)
    yield Figure("CPU of the server", load, "%", f"of a core; {NODES:,} nodes, over {QUIET_S} s")
    yield Figure("memory of the server", peak_mib, "MiB", "peak")


def write_routine(store: ObjectStore, nodes: list[dict], pods: list[dict], second: int) -> None:
    now = format_timestamp(MachineWallClock().unix_s())
    for node in nodes[second % HANDSHAKE_S :: HANDSHAKE_S]:
        change = {"metadata": {"annotations": {"hami.io/node-handshake": f"Reported_{now}"}}}
        store.merge(("", "nodes"), "", node["metadata"]["name"], change)
    for node in nodes[second % KUBELET_S :: KUBELET_S]:
        conditions = [item | {"lastHeartbeatTime": now} for item in node["status"]["conditions"]]
        change = {"status": {"conditions": conditions}}
        store.merge(("", "nodes"), "", node["metadata"]["name"], change)
    if second % STATUS_S == 0:
        status = json.loads(store.read(*STATUS)["data"]["status"]) | {"time": now}
        store.merge(*STATUS, {"data": {"status": json.dumps(status)}})
    event = warning(pods[second], "DNSConfigForming", "Nameserver limits were exceeded")
    event["metadata"]["name"] = f"event-{second}"
    store.create(("", "events"), event["metadata"]["namespace"], event)
