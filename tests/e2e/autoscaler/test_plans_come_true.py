"""The autoscaler buys only what it has planned, although the real kube-scheduler places the pods."""

import pytest

from tests.e2e.support.autoscaler.addons import merge
from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.support.builders.gpu_clusters import GPU
from tests.support.builders.node_groups import node_group, node_groups
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(600)

STARTUP_TAINT = "startup-taint.cluster-autoscaler.kubernetes.io/driver"


@pytest.fixture(scope="module")
def shared_sandbox(tmp_path_factory):
    with running_sandbox(tmp_path_factory.mktemp("sandbox"), has_extender=False) as sandbox:
        yield sandbox


def start_autoscaler(sandbox, *flags, **template):
    group = node_group("gpu", {"pool": "gpu"})
    group["template"]["capacity"][GPU] = "8"
    group["template"] |= template
    groups = sandbox.write("groups.yaml", node_groups(group))
    sandbox.start_autoscaler("--cloud-provider=kwok", f"--filename={groups}", *flags)


def create_pod(sandbox, name, gpus, **spec):
    sandbox.plane.request("POST", PODS, a_pod(name, limits=({GPU: str(gpus)},), **spec))


def wait_until_tried(sandbox, count):
    eventually(
        lambda: [pod["status"] for pod in sandbox.plane.request("GET", PODS)["items"]],
        lambda statuses: sum("conditions" in status for status in statuses) == count,
        timeout_s=WAIT_S,
    )


def wait_for_nomination(sandbox, pod, *, after=""):
    """Return the node that the pod is nominated to, once the scheduler's message has `after`."""
    return eventually(
        lambda: sandbox.plane.request("GET", f"{PODS}/{pod}")["status"],
        lambda status: "nominatedNodeName" in status and after in str(status["conditions"]),
        timeout_s=WAIT_S,
    )["nominatedNodeName"]


def start_node(sandbox, name):
    merge(sandbox.plane, f"{NODES}/{name}", {"spec": {"taints": None}})


def test_small_pods_leave_whole_nodes_to_large_ones(sandbox):
    for index, gpus in enumerate([1] * 16 + [8] * 2):
        create_pod(sandbox, f"pod-{index}", gpus)
    wait_until_tried(sandbox, 18)
    start_autoscaler(sandbox, taints=[{"key": STARTUP_TAINT, "effect": "NoSchedule"}])
    wait_for_nomination(sandbox, "pod-17")

    start_node(sandbox, wait_for_nomination(sandbox, "pod-16"))
    # That makes kube-scheduler retry pod-17 and clear its nomination. Its room is open to the
    # small pods until the autoscaler has renewed it, so its node starts only then.
    start_node(sandbox, wait_for_nomination(sandbox, "pod-17", after=f"Insufficient {GPU}"))
    for name in sandbox.nodes():
        start_node(sandbox, name)
    sandbox.wait_for_pods(18)

    assert len(sandbox.created) == 4


def test_a_label_set_by_hand_costs_one_node_also_after_a_crash(sandbox):
    create_pod(sandbox, "old", 8)
    start_autoscaler(sandbox, "--max-node-startup-time=10s")
    sandbox.wait_for_pods(1)
    (full,) = sandbox.nodes()
    merge(sandbox.plane, f"{NODES}/{full}", {"metadata": {"labels": {"reserved": "x"}}})

    create_pod(sandbox, "web", 1, nodeSelector={"reserved": "x"})
    messages = eventually(lambda: sandbox.events("TemplateMismatch"), bool, timeout_s=WAIT_S)
    sandbox.wait_for_nodes(1)
    sandbox.kill_autoscaler()
    create_pod(sandbox, "other", 2, nodeSelector={"reserved": "x"})
    start_autoscaler(sandbox)
    events = "/api/v1/events?fieldSelector=reason=NotTriggerScaleUp,involvedObject.name=other"
    eventually(lambda: sandbox.plane.request("GET", events)["items"], bool, timeout_s=WAIT_S)

    assert "it lacks the label reserved=x" in messages[0]
    assert len(sandbox.created) == 2
