"""The speed and memory of `springtide gang run` and `springtide gang volcano` on a real API server.

Both commands run as processes. The cluster's Ascend nodes are objects without kubelets.

- `gang run` binds a gang of 500 pods on 1,000 nodes. Its *binding rate* includes planning. It is a
  share of the rate of a plain loop, which only sends as many Bindings, with the same concurrency.
- `gang volcano` answers 40 `prioritize` calls. Each call holds 1,000 copies of a node that was
  recorded from the real Volcano.
- For the figure of memory, `gang run` binds a gang of 2,000 pods on 5,000 nodes.
"""

import asyncio
import gzip
import json
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

from bench.figure import Figure, process_cpu_s, process_peak_mib, wall_s
from springtide.apps.gang_scheduler.controller import PERIOD_S, REQUESTS_MAX
from springtide.edge import cluster as api
from tests.e2e.support.bulk import admin_cluster, create_all
from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.e2e.support.npu_cluster import GROUPS, PODS, POLICIES, NpuCluster
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually

RECORDING = Path(__file__).parents[1] / "tests/recorded/volcano/extender-decides-victims.jsonl.gz"
SIZE = 500
CALLS = 40


def measure() -> Iterator[Figure]:
    programs = assets()
    if programs is None:
        sys.exit(f"gang_live: {MISSING}.")
    with tempfile.TemporaryDirectory() as folder, control_plane(programs, Path(folder)) as plane:
        cluster = NpuCluster(plane, nodes=1000)
        yield from _binding(cluster)
        yield from _prioritize(cluster)
        yield _memory(cluster)


def _submit(cluster: NpuCluster, name: str, size: int, scheduler: str, **group: int) -> None:
    objects = GangCluster()
    spec = {"schedulerName": scheduler}
    objects.add_job(name, size, annotations=POLICIES["ordinary"], spec=spec, **group)
    del objects.groups[name]["metadata"]["ownerReferences"]
    cluster.plane.create(GROUPS, objects.groups[name])
    create_all(cluster.plane, PODS, list(objects.pods.values()))


def _binding(cluster: NpuCluster) -> Iterator[Figure]:
    bound, done = set(), threading.Semaphore(0)

    async def count(event: object) -> None:
        if isinstance(event, api.Added):
            bound.add(event.key)
            if not len(bound) % SIZE:
                done.release()

    def until_bound(begin: Callable[[], object]) -> None:
        begin()
        assert done.acquire(timeout=300)

    with admin_cluster(cluster.plane) as (admin, loop):
        ranks = iter(range(SIZE))

        async def bind() -> None:
            for rank in ranks:
                await admin.bind(api.pod_ref("default", f"plain-{rank}"), "elsewhere")

        async def bind_all() -> None:
            await asyncio.gather(*(bind() for _ in range(REQUESTS_MAX)))

        scope = api.WatchScope(fields="spec.nodeName!=")
        loop.start(admin.follow(api.TypedResource(api.PODS, len), count, scope=scope))
        _submit(cluster, "plain", SIZE, "nobody")
        plain_s = wall_s(lambda: until_bound(lambda: loop.start(bind_all())))
        cluster.start("run", "run")
        eventually(lambda: cluster.metric("run", "cycle_duration_seconds_count"), bool)
        pid = cluster.plane.processes.process_id("run")
        before_s = process_cpu_s(pid)
        # The gang is one pod short until the timing starts.
        _submit(cluster, "gang", SIZE, "springtide-gang", minMember=SIZE + 1)
        time.sleep(2 * PERIOD_S)  # Like the loop, the scheduler knows the pods beforehand.
        patch = f"{GROUPS}/gang", {"spec": {"minMember": SIZE}}
        gang_s = wall_s(lambda: until_bound(lambda: cluster.patch(*patch)))
    eventually(
        lambda: cluster.metric("run", "bound_pods_total"), lambda bound_pods: bound_pods == SIZE
    )
    spent_ms = 1000 * (process_cpu_s(pid) - before_s) / SIZE
    cluster.plane.stop("run")
    yield Figure("CPU per pod", spent_ms, "ms", "500 pods on 1,000 nodes, from creation to bound")
    note = f"{SIZE / gang_s:.0f} pods a second, against {SIZE / plain_s:.0f} for a plain loop"
    yield Figure("binding rate", 100 * plain_s / gang_s, "%", note)


def _prioritize(cluster: NpuCluster) -> Iterator[Figure]:
    calls = map(json.loads, gzip.decompress(RECORDING.read_bytes()).splitlines())
    requests = [entry["request"] for entry in calls if entry["verb"] == "prioritize"]
    node = next(node for entry in requests for node in entry["nodes"] or () if node["Tasks"])
    nodes = json.dumps([node | {"Name": name} for name in cluster.objects.nodes])
    _submit(cluster, "offered", CALLS, "volcano")
    cluster.start("sidecar", "volcano", "--namespace=default")

    def post(verb: str, body: bytes) -> dict[str, object]:
        url = f"http://127.0.0.1:{cluster.ports['sidecar']}/{verb}"
        with urllib.request.urlopen(url, body) as response:
            return json.load(response)

    def score(body: bytes) -> None:
        assert post("prioritize", body)["nodeScore"]

    post("onSessionClose", b"{}")
    eventually(lambda: cluster.metric("sidecar", "cycle_duration_seconds_count"), bool)
    pid, times = cluster.plane.processes.process_id("sidecar"), []
    before_s = process_cpu_s(pid)
    for rank in range(CALLS):
        uid = cluster.plane.request("GET", f"{PODS}/offered-{rank}")["metadata"]["uid"]
        task = json.dumps(requests[0]["task"] | {"UID": uid})
        body = f'{{"task":{task},"nodes":{nodes}}}'.encode()
        times.append(wall_s(lambda body=body: score(body)))
    spent_ms = 1000 * (process_cpu_s(pid) - before_s) / CALLS
    cluster.plane.stop("sidecar")
    note = f"calls of {len(nodes) / 1e6:.1f} MB; {spent_ms:.0f} ms of CPU for each"
    yield Figure("prioritize, p95", 1000 * sorted(times)[int(0.95 * CALLS) - 1], "ms", note)


def _memory(cluster: NpuCluster) -> Figure:
    cluster.scale_up_to(5000)
    _submit(cluster, "large", 2000, "springtide-gang")
    cluster.start("run", "run")
    eventually(
        lambda: cluster.metric("run", "bound_pods_total"), lambda n: n == 2000, timeout_s=600
    )
    peak = process_peak_mib(cluster.plane.processes.process_id("run"))
    return Figure("memory", peak, "MiB", "peak on 5,000 nodes, binding a gang of 2,000")
