"""What five minutes of `springtide why --wait` cost on a real API server with 1,000 nodes.

The cluster has 10,000 pods, of which 445 are pending. No scheduler runs, so the job stays pending
and the command evaluates the cluster throughout. Five pods come and go each second, one of them in
the job's namespace, and the nodes report their status. The job asks for HAMi's cards, so the pods
that wait for CPU nodes are not planned with it.

After the five minutes, the only node with room for the job is cordoned and released in turn. Each
of these six changes gives the job a new cause, for which the command prints a line. At last, the
job's pod is bound and becomes ready, and the command exits.
"""

import mmap
import re
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from statistics import median

from bench.figure import Figure, process_cpu_s, process_peak_mib
from bench.wait_cluster import NAMESPACE, populate
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.support.harness.polling import eventually

NODES, WAIT_S = 1000, 300
PODS_PER_S, POD_LIFE_S = 5, 20
HEARTBEAT_S = 300
CHANGE_AFTER_S = (0, 0, 0, 5, 15, 0)
"""From a line to the next change. A line follows an evaluation, so 0 has the whole pause ahead."""
DELAY_S_MAX = 600
POD = "waiting"
_PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
_RUNNING = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


def measure() -> Iterator[Figure]:
    if (programs := assets()) is None:
        sys.exit(f"wait: {MISSING}.")
    with tempfile.TemporaryDirectory() as name, control_plane(programs, Path(name)) as plane:
        populate(plane, NODES)
        plane.create(_PODS, _pod(POD, {"nvidia.com/gpu": "8", "nvidia.com/gpucores": "100"}))
        lines, requests = Path(name, "lines"), Path(name, "requests")
        command = [sys.executable, "-m", "springtide", "why", "-n", NAMESPACE, POD]
        command += ["--kubeconfig", plane.kubeconfig("admin")]
        free_node = _free_node(command)
        command += ["--wait", "-v", "6"]
        with (
            lines.open("w") as out,
            requests.open("w") as err,
            subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=err) as process,
        ):
            try:
                eventually(lines.read_text, bool)
                yield from _follow(plane, process, lines, requests, free_node)
            finally:
                process.kill()
        print(lines.read_text(), end="", file=sys.stderr)


def _free_node(why: list[str]) -> str:
    result = subprocess.run(
        why, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    found = re.search(r"fits on 1 of \d+ nodes: ([\w-]+)", result.stdout)
    assert found, result
    return found[1]


def _follow(
    plane: ControlPlane, process: subprocess.Popen, lines: Path, requests: Path, free_node: str
) -> Iterator[Figure]:
    nodes = [item["metadata"]["name"] for item in plane.request("GET", "/api/v1/nodes")["items"]]
    first_lists, first_s = _lists(requests), process_cpu_s(process.pid)
    started_s, sizes, churn = time.monotonic(), [], _churn(plane, nodes)
    for second in range(1, WAIT_S + 1):
        next(churn)
        time.sleep(max(0, started_s + second - time.monotonic()))
        assert process.poll() is None, requests.read_text()[-2000:]
        sizes.append(_resident_mib(process.pid))
    load = 100 * (process_cpu_s(process.pid) - first_s) / (time.monotonic() - started_s)
    yield Figure("CPU", load, "%", f"of a core, after {first_s:.1f} s of CPU for the first answer")
    yield Figure(
        "later lists", _lists(requests) - first_lists, "", f"after the first {first_lists} requests"
    )
    # The first evaluation has left memory to the allocator, which later ones reuse.
    early, late = median(sizes[60:120]), median(sizes[-60:])
    note = f"{late:.0f} against {early:.0f} MiB; the peak is {process_peak_mib(process.pid):.0f}"
    yield Figure("memory, last vs second minute", late / early, "times", note)

    delays_s = list(_delays_s(plane, free_node, lines, churn))
    note = (
        f"the longest of {len(delays_s)} changes to a node; the shortest is {min(delays_s):.0f} s"
    )
    yield Figure("new cause to line", max(delays_s), "s", note)

    binding = {"metadata": {"name": POD}, "target": {"name": nodes[0]}}
    plane.create(f"{_PODS}/{POD}/binding", binding)
    for _ in range(3):
        next(churn)
        time.sleep(1)
    plane.patch(f"{_PODS}/{POD}/status", _RUNNING)
    started_s = time.monotonic()
    assert process.wait(60) == 0
    yield Figure("start to exit", time.monotonic() - started_s, "s", "from the pod's readiness")


def _delays_s(
    plane: ControlPlane, node: str, lines: Path, churn: Iterator[None]
) -> Iterator[float]:
    """Yield the time from each change of the job's cause to its line, rounded up to a second."""

    def pass_second() -> None:
        end_s = time.monotonic() + 1
        next(churn)
        time.sleep(max(0, end_s - time.monotonic()))

    for number, pause_s in enumerate(CHANGE_AFTER_S):
        for _ in range(pause_s):
            pass_second()
        before, changed_s = lines.read_text(), time.monotonic()
        plane.patch(f"/api/v1/nodes/{node}", {"spec": {"unschedulable": number % 2 == 0}})
        while lines.read_text() == before:
            assert time.monotonic() - changed_s < DELAY_S_MAX, before
            pass_second()
        yield time.monotonic() - changed_s


def _churn(plane: ControlPlane, nodes: list[str]) -> Iterator[None]:
    """Make the changes of one second at each step."""
    living: deque[str] = deque()
    for second in count():
        for index in range(PODS_PER_S):
            number = second * PODS_PER_S + index
            pods = f"/api/v1/namespaces/team-{index}/pods"
            pod = _pod(f"churn-{number}", {"cpu": "10m"})
            pod["spec"]["nodeName"] = nodes[number % len(nodes)]
            plane.create(pods, pod)
            living.append(f"{pods}/churn-{number}")
            plane.patch(f"{living[-1]}/status", _RUNNING)
            if len(living) > PODS_PER_S * POD_LIFE_S:
                plane.request("DELETE", f"{living.popleft()}?gracePeriodSeconds=0")
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": now}
        for node in nodes[second % HEARTBEAT_S :: HEARTBEAT_S]:
            plane.patch(f"/api/v1/nodes/{node}/status", {"status": {"conditions": [ready]}})
        yield


def _pod(name: str, limits: dict[str, str]) -> dict:
    container = {"name": "main", "image": "app", "resources": {"limits": limits}}
    return {"metadata": {"name": name}, "spec": {"containers": [container]}}


def _resident_mib(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * mmap.PAGESIZE / 2**20


def _lists(requests: Path) -> int:
    return requests.read_text().count("method=GET")
