"""The guides' Helm commands run as written, with our image on a real kubelet."""

import json
import re
from pathlib import Path

import pytest

from springtide import __version__
from springtide.base.annotations import OWNED_LABEL
from tests.e2e.support.autoscaler.addons import install_crds
from tests.e2e.support.kubelet.image_cluster import ImageCluster
from tests.e2e.support.objects import PODS, a_pod, phases
from tests.e2e.support.replicas.autoscaling import stateful_set
from tests.support.harness.polling import eventually
from tests.support.harness.tutorials import ROOT, follow
from tools import image
from tools.kubectl import helm_path

# A command goes on after a backslash. Those for a published chart need a registry.
HELM_COMMAND = re.compile(r"^helm (?!.*oci://)(?:.*\\\n)*.*\n", re.MULTILINE)
MACHINE_CRD = {
    "metadata": {"name": "machines.cluster.x-k8s.io"},
    "spec": {
        "group": "cluster.x-k8s.io",
        "scope": "Namespaced",
        "names": {"kind": "Machine", "plural": "machines"},
        "versions": [
            {
                "name": "v1beta2",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object"}},
            }
        ],
    },
}

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]


def run_helm_commands(cluster: ImageCluster, folder: Path, guide: str, heading: str) -> None:
    build = cluster.load()
    cluster.tag(f"{image.REPOSITORY}:{build.tag}", f"registry.invalid/springtide:{__version__}")
    text = (ROOT / "docs/guides" / guide).read_text("utf-8")
    section = text.split(f"# {heading}\n")[1].split("\n##")[0]
    commands = re.sub(r"\$?REGISTRY", "registry.invalid", "".join(HELM_COMMAND.findall(section)))
    commands = commands.replace("COMPONENT", "extender")
    variables = {"KUBECONFIG": cluster.plane.kubeconfig("admin")}
    follow(f"```sh\n{commands}```", folder, programs=helm_path().parent, variables=variables)


def run_gang_pod(cluster: ImageCluster) -> None:
    cluster.plane.create(PODS, a_pod("train", schedulerName="springtide-gang"))
    eventually(lambda: phases(cluster.plane)["train"], lambda phase: phase == "Running")


def test_install_guide_passes_helm_test_and_serves_a_pod(
    cluster: ImageCluster, tmp_path: Path
) -> None:
    run_helm_commands(cluster, tmp_path, "install.md", "Install the chart")

    (test,) = (pod for pod in cluster.pods() if pod["metadata"]["name"] == "springtide-test")
    assert test["status"]["phase"] == "Succeeded"
    cluster.run_shared_pod("shared")
    assert cluster.restarts() == 0


def test_companion_of_the_guide_asks_for_a_node(cluster: ImageCluster, tmp_path: Path) -> None:
    pools = json.loads((ROOT / "examples/aks-gpu/node-pools.json").read_text())
    (t4,) = (pool for pool in pools if pool["name"] == "t4")
    (tmp_path / "pools.json").write_text(json.dumps([t4 | {"nodeLabels": {"gpu": "on"}}]))

    run_helm_commands(cluster, tmp_path, "autoscale-hami.md", "4. Install it")
    cluster.wait_for_rollout()
    pod = a_pod(
        "waiting",
        limits=({"nvidia.com/gpu": "1", "nvidia.com/gpumem": "7000"},),
        schedulerName="hami-scheduler",
        nodeSelector={"gpu": "on"},
        tolerations=[{"key": "nvidia.com/gpu", "operator": "Exists"}],
    )
    cluster.plane.create(PODS, pod)
    # HAMi's scheduler would write this.
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    cluster.plane.patch(f"{PODS}/waiting/status", {"status": {"conditions": [condition]}})

    path = f"/api/v1/pods?labelSelector={OWNED_LABEL}"
    placeholders = eventually(lambda: cluster.plane.request("GET", path)["items"], bool)
    assert len(placeholders) == 1
    assert cluster.restarts() == 0


def test_servers_of_the_shared_cluster_start_and_bind_pods(
    cluster: ImageCluster, tmp_path: Path
) -> None:
    # The example's provider is Cluster API, here without any group.
    install_crds(cluster.plane, (), [MACHINE_CRD])

    run_helm_commands(cluster, tmp_path, "share-a-cluster.md", "2. Install the servers")
    cluster.plane.create("/apis/apps/v1/namespaces/default/statefulsets", stateful_set("llm", 1))
    cluster.wait_for_rollout()

    assert len(cluster.deployments()) == 5
    cluster.run_shared_pod("shared")
    run_gang_pod(cluster)
    assert cluster.restarts() == 0


def test_gang_scheduler_on_its_own_binds_a_pod(cluster: ImageCluster, tmp_path: Path) -> None:
    run_helm_commands(cluster, tmp_path, "first-gang.md", "1. Install the scheduler")
    cluster.wait_for_rollout()

    run_gang_pod(cluster)
    assert cluster.restarts() == 0
