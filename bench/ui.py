"""The speed of `springtide ui` in Chromium, with 5,000 nodes and 40,000 devices.

The cluster is unevenly loaded, and has some unhealthy devices, cordoned nodes and pending pods.

First the overview is open on a fake API server. The server's CPU is measured with and without
HAMi's handshakes, which change each node every 30 s. Then a node fails. The page first updates its
counts, and later the results of its simulations. Five more nodes fail while simulations run.

Then `ui --export` writes the same cluster to a file, which Chromium opens. The time of each
interaction with that page is the median of five tries. Single runs of this benchmark differ by up
to a half.
"""

import json
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from anyio.from_thread import BlockingPortal, start_blocking_portal
from playwright.sync_api import Browser, Page, Playwright, sync_playwright

from bench import clusters
from bench.figure import Figure, cpu_s, process_cpu_s
from bench.size import sized
from springtide.cli.main import run
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.object_store import KINDS, ObjectStore

NODES, ROUNDS, IDLE_S = sized((5000, 5, 10), tiny=(40, 1, 1))
GROUPS, SHAPES = 4, 30
HANDSHAKE_S, TIMEOUT_MS = 30, 300_000
INTERACTIONS = {
    "select a device": "view=devices&node=gpu-l4-00002&device=3",
    "color by cores": "view=devices&color=cores",
    "arrange by zone": "view=devices&by=zone",
    "search": "view=devices&q=team-3",
    "filter": "view=devices&show=Idle",
    "filter the waste": "view=devices&show=Wasted",
    "open overview": "view=overview",
    "sort nodes": "view=usage&rows=nodes&sort=-Idle",
    "open waiting": "view=waiting",
    "open capacity": "view=capacity",
    "open gangs": "view=gangs",
}
# A task that is queued in an animation frame runs after that frame is painted.
PAINTED = "new Promise((done) => requestAnimationFrame(() => setTimeout(done)))"
FIRST_PAINT = f"""window.firstPaint = new Promise((done) => addEventListener("DOMContentLoaded", done))
    .then(() => {PAINTED}).then(() => performance.now())"""
NAVIGATE = f"""async (fragment) => {{
    const started = performance.now();
    location.hash = fragment;
    await new Promise((done) => addEventListener("hashchange", done, {{ once: true }}));
    await {PAINTED};
    return performance.now() - started;
}}"""


