"""The guide's configuration, from pending pods to bound ones, with an autoscaler that calls extenders.

CLUSTER_AUTOSCALER_WITH_EXTENDERS names the build that the guide does, with the kwok provider.
"""

import re
import shutil
import signal
import textwrap
from collections import Counter
from pathlib import Path

import pytest

from springtide.wire.hami import register
from tests.e2e.simulation.profiles import (
    DEFINITIONS,
    PROFILES,
    cards,
    is_crd_served,
    pool_profile,
)
from tests.e2e.support.autoscaler.cluster_autoscaler import (
    NAME,
    register_nodes_like_a_kubelet,
    start_cluster_autoscaler,
)
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.extender_process import extender, extender_config, shared_gpu_pod
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.support.builders.profiles import CARDS, definition
from tests.support.builders.records import REGISTRATION
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.ports import free_port
from tests.support.harness.simulation_server import SimulationPki

VARIABLE = "CLUSTER_AUTOSCALER_WITH_EXTENDERS"
GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "simulation-service.md"
CARD_MIB, LARGE_MIB = 24_000, 20_000
pytestmark = [pytest.mark.timeout(900), pytest.mark.patched_autoscaler]


def guide_config(folder, port):
    """Return the guide's file, with this test's address and directory of certificates."""
    block = re.search(
        r"```yaml\n( *apiVersion: kubescheduler.*?)\n *```", GUIDE.read_text(), re.DOTALL
    )
    text = textwrap.dedent(block[1]).replace("/tls/", f"{folder}/")
    return text.replace("springtide-simulation.kube-system.svc:9444", f"localhost:{port}")


def template(pool, **resources):
    amounts = {"cpu": "24", "memory": "96Gi", "pods": "110"}
    amounts |= {f"nvidia.com/{name}": str(amount) for name, amount in resources.items()}
    labels = {"pool": pool} if pool == "stock" else {"pool": pool, "gpu": "on"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": pool, "labels": labels},
        "status": {"capacity": amounts, "allocatable": amounts},
    }


class Cluster:
    """kube-scheduler with the extender, and the autoscaler with the simulation service."""

    def __init__(self, plane, config, folder):
        self.plane, self.config, self._folder = plane, config, folder

    def start_autoscaler(self, *templates):
        (path := self._folder / "scheduler.yaml").write_text(self.config)
        flags = (
            "--scan-interval=2s",
            f"--scheduler-config-file={path}",
        )
        start_cluster_autoscaler(self.plane, templates, *flags, variable=VARIABLE)

    def add_profile(self, pool):
        devices = [{**CARDS, "count": 1, "memoryMiB": CARD_MIB}]
        self.plane.create(PROFILES, pool_profile(pool, devices=devices))

    def submit(self, pod, pool):
        pod["spec"]["nodeSelector"] = {"pool": pool}
        self.plane.create(PODS, pod)

    def boot_nodes(self):
        """Play the device plugin and the kubelet of each new node, and return the sizes of the pools."""
        nodes = self.plane.request("GET", NODES)["items"]
        for node in nodes:
            name, labels = node["metadata"]["name"], node["metadata"]["labels"]
            if node["status"]["conditions"][0]["status"] == "True":
                continue
            if "gpu" in labels:
                text = register.encode(cards(name, 1, memory_mib=CARD_MIB))
                self.plane.patch(
                    f"{NODES}/{name}", {"metadata": {"annotations": {REGISTRATION: text}}}
                )
            ready = {"conditions": [{"type": "Ready", "status": "True"}]}
            self.plane.patch(f"{NODES}/{name}/status", {"status": ready})
        return Counter(node["metadata"]["labels"]["pool"] for node in nodes)

    def pending(self):
        self.boot_nodes()
        pods = self.plane.request("GET", PODS)["items"]
        return [pod["metadata"]["name"] for pod in pods if "nodeName" not in pod["spec"]]

    def targets(self, pool):
        """Return the size of a pool after each scale-up. Its events would merge similar ones."""
        log = self.plane.processes.log(NAME).read_text()
        return [*map(int, re.findall(rf"\] Scale-up: setting group {pool} size to (\d+)", log))]


@pytest.fixture
def cluster(planes, tmp_path):
    port, simulation_port = free_port(), free_port()
    plane = planes(
        PlaneOptions(has_controllers=True, extenders=(extender_config(port),), grace_s=3600)
    )
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_crd_served(plane), bool)
    register_nodes_like_a_kubelet(plane)
    pki = SimulationPki(tmp_path)
    (client := tmp_path / "client").mkdir()
    for source, name in zip(
        pki.write_client_cert(NAME), ("tls.crt", "tls.key", "ca.crt"), strict=True
    ):
        shutil.copy(source, client / name)
    options = (
        f"--simulation-address=127.0.0.1:{simulation_port}",
        f"--simulation-cert-file={pki.files.certificate}",
        f"--simulation-key-file={pki.files.key}",
        f"--simulation-client-ca-file={pki.files.client_authorities}",
        f"--simulation-identity={NAME}",
        "--simulation-live-nodes",
    )
    with extender(plane, port, tmp_path / "extender.log", options=options):
        yield Cluster(plane, guide_config(client, simulation_port), tmp_path)
        plane.stop(NAME, sig=signal.SIGKILL)


def large_pod(name, memory_mib=LARGE_MIB):
    return shared_gpu_pod(name, memory_mib=memory_mib, cores=10)


def test_groups_grow_until_every_pod_that_can_fit_is_bound(cluster):
    warm = template("warm", gpu=10)
    cluster.plane.create(NODES, warm | {"spec": {"providerID": "kwok:warm"}})
    cluster.submit(large_pod("holder"), "warm")
    eventually(cluster.pending, [].__eq__, timeout_s=120)
    for pool in ("cold", "several"):
        cluster.add_profile(pool)
    others = (template(pool, gpu=10) for pool in ("cold", "several", "unknown"))
    cluster.start_autoscaler(warm, *others, template("stock", gpu=4))

    for pool, count in (("warm", 1), ("cold", 1), ("several", 4), ("unknown", 1)):
        for index in range(count):
            cluster.submit(large_pod(f"{pool}-{index}"), pool)
    for index in range(3):
        cluster.submit(a_pod(f"whole-{index}", limits=({"nvidia.com/gpu": "2"},)), "stock")
    cluster.submit(large_pod("oversized", CARD_MIB + 1), "cold")

    eventually(cluster.pending, ["oversized", "unknown-0"].__eq__, timeout_s=600)
    sizes = {"warm": 2, "cold": 1, "several": 4, "stock": 2}
    consistently(cluster.boot_nodes, sizes.__eq__, for_s=10)
    assert cluster.targets("several") == [1, 2, 3, 4]


def test_advertised_memory_lets_one_scale_up_serve_several_pods(cluster):
    cluster.config = re.sub(r" *- nvidia.com/gpumem\n", "", cluster.config)
    cluster.add_profile("several")
    for index in range(4):
        cluster.submit(large_pod(f"p{index}"), "several")
    eventually(
        lambda: [
            pod["status"].get("conditions") for pod in cluster.plane.request("GET", PODS)["items"]
        ],
        all,
        timeout_s=120,
    )

    cluster.start_autoscaler(template("several", gpu=10, gpumem=CARD_MIB))

    eventually(cluster.pending, [].__eq__, timeout_s=300)
    assert cluster.targets("several") == [4]
