"""Bind throughput on a real control plane, and the extender's share of the cost.

Unmodified Kubernetes components, with raised client rate limits, call the extender in a separate
process. Device plugins respond immediately. Because all share this machine's cores, the benchmark
also reports CPU per pod for each process, and a baseline without devices that bypasses the
extender. Time runs from the first create request to the last bind; CPU time and requests are counted
until deferred events are written too.

If `HAMI_SCHEDULER` names HAMi's scheduler binary, it runs each scenario on a control plane of its own.
"""

import os
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from bench.baseline import CURRENT, executables
from bench.figure import Figure, process_cpu_s
from tests.e2e.support import extender_process
from tests.e2e.support.bulk import (
    NODE_GRACE_S,
    admin_cluster,
    create_all,
    create_nodes,
    metrics,
    samples,
)
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, all_programs, control_plane
from tests.e2e.support.objects import PODS, a_pod
from tests.support.fakes.kubernetes.instant_plugins import InstantPlugins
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
LIMIT_S: Final = 300.0
WARM_PODS: Final = 50
"""Warm-up pods, excluded from the measurement."""
PROGRAMS: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
EXTENDER: Final = "extender"
BENCH: Final = "pods and plugins"
VERBS: Final = ("GET", "POST", "PATCH", "PUT", "DELETE")
RESOURCES: Final = ("pods", "nodes", "events")
PREFIX: Final = "springtide_extender"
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
    """Measurements of one run. `told` holds the increase of the extender's metrics."""

    took_s: float
    created_s: float
    told: Mapping[str, float]
    requests: Mapping[str, float]
    cpu_s: Mapping[str, float]
    memory_mib: float


class RunningCluster(msgspec.Struct, frozen=True, kw_only=True):
    """The processes under measurement."""

    plane: ControlPlane
    plugins: InstantPlugins
    port: int
    pids: Mapping[str, int]


def measure() -> Iterator[Figure]:
    programs = all_programs()
    if programs is None:
        print(f"end_to_end: skipped. {MISSING}.")
        return
    for nodes, pods, policy in SCENARIOS:
        yield from compare(Scenario(programs=programs, nodes=nodes, pods=pods, policy=policy))
    plain = Scenario(programs=programs, nodes=50, pods=500, policy=PLAIN)
    yield _rate(plain, run(plain))


def compare(situation: Scenario) -> Iterator[Figure]:
    """Measure one scenario, then repeat it with the baseline and HAMi, if they are given."""
    ours = run(situation)
    yield from figures(situation, ours)
    others = {"baseline": executables().get("baseline"), "HAMi": os.environ.get("HAMI_SCHEDULER")}
    for label, executable in others.items():
        if not executable:
            continue
        theirs = run(replace(situation, executable=executable, is_hami=label == "HAMi"))
        for what, unit, value in (
            ("rate", "pods/s", lambda seen: situation.pods / seen.took_s),
            ("CPU", "ms/pod", lambda seen: seen.cpu_s[EXTENDER] / situation.pods * 1e3),
            ("memory", "MiB", lambda seen: seen.memory_mib),
            ("requests", "per pod", lambda seen: sum(seen.requests.values()) / situation.pods),
        ):
            name = f"{situation.name}, {what} vs {label}"
            how = f"{value(ours):.1f} / {value(theirs):.1f} {unit} in the same run"
            yield Figure(name, value(ours) / value(theirs), "times", how)
        if label == "baseline":
            quiet = run(replace(situation, records_success=False))
            ratio = quiet.cpu_s[EXTENDER] / theirs.cpu_s[EXTENDER]
            how = "with successEvents: false"
            yield Figure(f"{situation.name}, CPU without events vs baseline", ratio, "times", how)


def figures(situation: Scenario, seen: ScenarioResult) -> Iterator[Figure]:
    name, pods = situation.name, situation.pods
    yield _rate(situation, seen)
    for call in ("filter", "bind"):
        how = "histogram bucket upper bound"
        yield Figure(f"{name}, {call}, p50", _quantile(seen.told, call, 0.5) * 1e3, "ms", how)
        yield Figure(f"{name}, {call}, p99", _quantile(seen.told, call, 0.99) * 1e3, "ms", how)
    failed = seen.told.get(f'{PREFIX}_binds_total{{outcome="failed"}}', 0.0)
    yield Figure(f"{name}, failed binds", failed, "binds", "retried after scheduler backoff")
    asked = ", ".join(f"{count / pods:.2f} {what}" for what, count in seen.requests.items())
    yield Figure(f"{name}, requests", sum(seen.requests.values()) / pods, "per pod", asked)
    spent = ", ".join(f"{whose} {used / pods * 1e3:.1f}" for whose, used in seen.cpu_s.items())
    yield Figure(
        f"{name}, extender CPU", seen.cpu_s[EXTENDER] / pods * 1e3, "ms/pod", f"of {spent}"
    )
    yield Figure(f"{name}, extender memory", seen.memory_mib, "MiB", "process RSS")