def write_cluster(folder: Path, nodes: int) -> None:
    """Write an unevenly loaded cluster with some unhealthy devices, cordons and pending pods."""
    rng, shapes, items = random.Random(7), clusters.shapes(SHAPES), []
    for row in range(nodes):
        node = clusters.node(row, GROUPS, images=0)
        items.append(node)
        node["spec"]["unschedulable"] = rng.random() < 0.02
        if rng.random() < 0.03:
            annotations, key = node["metadata"]["annotations"], "hami.io/node-nvidia-register"
            annotations[key] = annotations[key].replace("true", "false", 1)
        load = rng.triangular(-2, 10, 8)
        for card in range(8):
            eighths = min(8, round(rng.gauss(load, 1.5)))
            if (memory := clusters.CARDS[row % GROUPS][2] * eighths // 8) > 0:
                placed = node["metadata"]["name"], f"GPU-{row:05d}-{card}"
                shape = shapes[eighths] | {"gpumem": memory, "gpucores": eighths * 5}
                items.append(running_pod(len(items), shape, placed, in_gang=row < nodes // 10))
    group = {"metadata": {"name": "train", "namespace": "team-1"}, "spec": {"minMember": 2}}
    items.append({"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup", **group})
    pending = (shapes[-1], shapes[-2] | {"gpumem": 90_000}, shapes[-3] | {"cpu": "126"})
    items += [clusters.pod(len(items) + n, pending[n % 3], placed=None) for n in range(nodes // 5)]
    (folder / "cluster.json").write_text(json.dumps({"kind": "List", "items": items}))
    (folder / "groups.json").write_bytes(clusters.node_groups(GROUPS, max_size=nodes))


def running_pod(index: int, shape: dict, placed: tuple[str, str], *, in_gang: bool) -> dict:
    pod = clusters.pod(index, shape, placed=placed, memory_mib=shape["gpumem"])
    annotations, key = pod["metadata"]["annotations"], "hami.io/vgpu-devices-allocated"
    annotations[key] = annotations[key].replace(",0:", f",{shape['gpucores']}:")
    del pod["spec"]["volumes"]  # Local storage would rule out every scale-down.
    if in_gang and pod["metadata"]["namespace"] == "team-1":
        annotations["scheduling.k8s.io/group-name"] = "train"
    return pod


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        write_cluster(Path(folder), NODES)
        yield from measure_live(Path(folder))
        report = Path(folder, "report.html")
        seconds = cpu_s(lambda: run(["ui", folder, "--export", str(report)]))
        yield Figure(
            "export", seconds, "s", f"CPU; the file has {report.stat().st_size / 1e6:.1f} MB"
        )
        yield from measure_page(report)


def measure_live(folder: Path) -> Iterator[Figure]:
    items = json.loads((folder / "cluster.json").read_bytes())["items"]
    with live_page(items, "--groups", str(folder / "groups.json")) as live:
        yield from measure_changes(*live)


@contextmanager
def live_page(
    items: Iterable[dict], *flags: str
) -> Iterator[tuple[Page, ObjectStore, BlockingPortal, int]]:
    """Yield the overview, the API server's objects and thread, and the page server's process ID."""
    store = ObjectStore()
    resources = {(key[0], kind): key for key, kind in KINDS.items()}
    for item in items:
        metadata = item["metadata"]
        metadata.setdefault("resourceVersion", "1")
        objects = store.objects[resources[item["apiVersion"].rpartition("/")[0], item["kind"]]]
        objects[metadata.get("namespace", ""), metadata["name"]] = item
    with (
        tempfile.TemporaryDirectory() as home,
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(serve_api(KubeApi(store))) as address,
        sync_playwright() as playwright,
    ):
        config = kubeconfig(Path(home, "config"), address)
        command = [sys.executable, "-m", "springtide", "ui", "-A", "--kubeconfig", config, *flags]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
            try:
                page = _launch_chromium(playwright).new_page()
                page.set_default_timeout(TIMEOUT_MS)
                page.goto(server.stdout.readline().strip())
                yield page, store, portal, server.pid
            finally:
                server.kill()


def _launch_chromium(playwright: Playwright) -> Browser:
    program = shutil.which("chromium") or playwright.chromium.executable_path
    if not Path(program).exists():
        sys.exit("There is no chromium on the path: install Chromium.")
    return playwright.chromium.launch(executable_path=program)


def measure_changes(
    page: Page, store: ObjectStore, portal: BlockingPortal, pid: int
) -> Iterator[Figure]:
    """Watch the overview, which needs the most simulations."""
    page.wait_for_selector("main[aria-busy=false]")
    nodes, started_s, used_s = (
        store.list_objects(("", "nodes")),
        time.monotonic(),
        process_cpu_s(pid),
    )
    for second in range(IDLE_S):
        for node in nodes[second::HANDSHAKE_S]:
            patch = {"metadata": {"annotations": {"hami.io/node-handshake": f"Reported_{second}"}}}
            portal.call(store.merge, ("", "nodes"), "", node["metadata"]["name"], patch)
        time.sleep(max(0, started_s + second + 1 - time.monotonic()))
    load = 100 * (process_cpu_s(pid) - used_s) / (time.monotonic() - started_s)
    yield Figure("idle, with handshakes", load, "%", f"of a core; each node every {HANDSHAKE_S} s")
    started_s, used_s = time.monotonic(), process_cpu_s(pid)
    time.sleep(IDLE_S / 2)
    load = 100 * (process_cpu_s(pid) - used_s) / (time.monotonic() - started_s)
    yield Figure("idle", load, "%", "of a core")

    def delay_s(node: dict) -> float:
        tile = "document.querySelector('.tiles').textContent"
        before, changed_s = page.evaluate(tile), time.monotonic()
        patch = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
        portal.call(store.merge, ("", "nodes"), "", node["metadata"]["name"], patch)
        page.wait_for_function(f"(before) => {tile} !== before", arg=before)
        return time.monotonic() - changed_s

    started_s, used_s = time.monotonic(), process_cpu_s(pid)
    first_s, counted_s = delay_s(nodes[0]), process_cpu_s(pid) - used_s
    page.wait_for_selector("main[aria-busy=false]")
    note = f"plan, verdicts, scale-down and savings; {process_cpu_s(pid) - used_s:.1f} s of CPU"
    yield Figure("change to simulations", time.monotonic() - started_s, "s", note)
    yield Figure("change to counts", first_s, "s", f"a node fails; {counted_s:.2f} s of CPU")
    slowest_s = max(delay_s(node) for node in nodes[1 : 1 + ROUNDS])
    yield Figure(
        "change to counts, busy",
        slowest_s,
        "s",
        f"the slowest of {ROUNDS} failures, while simulations run",
    )


def measure_page(report: Path) -> Iterator[Figure]:
    with sync_playwright() as playwright:
        page = _launch_chromium(playwright).new_page(viewport={"width": 1920, "height": 1080})
        profiler = page.context.new_cdp_session(page)
        profiler.send("Performance.enable", {"timeDomain": "threadTicks"})

        def cpu_ms() -> float:
            metrics = profiler.send("Performance.getMetrics")["metrics"]
            return 1000 * next(item["value"] for item in metrics if item["name"] == "TaskDuration")

        page.add_init_script(FIRST_PAINT)
        page.goto(report.as_uri())
        wall = page.evaluate("window.firstPaint")
        yield Figure("first paint", wall, "ms", f"of the export; {cpu_ms():.0f} ms of CPU")
        assert page.locator(".findings li").count() > 0
        page.evaluate(NAVIGATE, "view=devices&color=memory")
        slowest = 0.0
        for name, fragment in INTERACTIONS.items():
            samples = []
            for _ in range(ROUNDS):
                page.evaluate(NAVIGATE, "view=devices")
                before = cpu_ms()
                samples.append((page.evaluate(NAVIGATE, fragment), cpu_ms() - before))
            wall, cpu = map(statistics.median, zip(*samples, strict=True))
            slowest = max(slowest, wall)
            yield Figure(name, wall, "ms", f"until painted; {cpu:.0f} ms of CPU")
        yield Figure("slowest interaction", slowest, "ms", "of the above")
