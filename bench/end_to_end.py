"""The time until a burst of pods with shared GPUs is admitted, with our extender and with HAMi's.

Unmodified Kubernetes components, with raised client rate limits, call the extender in a separate
process. The bursts are 500 pods on 50 nodes and 1,000 pods on 500 nodes with the policy `spread`,
and 200 pods on 50 nodes with `binpack`. With `binpack`, Springtide avoids congested nodes, so it
may use more nodes than HAMi.

Kubelets and device plugins are fakes. A plugin waits for each API request that HAMi's plugin makes,
at HAMi's rate, so a node admits one pod every 1.6 s. The time runs from the first create request
until the last pod is admitted. A run that is not done after 120 s is stopped, and counts as if it
had finished then. With ten pods for each node, the plugins need about 15 s, which no scheduler beats.

All programs share the machine's cores. So the benchmark also reports each process's CPU time for a
pod, and a burst of 500 pods without devices, which bypass the extender.

HAMi 2.11's scheduler, whose program `HAMI_SCHEDULER` names, runs each burst on a control plane of
its own. Without that variable, there are no comparisons with HAMi.
"""

import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from bench.baseline import CURRENT, executables
from bench.figure import Figure, process_cpu_s
from springtide.base.annotations import NODE_POLICY
from tests.e2e.support import extender_process
from tests.e2e.support.bulk import (
    NODE_GRACE_S,
    create_all,
    metrics,
    node_names,
    running_nodes,
    samples,
)
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.node_fleet import RunningFleet
from tests.e2e.support.objects import PODS, a_pod
from tests.support.fakes.kubernetes.behavior import NodeBehavior
from tests.support.fakes.kubernetes.device_plugin import BURST, REAL_QPS
from tests.support.fakes.kubernetes.live_fleet import CARDS
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

SCENARIOS: Final = ((50, 500, "spread"), (500, 1_000, "spread"), (50, 200, "binpack"))
HAMI_DEVICES: Final = """
nvidia:
  resourceCountName: nvidia.com/gpu
  resourceMemoryName: nvidia.com/gpumem
  resourceCoreName: nvidia.com/gpucores
  defaultGPUNum: 1
"""
NO_SUCCESS_EVENTS: Final = """
apiVersion: springtide.io/v1alpha1
kind: ExtenderConfiguration
successEvents: false
"""
IDLE_CPU_S: Final = 0.015
PLAIN: Final = "no devices"
LIMIT_S: Final = float(os.environ.get("END_TO_END_LIMIT_S", "120"))
"""A run that is not done by then is stopped, and counts as if it had finished."""
WARM_PODS: Final = 50
"""Warm-up pods, spread over the nodes and excluded from the measurement."""
PROGRAMS: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
EXTENDER: Final = "extender"
BENCH: Final = "pods and nodes"
VERBS: Final = ("GET", "POST", "PATCH", "PUT", "DELETE")
RESOURCES: Final = ("pods", "nodes", "events")
PREFIX: Final = "springtide_extender"
FAILED_PODS: Final = f"{PODS}?fieldSelector=status.phase=Failed"
FAILED_ATTEMPT: Final = b"Error scheduling pod; retrying"
"""What kube-scheduler logs when a bind, or any other call to the extender, fails."""
_BUCKET: Final = re.compile(r'le="([^"]+)"')


class Scenario(msgspec.Struct, frozen=True, kw_only=True):
    """Parameters of one run. With the policy `PLAIN`, pods request no devices."""

    programs: Path
    nodes: int
    pods: int
    policy: str = "spread"
    executable: str = CURRENT
    is_hami: bool = False
    records_success: bool = True

    @property
    def name(self) -> str:
        return f"{self.nodes} nodes, {self.policy}"


class ScenarioResult(msgspec.Struct, frozen=True, kw_only=True):
    """Measurements of one run. `metrics` holds the increase of the extender's metrics."""

    took_s: float
    admitted: int
    rejected: int
    nodes_used: int
    failed_binds: int
    created_s: float
    metrics: Mapping[str, float]
    requests: Mapping[str, float]
    cpu_s: Mapping[str, float]
    memory_mib: float


class RunningCluster(msgspec.Struct, frozen=True, kw_only=True):
    """The processes under measurement."""

    plane: ControlPlane
    fleet: RunningFleet
    port: int
    pids: Mapping[str, int]


def measure() -> Iterator[Figure]:
    programs = all_programs()
    if programs is None:
        sys.exit(f"end_to_end: {MISSING}.")
    for nodes, pods, policy in SCENARIOS:
        yield from compare(Scenario(programs=programs, nodes=nodes, pods=pods, policy=policy))
    plain = Scenario(programs=programs, nodes=50, pods=500, policy=PLAIN)
    yield _duration(plain, run(plain))


