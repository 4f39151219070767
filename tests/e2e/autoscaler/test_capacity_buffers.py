"""The installed autoscaler serves the guide's buffer, with the real CRD, scheduler and extender.

Every node has one L4, which two of the buffer's pods can share.
"""

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.e2e.support.autoscaler.addons import addon, install_crds
from tests.e2e.support.autoscaler.karpenter import create_node_pool, start_karpenter
from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox, simulated_plugins
from tests.e2e.support.extender_process import EXECUTABLE, shared_gpu_pod
from tests.e2e.support.objects import PODS
from tests.support.builders import capacity
from tests.support.builders.node_groups import device_profile, node_group, node_groups
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(600)

GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "capacity-buffers.md"
BUFFERS = "/apis/autoscaling.x-k8s.io/v1beta1/namespaces/default/capacitybuffers"
TEMPLATES = "/api/v1/namespaces/default/podtemplates"
ENABLED = "--capacity-buffer-controller-enabled=true"
L4 = {"pool": "l4"}


def apply_guide(plane):
    block = re.search(r"applies this block. -->\n```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    for path, item in zip((TEMPLATES, BUFFERS), yaml.safe_load_all(block[1]), strict=True):
        plane.create(path, item)


def reasons(plane, name):
    conditions = plane.request("GET", f"{BUFFERS}/{name}").get("status", {}).get("conditions", ())
    return {item["type"]: item["reason"] for item in conditions}


def wait_until_full(sandbox, nodes, name="spare"):
    sandbox.wait_for_nodes(nodes)
    eventually(
        lambda: reasons(sandbox.plane, name).get("Provisioning"),
        lambda reason: reason == "FitsExistingCapacity",
        timeout_s=WAIT_S,
    )


def report(plane, *arguments):
    command = [EXECUTABLE, *arguments, f"--kubeconfig={plane.kubeconfig('admin')}", "-o", "json"]
    return json.loads(subprocess.run(command, capture_output=True, check=False).stdout)


def install_crd(plane):
    install_crds(plane, [crd for crd in addon("karpenter")[1] if "buffers" in crd.name])


def start_with_kwok(sandbox):
    config = sandbox.write("kwok.yaml", {"registrationDelay": "500ms"})
    groups = sandbox.write("groups.yaml", node_groups(node_group("l4", L4)), device_profile("l4"))
    sandbox.start_autoscaler(
        "--cloud-provider=kwok", f"--cloud-config={config}", f"--filename={groups}", ENABLED
    )


@pytest.fixture
def sandbox(tmp_path):
    """Each test has a control plane of its own, because they install the same CRD."""
    with running_sandbox(tmp_path) as sandbox:
        yield sandbox
        sandbox.reset()


def test_buffer_fills_from_zero_refills_after_real_pods_and_goes_back_to_zero(sandbox):
    plane = sandbox.plane
    install_crd(plane)
    start_with_kwok(sandbox)
    apply_guide(plane)
    wait_until_full(sandbox, 2)
    spare_nodes = set(sandbox.nodes())

    for name in ("one", "two"):
        plane.create(PODS, shared_gpu_pod(name, memory_mib=10_000, cores=30))
    sandbox.wait_for_pods(2)
    assert {pod["spec"]["nodeName"] for pod in plane.request("GET", PODS)["items"]} <= spare_nodes
    wait_until_full(sandbox, 3)

    plane.request("DELETE", f"{BUFFERS}/spare")
    sandbox.delete_pods()
    sandbox.wait_for_nodes(0)
    assert len(sandbox.created) == 3


@pytest.mark.soak
def test_buffer_of_a_deployment_survives_a_crash_and_shows_in_the_reports(sandbox):
    plane, labels = sandbox.plane, {"app": "web"}
    install_crd(plane)
    start_with_kwok(sandbox)
    limits = {"nvidia.com/gpu": 1, "nvidia.com/gpumem": 20_000}
    template = capacity.template_of(limits, {"labels": labels})
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    plane.create(
        "/apis/apps/v1/namespaces/default/deployments", {"metadata": {"name": "web"}, "spec": spec}
    )
    web = {"apiGroup": "apps", "kind": "Deployment", "name": "web"}
    plane.create(BUFFERS, capacity.buffer(scalableRef=web, percentage=30))
    wait_until_full(sandbox, 3)
    sandbox.wait_for_pods(2)

    kept = [node["reason"] for node in report(plane, "consolidate")["kept"]]
    assert (len(kept), kept.count("CapacityHeld")) == (3, 1)
    assert report(plane, "why", "cb/default/spare")["jobs"][0]["verdict"] == "StartsNow"

    sandbox.kill_autoscaler()
    start_with_kwok(sandbox)
    consistently(lambda: len(sandbox.nodes()), lambda count: count == 3, for_s=6)
    assert len(sandbox.created) == 3


@pytest.mark.linux
@pytest.mark.soak
@pytest.mark.parametrize("gate", ["false", "true"])
def test_beside_karpenter_a_buffer_is_ours_only_if_karpenter_leaves_it(sandbox, gate):
    plane, labels = sandbox.plane, L4 | {"simulated-plugin": "l4"}
    start_karpenter(plane, FEATURE_GATES=f"CapacityBuffer={gate}")
    group = node_group("l4", create_node_pool(plane, "l4", labels) | L4)
    groups = sandbox.write("groups.yaml", node_groups(group), device_profile("l4"))
    with simulated_plugins(sandbox):
        sandbox.start_autoscaler("--cloud-provider=karpenter", f"--filename={groups}", ENABLED)
        apply_guide(plane)
        if gate == "true":
            # Karpenter adds a node of its own choice, and we add none.
            eventually(lambda: reasons(plane, "spare"), bool, timeout_s=WAIT_S)
            consistently(
                lambda: (
                    reasons(plane, "spare")["ReadyForProvisioning"],
                    sandbox.events("ScaledUpGroup"),
                ),
                lambda seen: seen == ("Resolved", []),
                for_s=35,
            )
            return
        wait_until_full(sandbox, 2)
        # Karpenter would remove these empty nodes at once.
        consistently(lambda: len(sandbox.nodes()), lambda count: count == 2, for_s=20)
        plane.request("DELETE", f"{BUFFERS}/spare")
        sandbox.wait_for_nodes(0)
        assert len(sandbox.created) == 2
