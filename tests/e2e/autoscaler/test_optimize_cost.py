"""The saving of `--optimize cost` survives the real kube-scheduler."""

import random

import pytest

from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox
from tests.e2e.support.objects import PODS
from tests.support.builders.fleets import InstanceType, Shape, group_documents, pending_pods
from tests.support.builders.scale_down import report_of
from tests.support.harness.polling import eventually

TYPES = (
    InstanceType("t4", 0.6, 1, 15360),
    InstanceType("l4", 1.7, 2, 23028),
    InstanceType("a100", 6.4, 4, 40960),
)
SHAPES = (Shape(9, 5000), Shape(9, 10000, 50), Shape(10, 18000, 50), Shape(4, 30000, 30))


@pytest.mark.timeout(400)
def test_the_running_nodes_cost_what_was_planned(tmp_path):
    groups = group_documents(
        TYPES, **{instance.name: {"profile": instance.name} for instance in TYPES}
    )
    pods = pending_pods(SHAPES)
    flags = ("--optimize=cost", "--optimize-timeout=1m")
    planned = report_of("plan", groups + pods, *flags)
    assert planned["optimization"]["pendingWithoutHints"]
    assert planned["optimization"]["greedyPrice"] > 1.05 * planned["price"]
    random.Random(0).shuffle(pods)
    delays = {
        instance.name: {"registrationDelay": f"{5 - 2 * rank}s"}
        for rank, instance in enumerate(TYPES)
    }

    with running_sandbox(tmp_path) as sandbox:
        for pod in pods:
            sandbox.plane.request(
                "POST", PODS, pod | {"metadata": {"name": pod["metadata"]["name"]}}
            )
        eventually(
            lambda: [
                "conditions" in pod["status"] for pod in sandbox.plane.request("GET", PODS)["items"]
            ],
            all,
            timeout_s=WAIT_S,
        )
        sandbox.start_autoscaler(
            "--cloud-provider=kwok",
            f"--cloud-config={sandbox.write('kwok.yaml', {'groups': delays})}",
            f"--filename={sandbox.write('groups.yaml', *groups)}",
            *flags,
        )
        sandbox.wait_for_pods(len(pods))
        created = [name.partition("-")[0] for name in sandbox.created]
        sandbox.reset()

    assert (
        sum(instance.price * created.count(instance.name) for instance in TYPES)
        <= 1.05 * planned["price"]
    )
