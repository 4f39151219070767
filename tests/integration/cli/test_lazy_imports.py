"""Commands do not import the heavy modules that they have no use for."""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import msgspec
import pytest

from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.replica_manifests import configuration
from tests.support.fakes.list_server import api_server, kubeconfig

ROOT = Path(__file__).resolve().parents[3]
SCRIPT = """
import sys
from springtide.cli.main import run
run(sys.argv[1:])
print(*sys.modules, file=sys.stderr)
"""
IMPORTS_BY_THREAD = """
import sys, threading
from springtide.cli.main import run

def record(event, arguments):
    if event == "import":
        is_main = threading.current_thread() is threading.main_thread()
        print("main" if is_main else "worker", arguments[0], file=sys.stderr)

sys.addaudithook(record)
run(sys.argv[1:])
"""
ONLINE = {
    "asyncio",
    "httptools",
    "httpx2",
    "prometheus_client",
    "ssl",
    "uvicorn",
}
OPTIONAL = """
engine.headroom engine.placement.scorer engine.scaledown.planner engine.scheduler.dra.search
state.kueue state.gangs.topology state.queues.volcano
wire.catalog wire.config.profile_schema wire.k8s.kueue
"""
"""Features that are loaded only if the input or a flag calls for them."""


def loaded(*arguments: str) -> set[str]:
    """Return the modules that a process has loaded after this command line."""
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT, *arguments], capture_output=True, check=True, text=True
    )
    return set(done.stderr.split())


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "arguments", [["--help"], ["plan", "--help"], ["replay", "--help"], ["bench", "openb", "-h"]]
)
def test_help_loads_no_heavy_or_network_modules(arguments: list[str]) -> None:
    packages = loaded(*arguments)

    assert "click" in packages
    assert packages.isdisjoint({*ONLINE, "numpy", "yaml"})


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "arguments",
    [
        ["plan", "examples/warm-group"],
        ["plan", "examples/warm-group", "-n", "team-a", "-o", "json"],
    ],
)
def test_offline_plan_loads_no_network_modules(arguments: list[str]) -> None:
    arguments[1] = str(ROOT / arguments[1])

    packages = loaded(*arguments)

    assert "numpy" in packages
    assert packages.isdisjoint(ONLINE - {"ssl", "asyncio"})


def own(names: str) -> set[str]:
    modules = {f"springtide.{name}" for name in names.split()}
    assert all(map(find_spec, modules)), "a module has moved"
    return modules


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("arguments", "used", "unused"),
    [
        (["plan"], "engine.scaleup.planner", "engine.explain engine.scaledown.consolidation"),
        (["why", "team-b/big-0", "-f"], "engine.explain.moves", "engine.scaleup.planner"),
    ],
)
def test_a_simple_report_loads_no_unused_features(
    arguments: list[str], used: str, unused: str
) -> None:
    modules = loaded(*arguments, str(ROOT / "examples" / "warm-group"))

    assert own(used) <= modules
    assert not modules & {"yaml", "cel_expr_python", "highspy", *own(unused), *own(OPTIONAL)}


@pytest.mark.exhaustive
def test_plan_loads_no_scale_down_rules_if_no_move_can_make_room(tmp_path: Path) -> None:
    pods = [stored("web", {GPU: 1}, nodeName="a-0"), stored("llm", {GPU: 4})]
    path = tmp_path / "cluster.json"
    path.write_bytes(msgspec.json.encode([node_groups(a={}), plain_node("a-0", {GPU: 4}), *pods]))

    modules = loaded("plan", str(path))

    assert own("engine.scaleup.planner") <= modules
    assert not modules & own("engine.scaledown")


@pytest.mark.exhaustive
def test_live_why_imports_the_engine_in_a_thread_while_nothing_else_imports(tmp_path: Path) -> None:
    objects = [{"kind": kind, "metadata": {"name": "a"}} for kind in ("Node", "Pod")]
    with api_server(objects) as server:
        arguments = ["why", "a", "--kubeconfig", kubeconfig(tmp_path / "config", server.url)]
        done = subprocess.run(
            [sys.executable, "-c", IMPORTS_BY_THREAD, *arguments],
            capture_output=True,
            check=True,
            text=True,
        )

    imports = done.stderr
    assert "default/a" in done.stdout
    assert "worker numpy\n" in imports
    assert "main " not in imports[imports.index("worker ") : imports.rindex("worker ")]


@pytest.mark.exhaustive
def test_the_extender_loads_no_code_of_its_subprocesses() -> None:
    program = "import springtide.cli.extender.run, sys; print(*sys.modules)"

    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, check=True, text=True
    )

    assert not set(done.stdout.split()) & own(
        "apps.simulation.server apps.why.run engine.explain.explanation engine.gang_planning "
        "engine.scaledown engine.scaleup state.cluster_state wire.documents"
    )


@pytest.mark.exhaustive
def test_bench_does_not_load_matplotlib_or_dask_by_default() -> None:
    example = ROOT / "examples" / "own-trace"
    lists = ["--nodes", str(example / "nodes.csv"), "--pods", str(example / "pods.csv")]

    packages = loaded("bench", "openb", *lists, "--policy", "fgd", "--seeds", "1")

    assert packages.isdisjoint({*ONLINE, "matplotlib", "distributed"} - {"ssl", "asyncio"})


def test_replicas_manifest_loads_no_network_modules(tmp_path: Path) -> None:
    config = tmp_path / "chat.yaml"
    config.write_bytes(msgspec.json.encode(configuration()))
    options = ["--config", str(config), "-n", "game", "-l", "app=chat"]

    assert loaded("replicas", "manifest", *options).isdisjoint(ONLINE)


@pytest.mark.exhaustive
def test_replica_sidecar_on_etcd_loads_no_kubernetes_client() -> None:
    program = "import springtide.cli.replicas.sidecar, sys; print(*sys.modules)"

    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, check=True, text=True
    )

    assert "springtide.edge.kube.connection" not in done.stdout.split()


@pytest.mark.exhaustive
def test_replica_sidecar_on_kubernetes_does_not_load_numpy() -> None:
    member = "springtide.cli.replicas.sidecar, springtide.replicas.store.kubernetes, springtide.edge.kube"
    program = f"import {member}, sys; print(*sys.modules)"

    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, check=True, text=True
    )

    assert "numpy" not in done.stdout.split()
