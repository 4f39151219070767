"""The latency and memory of the simulation service, and its effect on the extender's live calls.

The server and its clients are separate processes on one machine, and use mutual TLS. Times are wall
times. The scenarios are:

- One client places 20,000 pods in a session of 1,000 nodes, in one batch after another.
- One client, and then 16 at once, send `/filter-simulation` calls with 5,000 nodes. A node has only
  its name and its cards, or is a *full* Node object of 15 kB. HAMi took 324 ms for 5,000 nodes in a
  separate run, without HTTP.
- An extender with 1,000 nodes answers 2,000 live `/filter` calls: first alone, and then while a
  client simulates 5,000 nodes without a pause. The simulations run at a lower priority, as in an
  extender's subprocess. About 1% of the live calls share their core with a simulation.
"""

import asyncio
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec

from bench import calls
from bench.clusters import node
from bench.figure import Figure, process_peak_mib
from bench.size import sized
from springtide.client import Client, Server
from springtide.client.calls import ApiCall
from springtide.wire.simulation.responses import PlaceAnswer
from tests.support.harness.simulation_server import CLIENT, SimulationPki

GROUPS: Final = 4
IMAGES: Final = 62
"""Images per node; makes 5,000 nodes 75 MB."""
CALLERS: Final = 16
CALLS_PER_CALLER: Final = sized(4, tiny=1)
BATCH: Final = sized(500, tiny=20)
BATCHES: Final = sized(40, tiny=2)
NODES: Final = sized(1_000, tiny=50)
SIMULATED_NODES: Final = sized(5_000, tiny=50)
LIVE_CALLS: Final = sized(2_000, tiny=20)
TIMEOUT_S: Final = 120.0
NICENESS: Final = 15

Json = dict[str, Any]


class IgnoredResponse(msgspec.Struct):
    """A response whose content is not needed."""


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        pki = SimulationPki(Path(folder))
        with serving(pki) as (server, _):
            yield _measure_place(server)
        nodes = [bare_node(index) for index in range(SIMULATED_NODES)]
        with serving(pki) as (server, process):
            yield from _concurrent("5,000 nodes", nodes, server, process)
        full = [node(index, GROUPS, images=IMAGES) for index in range(SIMULATED_NODES)]
        with serving(pki) as (server, process):
            yield from _concurrent("5,000 full nodes", full, server, process)
        yield from _interference(pki, nodes)


@contextmanager
def serving(pki: SimulationPki, *, is_subprocess: bool = False) -> Iterator[tuple[Server, int]]:
    """Run a server and yield its address and process ID.

    With `is_subprocess`, it runs at lower priority, as the subprocess of an extender does.
    """
    files = pki.files
    command = [
        sys.executable, "-m", "springtide", "extender", "--simulation-only", "--config=-",
        "--simulation-address=127.0.0.1:0", f"--simulation-cert-file={files.certificate}",
        f"--simulation-key-file={files.key}",
        f"--simulation-client-ca-file={files.client_authorities}", f"--simulation-identity={CLIENT}",
    ]  # fmt: skip
    command += [f"--simulation-parent={os.getpid()}"] if is_subprocess else []
    section = {"watchProfiles": False, "requestTimeout": "60s"}
    document = {
        "apiVersion": "springtide.io/v1alpha1", "kind": "ExtenderConfiguration",
        "shutdownDelay": "0s", "simulation": section,
    }  # fmt: skip
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdin is not None
        assert process.stderr is not None
        process.stdin.write(json.dumps(document).encode())
        process.stdin.close()
        entry: dict[str, Any] = {}
        while entry.get("event") != "simulating":
            entry = json.loads(process.stderr.readline())
        draining = ThreadPoolExecutor(1)
        draining.submit(process.stderr.read)
        certificate, key, authority = pki.write_client_cert(CLIENT)
        try:
            yield (
                Server(
                    url=f"https://localhost:{entry['port']}",
                    ca_file=authority,
                    cert_file=certificate,
                    key_file=key,
                    timeout_s=TIMEOUT_S,
                    tries_max=100,
                ),
                process.pid,
            )
        finally:
            process.terminate()
            draining.shutdown()


def _measure_place(server: Server) -> Figure:
    nodes = [bare_node(index) for index in range(NODES)]
    bodies = [
        encoded(
            {
                "operationId": f"batch-{batch}",
                "pods": [
                    {
                        "pod": pod(batch * BATCH + index, gpumem=1000),
                        "node": nodes[(batch * BATCH + index) % NODES]["metadata"]["name"],
                    }
                    for index in range(BATCH)
                ],
            }
        )
        for batch in range(BATCHES)
    ]
    with Client(server) as client, client.session(nodes) as session:
        path = f"/v1/sessions/{session.id}:place"
        started_s = time.perf_counter()
        for body in bodies:
            response = client.call(
                ApiCall(method="POST", path=path, body=body, response_type=PlaceAnswer)
            )
            assert all(result.placed for result in response.results)
        took_s = time.perf_counter() - started_s
    note = f"on {NODES:,} nodes, in batches of {BATCH}"
    return Figure("pods placed over HTTP", BATCH * BATCHES / took_s, "pods/s", note)