def run(situation: Scenario) -> ScenarioResult:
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
            control_plane(situation.programs, path, setup) as plane,
            _extender(situation, plane, port, path) as (process, metrics_port),
            admin_cluster(plane) as (cluster, aside),
        ):
            create_nodes(plane, situation.nodes)
            extender_process.wait_for_devices(metrics_port, situation.nodes * CARDS)
            plugins = InstantPlugins(cluster)
            aside.start(plugins.run())
            pids = {name: plane.processes.process_id(name) for name in PROGRAMS}
            pids |= {EXTENDER: process.pid, BENCH: os.getpid()}
            watched = RunningCluster(plane=plane, plugins=plugins, port=metrics_port, pids=pids)
            _create_and_wait(
                watched, [_pod(f"warm-{n}", situation.policy) for n in range(WARM_PODS)]
            )
            return _measure_scenario(situation, watched)


@contextmanager
def _extender(
    situation: Scenario, plane: ControlPlane, port: int, folder: Path
) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Run the scenario's extender; yield its process and metrics port."""
    policy = "spread" if situation.policy == PLAIN else situation.policy
    options, log = [f"--node-scheduler-policy={policy}"], folder / "extender.log"
    if not situation.records_success:
        (folder / "extender.yaml").write_text(NO_SUCCESS_EVENTS)
        options.append(f"--config={folder / 'extender.yaml'}")
    if not situation.is_hami:
        with extender_process.extender(
            plane, port, log, options=options, executable=situation.executable
        ) as process:
            yield process, port
        return
    config, metrics_port = folder / "devices.yaml", free_port()
    config.write_text(HAMI_DEVICES)
    command = [
        situation.executable,
        f"--http_bind=127.0.0.1:{port}",
        f"--metrics-bind-address=127.0.0.1:{metrics_port}",
        f"--device-config-file={config}",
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


def _measure_scenario(situation: Scenario, watched: RunningCluster) -> ScenarioResult:
    bodies = [_pod(f"pod-{number}", situation.policy) for number in range(situation.pods)]
    told, requests = metrics(watched.port), _requests(watched.plane)
    cpu_s = {whose: process_cpu_s(pid) for whose, pid in watched.pids.items()}
    begun_s = time.perf_counter()
    created_s = _create_and_wait(watched, bodies)
    memory_mib = _memory_mib(watched.pids[EXTENDER])
    spent_s = {whose: process_cpu_s(pid) - cpu_s[whose] for whose, pid in watched.pids.items()}
    return ScenarioResult(
        took_s=max(watched.plugins.bound_s.values()) - begun_s,
        created_s=created_s,
        told=_deltas(told, metrics(watched.port)),
        requests=_deltas(requests, _requests(watched.plane)),
        cpu_s=spent_s,
        memory_mib=memory_mib,
    )


def _create_and_wait(watched: RunningCluster, bodies: list[Object]) -> float:
    """Create pods, wait until all are bound and allocated, and return the creation time."""
    plugins = watched.plugins
    count = len(plugins.bound_s) + len(bodies)
    begun_s = time.perf_counter()
    create_all(watched.plane, PODS, bodies)
    created_s = time.perf_counter() - begun_s
    eventually(lambda: len(plugins.bound_s), lambda found: found == count, limit_s=LIMIT_S)
    eventually(lambda: plugins.waiting, lambda found: found == 0, limit_s=LIMIT_S)
    _wait_until_idle(watched.pids[EXTENDER])
    return created_s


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


def _rate(situation: Scenario, seen: ScenarioResult) -> Figure:
    how = f"{situation.pods:,} pods, created within {seen.created_s:.1f} s"
    return Figure(situation.name, situation.pods / seen.took_s, "pods/s", how)


def _deltas(before: Mapping[str, float], after: Mapping[str, float]) -> dict[str, float]:
    counts = {key: count - before.get(key, 0.0) for key, count in after.items()}
    return {key: count for key, count in counts.items() if count}


def _requests(plane: ControlPlane) -> dict[str, float]:
    """Return the API server's request counts by verb and resource."""
    counts: dict[str, float] = {}
    for key, count in samples(plane.ask("GET", "/metrics")).items():
        name, _, labels = key.partition("{")
        if name != "apiserver_request_total":
            continue
        said = dict(re.findall(r'(\w+)="([^"]*)"', labels))
        if said["verb"] in VERBS and said["resource"] in RESOURCES:
            about = "/".join(filter(None, (said["resource"], said["subresource"])))
            what = f"{said['verb']} {about}"
            counts[what] = counts.get(what, 0.0) + count
    return counts


def _quantile(told: Mapping[str, float], call: str, part: float) -> float:
    """Return the upper bound of the histogram bucket that contains the quantile."""
    buckets = sorted(
        (float(found.group(1)), count)
        for key, count in told.items()
        if key.startswith(f"{PREFIX}_{call}_seconds_bucket") and (found := _BUCKET.search(key))
    )
    wanted = max(count for _, count in buckets) * part
    return next(bound for bound, count in buckets if count >= wanted)


def _memory_mib(pid: int) -> float:
    return (
        int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") / 2**20
    )