def compare(scenario: Scenario) -> Iterator[Figure]:
    """Measure one scenario, then repeat it with the baseline and HAMi, if they are given."""
    current = run(scenario)
    yield from _measurements(scenario, current)
    others = {"baseline": executables().get("baseline"), "HAMi": os.environ.get("HAMI_SCHEDULER")}
    for label, executable in others.items():
        if not executable:
            continue
        other = run(replace(scenario, executable=executable, is_hami=label == "HAMi"))
        yield Figure(
            f"{scenario.name}, speed vs {label}",
            other.took_s / current.took_s,
            "times",
            f"{current.took_s:.1f} s against {other.took_s:.1f} s; "
            f"{label}: {_outcome(scenario, other)}",
        )
        for quantity, unit, value in (
            ("CPU", "ms/pod", lambda result: result.cpu_s[EXTENDER] / result.admitted * 1e3),
            ("memory", "MiB", lambda result: result.memory_mib),
            ("requests", "per pod", lambda result: sum(result.requests.values()) / result.admitted),
        ):
            name = f"{scenario.name}, {quantity} vs {label}"
            note = f"{value(current):.1f} against {value(other):.1f} {unit}"
            yield Figure(name, value(current) / value(other), "times", note)
        if label == "baseline":
            quiet = run(replace(scenario, records_success=False))
            ratio = quiet.cpu_s[EXTENDER] / other.cpu_s[EXTENDER]
            note = "with successEvents: false"
            yield Figure(f"{scenario.name}, CPU without events vs baseline", ratio, "times", note)


def _measurements(scenario: Scenario, result: ScenarioResult) -> Iterator[Figure]:
    name, pods = scenario.name, result.admitted
    yield _duration(scenario, result)
    for call in ("filter", "bind"):
        note = "interpolated in a histogram bucket"
        yield Figure(f"{name}, {call}, p50", _quantile(result.metrics, call, 0.5) * 1e3, "ms", note)
        yield Figure(
            f"{name}, {call}, p99", _quantile(result.metrics, call, 0.99) * 1e3, "ms", note
        )
    failed = result.failed_binds
    yield Figure(f"{name}, pods not admitted", scenario.pods - pods, "pods", f"after {LIMIT_S:g} s")
    yield Figure(f"{name}, failed binds", failed, "binds", "retried after scheduler backoff")
    breakdown = ", ".join(
        f"{count / pods:.2f} {kind}" for kind, count in result.requests.items() if count
    )
    yield Figure(f"{name}, requests", sum(result.requests.values()) / pods, "per pod", breakdown)
    spent = ", ".join(
        f"{process} {used / pods * 1e3:.1f}" for process, used in result.cpu_s.items()
    )
    yield Figure(
        f"{name}, extender CPU",
        result.cpu_s[EXTENDER] / pods * 1e3,
        "ms/pod",
        f"by process: {spent}",
    )
    yield Figure(f"{name}, extender memory", result.memory_mib, "MiB", "resident")


def run(scenario: Scenario) -> ScenarioResult:
    """Start the cluster and measure one scenario."""
    port = free_port()
    setup = PlaneOptions(
        has_controllers=True,
        extenders=(extender_process.extender_config(port),),
        grace_s=NODE_GRACE_S,
    )
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder)
        with (
            control_plane(scenario.programs, path, setup) as plane,
            _extender(scenario, plane, port, path) as (process, metrics_port),
            running_nodes(plane, scenario.nodes) as fleet,
        ):
            extender_process.wait_for_devices(metrics_port, scenario.nodes * CARDS)
            for name in node_names(scenario.nodes):
                fleet.set_behavior(name, NodeBehavior(plugin_qps=REAL_QPS))
            pids = {name: plane.processes.process_id(name) for name in PROGRAMS}
            pids |= {EXTENDER: process.pid, BENCH: os.getpid()}
            running = RunningCluster(plane=plane, fleet=fleet, port=metrics_port, pids=pids)
            _warm_up(scenario, running)
            return _measure_scenario(scenario, running)


@contextmanager
def _extender(
    scenario: Scenario, plane: ControlPlane, port: int, folder: Path
) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Run the scenario's extender; yield its process and metrics port."""
    policy = "spread" if scenario.policy == PLAIN else scenario.policy
    options, log = [f"--node-scheduler-policy={policy}"], folder / "extender.log"
    if not scenario.records_success:
        (folder / "extender.yaml").write_text(NO_SUCCESS_EVENTS)
        options.append(f"--config={folder / 'extender.yaml'}")
    if not scenario.is_hami:
        with extender_process.extender(
            plane, port, log, options=options, executable=scenario.executable
        ) as process:
            yield process, port
        return
    config, metrics_port = folder / "devices.yaml", free_port()
    config.write_text(HAMI_DEVICES)
    command = [
        scenario.executable,
        f"--extender-bind=127.0.0.1:{port}",
        f"--http_bind=127.0.0.1:{free_port()}",
        f"--metrics-bind-address=127.0.0.1:{metrics_port}",
        f"--device-config-file={config}",
        "--device-plugin-namespace=kube-system",
        "--device-plugin-service-account=hami-device-plugin",
        "--kube-qps=2000",
        "--kube-burst=4000",
        *options,
    ]
    environment = os.environ | {"KUBECONFIG": plane.kubeconfig("admin")}
    with log.open("ab") as out, subprocess.Popen(command, env=environment, stderr=out) as process:
        try:
            yield process, metrics_port
        finally:
            process.kill()


