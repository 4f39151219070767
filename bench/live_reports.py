"""The reports on a real API server, over a line of 60 ms and 100 Mbit/s, beside kubectl.

The cluster is that of `lived_in`. On 1,000 nodes, it has about 17,000 pods and 13,000 ReplicaSets,
which the server sends as 145 MB of JSON. The server, the line and the command share the machine.

The commands run three times in turn, and the fastest run of each counts. `kubectl get` saves the
same kinds as JSON and as YAML, once. Each figure is the worse of two generated clusters.
"""

import json
import os
import sys
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

from bench.baseline import executables
from bench.figure import Figure
from bench.lived_in import lived_in_cluster
from bench.remote_line import remote_line
from bench.stored_cluster import install_crds, store
from bench.subprocesses import CommandCost, run_command
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.support.harness.polling import eventually
from tools.kubectl import find_kubectl

SEEDS = (841, 852)
ROUND_TRIP_S, BITS_PER_S = 0.06, 100e6
REPEAT = 3
_NOT_FOUND = 2
_KINDS = (
    "nodes,pods,namespaces,services,configmaps,daemonsets,replicasets,statefulsets,jobs,pdb,pvc,pv,"
    "storageclasses,csinodes,clusterqueues,localqueues,resourceflavors,workloads.kueue.x-k8s.io,"
    "podgroups.scheduling.x-k8s.io"
)


class _Jobs(NamedTuple):
    """The arguments that name a Job that runs, one that lacks GPUs, and one that does not exist."""

    running: list[str]
    waiting: list[str]
    misspelt: list[str]


def measure() -> Iterator[Figure]:
    programs, kubectl = assets(), find_kubectl()
    if programs is None or kubectl is None:
        sys.exit(
            f"live_reports: {MISSING if kubectl else 'There is no kubectl: run `make kubectl`'}."
        )
    by_seed = [list(_figures(programs, str(kubectl), seed)) for seed in SEEDS]
    for figures in zip(*by_seed, strict=True):
        yield max(figures, key=attrgetter("value"))


def _figures(programs: Path, kubectl: str, seed: int) -> Iterator[Figure]:
    with _cluster(programs, 20, seed) as (_, jobs):
        yield from _questions("20 nodes, ", kubectl, jobs)
    with _cluster(programs, 1000, seed) as (folder, jobs):
        yield from _questions("", kubectl, jobs)
        yield from _whole_cluster(kubectl, folder)


def _questions(prefix: str, kubectl: str, jobs: _Jobs) -> Iterator[Figure]:
    for label, name in jobs._asdict().items():
        commands = {"kubectl describe": [kubectl, "describe", *name]}
        commands |= {key: [program, "why", *name] for key, program in executables().items()}
        costs = _fastest(commands, status_max=_NOT_FOUND if label == "misspelt" else 1)
        own = costs.pop("current")
        for peer, other in costs.items():
            yield _ratio(f"{prefix}{label} job vs {peer}", own.wall_s, other.wall_s, "s")


def _whole_cluster(kubectl: str, folder: Path) -> Iterator[Figure]:
    program, saved = executables()["current"], str(folder / "snapshot.json")
    dumps = {form: _dump(kubectl, folder / f"dump.{form}") for form in ("json", "yaml")}
    arguments = {
        "why": ["why"],
        "usage": ["usage"],
        "snapshot": ["snapshot", "-A", "--output-file", saved],
        "snapshot --anonymise": ["snapshot", "-A", "--anonymise", "--output-file", saved],
        **{form: ["why", "-f", str(folder / f"dump.{form}")] for form in dumps},
    }
    costs = _fastest({name: [program, *words] for name, words in arguments.items()})
    for name in ("why", "usage"):
        yield _ratio(f"{name} vs its CPU time", costs[name].wall_s, costs[name].cpu_s, "s")
    for name in ("usage", "snapshot", "snapshot --anonymise"):
        yield _ratio(f"{name} vs kubectl get", costs[name].wall_s, dumps["json"].wall_s, "s")
    for name in ("snapshot", "snapshot --anonymise"):
        yield _ratio(f"{name} vs why, memory", costs[name].peak_mib, costs["why"].peak_mib, "MiB")
    yield _ratio("why on YAML vs JSON, CPU", costs["yaml"].cpu_s, costs["json"].cpu_s, "s")


def _dump(kubectl: str, path: Path) -> CommandCost:
    with path.open("wb") as output:
        return run_command([kubectl, "get", _KINDS, "-A", "-o", path.suffix[1:]], output)


def _fastest(commands: Mapping[str, list[str]], status_max: int = 1) -> dict[str, CommandCost]:
    costs: dict[str, list[CommandCost]] = {label: [] for label in commands}
    for _ in range(REPEAT):
        for label, command in commands.items():
            costs[label].append(run_command(command, status_max=status_max))
    return {label: min(runs, key=attrgetter("wall_s")) for label, runs in costs.items()}


def _ratio(name: str, own: float, other: float, unit: str) -> Figure:
    digits = 2 if unit == "s" else 0
    return Figure(name, own / other, "times", f"{own:.{digits}f} against {other:.{digits}f} {unit}")


@contextmanager
def _cluster(programs: Path, nodes: int, seed: int) -> Iterator[tuple[Path, _Jobs]]:
    """Yield a folder and the jobs of a cluster, to which `KUBECONFIG` leads over the line."""
    # After a compaction, the cache serves further pages only once an object has changed, as one does
    # every second in a real cluster.
    options = PlaneOptions(api_flags=["--etcd-compaction-interval=0"])
    with (
        tempfile.TemporaryDirectory() as name,
        control_plane(programs, Path(name), options) as plane,
    ):
        jobs, folder = _populate(plane, nodes, seed), Path(name)
        line = remote_line(plane.layout.ports.api, round_trip_s=ROUND_TRIP_S, bits_per_s=BITS_PER_S)
        with line as port:
            config = json.loads(Path(plane.kubeconfig("admin")).read_bytes())
            config["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{port}"
            (folder / "remote").write_text(json.dumps(config))
            os.environ["KUBECONFIG"] = str(folder / "remote")
            os.environ["KUBECACHEDIR"] = str(folder / "cache")
            yield folder, jobs


def _populate(plane: ControlPlane, nodes: int, seed: int) -> _Jobs:
    install_crds(plane)
    # A command's peak memory is at least that of the process that starts it.
    with ProcessPoolExecutor(1) as pool:
        jobs, pods = pool.submit(_store, plane.layout.etcd_url, nodes, seed).result()
    eventually(
        lambda: plane.request("GET", "/api/v1/pods?limit=1")["metadata"],
        lambda listed: listed.get("remainingItemCount") == pods - 1,
    )
    return jobs


def _store(etcd_url: str, nodes: int, seed: int) -> tuple[_Jobs, int]:
    """Return the jobs to ask about, and the number of pods."""
    objects = lived_in_cluster(nodes, seed)
    store(etcd_url, objects)
    jobs = [item for item in objects if item["kind"] == "Job"]
    running = next(job["metadata"] for job in jobs if job["status"].get("ready"))
    # One that has its quota comes first, since its answer includes the search for a remedy.
    unready = (job for job in jobs if not job["status"].get("ready"))
    waiting = min(unready, key=lambda job: job["spec"]["suspend"])["metadata"]
    names = _Jobs(
        running=["-n", running["namespace"], f"job/{running['name']}"],
        waiting=["-n", waiting["namespace"], f"job/{waiting['name']}"],
        misspelt=["-n", running["namespace"], f"job/{running['name']}x"],
    )
    return names, sum(item["kind"] == "Pod" for item in objects)