def _concurrent(name: str, nodes: list[Json], server: Server, process: int) -> Iterator[Figure]:
    body = encoded({"Pod": pod(0, gpumem=8192, gpucores=10), "Nodes": {"items": nodes}})
    call = ApiCall(
        method="POST", path="/filter-simulation", body=body, response_type=IgnoredResponse
    )

    def run_client(_: int) -> list[float]:
        with Client(server) as client:
            return [_timed(client, call) for _ in range(CALLS_PER_CALLER)]

    alone = run_client(0)
    with ThreadPoolExecutor(CALLERS) as callers:
        started_s = time.perf_counter()
        latencies = sorted(
            latency for batch in callers.map(run_client, range(CALLERS)) for latency in batch
        )
        took_s = time.perf_counter() - started_s
    size = f"{len(body) / 1e6:.0f} MB"
    yield Figure(
        f"{name}, 1 client", min(alone) * 1e3, "ms", f"the best of {len(alone)} calls of {size}"
    )
    note = f"{len(latencies)} calls, at {len(latencies) / took_s:.1f} a second"
    yield Figure(
        f"{name}, {CALLERS} clients, p50", latencies[len(latencies) // 2] * 1e3, "ms", note
    )
    yield Figure(
        f"{name}, {CALLERS} clients, memory", process_peak_mib(process), "MiB", "the server's peak"
    )


def _timed(client: Client, call: ApiCall[IgnoredResponse]) -> float:
    started_s = time.perf_counter()
    client.call(call)
    return time.perf_counter() - started_s


def _interference(pki: SimulationPki, nodes: list[Json]) -> Iterator[Figure]:
    """Measure live filter calls with and without simulation load."""
    fixture = calls.SchedulerFixture(NODES)
    names = fixture.candidate_names(100)
    count = LIVE_CALLS + calls.WARM_CALLS
    bodies = [calls.body(index, NodeNames=names) for index in range(count)]
    alone = asyncio.run(calls.time_filter_calls(fixture, bodies))[calls.WARM_CALLS :]
    fixture = calls.SchedulerFixture(NODES)
    with serving(pki, is_subprocess=True) as (server, _), background_load(server, pki, nodes):
        loaded = asyncio.run(calls.time_filter_calls(fixture, bodies))[calls.WARM_CALLS :]
    for name, latencies in (("without simulations", alone), ("with simulations", loaded)):
        latencies.sort()
        note = f"of {LIVE_CALLS:,} calls; p50 is {latencies[len(latencies) // 2] * 1e3:.2f} ms"
        yield Figure(
            f"live filter {name}, p99", latencies[len(latencies) * 99 // 100] * 1e3, "ms", note
        )


@contextmanager
def background_load(server: Server, pki: SimulationPki, nodes: list[Json]) -> Iterator[None]:
    """Send simulation requests continuously from a subprocess."""
    file = pki.folder / "call.json"
    file.write_bytes(encoded({"Pod": pod(0, gpumem=8192), "Nodes": {"items": nodes}}))
    settings = msgspec.json.encode(server).decode()
    command = [sys.executable, "-m", __name__, settings, str(file)]
    root = Path(__file__).resolve().parent.parent
    with subprocess.Popen(command, cwd=root, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline(), "the load did not start"
            yield
            assert process.poll() is None, "the load ended early"
        finally:
            process.terminate()


def bare_node(index: int) -> Json:
    """Return a node with its name and registration alone."""
    metadata = node(index, GROUPS, images=0)["metadata"]
    key = "hami.io/node-nvidia-register"
    return {
        "metadata": {"name": metadata["name"], "annotations": {key: metadata["annotations"][key]}}
    }


def pod(index: int, **limits: int) -> Json:
    """Return a pod that requests one device."""
    amounts = {f"nvidia.com/{name}": str(value) for name, value in {"gpu": 1, **limits}.items()}
    return {
        "metadata": {"name": f"pod-{index}", "namespace": "default", "uid": f"uid-{index}"},
        "spec": {"containers": [{"name": "main", "resources": {"limits": amounts}}]},
    }


def encoded(value: Json) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def request_forever(settings: str, file: str) -> None:
    """Repeat one request at low priority, so that the client does not compete for CPU."""
    os.nice(NICENESS)
    call = ApiCall(
        method="POST",
        path="/filter-simulation",
        body=Path(file).read_bytes(),
        response_type=IgnoredResponse,
    )
    with Client(msgspec.json.decode(settings, type=Server)) as client:
        client.call(call)
        print("started", flush=True)
        while True:
            client.call(call)


if __name__ == "__main__":
    request_forever(sys.argv[1], sys.argv[2])