def _warm_up(scenario: Scenario, cluster: RunningCluster) -> None:
    bodies = [_pod(f"warm-{number}", scenario.policy) for number in range(WARM_PODS)]
    for body in bodies:
        body["metadata"]["annotations"][NODE_POLICY] = "spread"
    create_all(cluster.plane, PODS, bodies)
    eventually(lambda: len(cluster.fleet.admitted_s()), lambda count: count == WARM_PODS)
    time.sleep(BURST / REAL_QPS)  # The plugins regain their burst allowance.
    _wait_until_idle(cluster.pids[EXTENDER])


def _measure_scenario(scenario: Scenario, cluster: RunningCluster) -> ScenarioResult:
    bodies = [_pod(f"pod-{number}", scenario.policy) for number in range(scenario.pods)]
    samples_before, requests = metrics(cluster.port), _requests(cluster.plane)
    failed_before = _failed_binds(cluster.plane)
    cpu_s = {name: process_cpu_s(pid) for name, pid in cluster.pids.items()}
    started_s = time.monotonic()
    create_all(cluster.plane, PODS, bodies)
    created_s = time.monotonic() - started_s
    admitted_s = eventually(
        lambda: [at_s for at_s in cluster.fleet.admitted_s().values() if at_s > started_s],
        lambda times: len(times) == scenario.pods or time.monotonic() > started_s + LIMIT_S,
        timeout_s=2 * LIMIT_S,
    )
    is_done = len(admitted_s) == scenario.pods
    if is_done:
        # Count the cost of deferred events too.
        _wait_until_idle(cluster.pids[EXTENDER])
    memory_mib = _memory_mib(cluster.pids[EXTENDER])
    spent_s = {name: process_cpu_s(pid) - cpu_s[name] for name, pid in cluster.pids.items()}
    return ScenarioResult(
        took_s=max(admitted_s) - started_s if is_done else LIMIT_S,
        admitted=len(admitted_s),
        rejected=len(cluster.plane.request("GET", FAILED_PODS)["items"]),
        nodes_used=sum(
            any(key.startswith("default/pod-") for key in cluster.fleet.received(name))
            for name in node_names(scenario.nodes)
        ),
        failed_binds=_failed_binds(cluster.plane) - failed_before,
        created_s=created_s,
        metrics=_deltas(samples_before, metrics(cluster.port)),
        requests=_deltas(requests, _requests(cluster.plane)),
        cpu_s=spent_s,
        memory_mib=memory_mib,
    )


def _failed_binds(plane: ControlPlane) -> int:
    return plane.processes.log("kube-scheduler").read_bytes().count(FAILED_ATTEMPT)


def _wait_until_idle(pid: int) -> None:
    before_s = -1.0
    while (used_s := process_cpu_s(pid)) - before_s > IDLE_CPU_S:
        before_s = used_s
        time.sleep(0.5)


def _pod(name: str, policy: str) -> Object:
    return (
        a_pod(name)
        if policy == PLAIN
        else extender_process.shared_gpu_pod(name, memory_mib=2000, cores=5)
    )


def _duration(scenario: Scenario, result: ScenarioResult) -> Figure:
    note = f"{_outcome(scenario, result)}; created within {result.created_s:.1f} s"
    return Figure(scenario.name, result.took_s, "s", note)


def _outcome(scenario: Scenario, result: ScenarioResult) -> str:
    return (
        f"{result.admitted:,} of {scenario.pods:,} pods admitted, {result.rejected} rejected, "
        f"{result.nodes_used} nodes with device pods, {result.failed_binds:,} failed binds"
    )


def _deltas(before: Mapping[str, float], after: Mapping[str, float]) -> dict[str, float]:
    return {key: count - before.get(key, 0.0) for key, count in after.items()}


def _requests(plane: ControlPlane) -> dict[str, float]:
    """Return the API server's request counts by verb and resource."""
    counts: dict[str, float] = {}
    for key, count in samples(plane.request("GET", "/metrics")).items():
        name, _, labels = key.partition("{")
        if name != "apiserver_request_total":
            continue
        values = dict(re.findall(r'(\w+)="([^"]*)"', labels))
        if values["verb"] in VERBS and values["resource"] in RESOURCES:
            resource = "/".join(filter(None, (values["resource"], values["subresource"])))
            kind = f"{values['verb']} {resource}"
            counts[kind] = counts.get(kind, 0.0) + count
    return counts


def _quantile(values: Mapping[str, float], call: str, quantile: float) -> float:
    """Estimate a quantile as Prometheus does: a bucket's bound is too coarse to calibrate."""
    buckets = sorted(
        (float(match.group(1)), count)
        for key, count in values.items()
        if key.startswith(f"{PREFIX}_{call}_seconds_bucket") and (match := _BUCKET.search(key))
    )
    rank = max(count for _, count in buckets) * quantile
    (low, below), (high, within) = next(
        pair for pair in pairwise([(0.0, 0.0), *buckets]) if pair[1][1] >= rank
    )
    return low + (high - low) * (rank - below) / (within - below)


def _memory_mib(pid: int) -> float:
    return (
        int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") / 2**20
    )
