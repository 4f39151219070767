"""Full stack with a Deployment: drained pods go first, and a wrong victim halts scale-down."""

import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.stack import FullStack, full_stack
from tests.e2e.support.replicas.stack_manifests import DOWN
from tests.e2e.support.replicas.stack_workload import StackWorkload, assert_stable
from tests.support.fakes.kubernetes.api_objects import Body
from tests.support.harness.polling import eventually

REFRESH_S: Final = 6.0
"""Members refresh the member list every five seconds."""
COST: Final = "controller.kubernetes.io/pod-deletion-cost"

pytestmark = pytest.mark.timeout(200)


@pytest.fixture(scope="module")
def stack(planes: PlaneFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[FullStack]:
    """The full stack for a Deployment."""
    folder = tmp_path_factory.mktemp("chain")
    with full_stack(planes, folder, town={"kind": "Deployment"}) as running:
        yield running


@pytest.fixture(scope="module")
def town(stack: FullStack) -> Iterator[StackWorkload]:
    """A Deployment whose members coordinate."""
    workload = stack.workloads["town"]
    workload.load = 350
    workload.deploy(4, "--allow-scale-down")
    yield workload
    workload.delete()


def test_deployment_scale_down_deletes_only_the_drained_pod(
    stack: FullStack, town: StackWorkload
) -> None:
    """Covers R-38."""
    town.scale_by_load(4)
    town.load = 220
    since_s = time.monotonic()

    costs = eventually(
        lambda: deletion_costs(town), lambda by_pod: "-1000" in by_pod.values(), timeout_s=90
    )
    town.wait_for_replicas(3)
    assert_stable(town, 3)

    (drained,) = (pod for pod, cost in costs.items() if cost == "-1000")
    deletions = stack.watch.deletions("town-", since_s=since_s)
    assert [(change.pod, change.short) for change in deletions] == [(drained, "T0R0 deleted")]
    assert sorted(costs.values()) == ["-1000", "1000", "1000", "1000"]


def test_wrong_victim_freezes_a_deployment_until_an_operator_thaws_it(
    stack: FullStack, town: StackWorkload
) -> None:
    """Covers R-38."""
    count, _, _ = town.replicas()
    town.scale_by_load(count)
    # A member must have been observed before its loss can be detected.
    eventually(
        lambda: set(deletion_costs(town).values()), lambda costs: costs == {"1000"}, timeout_s=90
    )
    assert_stable(town, count, for_s=REFRESH_S)
    since_s = time.monotonic()

    # The HPA would undo a manual scale.
    stack.kubectl("delete", "hpa/town")
    stack.kubectl("scale", "deployment/town", f"--replicas={count - 1}")
    (victim,) = eventually(lambda: stack.watch.deletions("town-", since_s=since_s), bool)
    _, status = eventually(town.leader, lambda leader: bool(leader[1].get("complaints")))
    town.apply("--allow-scale-down")
    town.wait_for_replicas(count)
    town.load = DOWN * (count - 1) - 20
    frozen = eventually(
        lambda: town.leader()[1].get("why", ""), lambda why: "Scale-down is blocked" in why
    )
    assert_stable(town, count, for_s=6)
    frozen_count = town.leader()[1]["round"]["expect"]
    town.command("thaw", "--operator=test")
    eventually(
        lambda: town.leader()[1].get("round", {}).get("expect"),
        lambda expected: expected == count - 1,
    )

    assert victim.ready == "1"
    assert any(victim.pod in complaint["message"] for complaint in status["complaints"])
    assert f"{victim.pod} was deleted while serving" in frozen
    assert frozen_count == count


def deletion_costs(workload: StackWorkload) -> dict[str, str]:
    pods: list[Body] = workload.stack.plane.request(
        "GET", f"{PODS}?labelSelector=app%3D{workload.name}"
    )["items"]
    return {
        pod["metadata"]["name"]: pod["metadata"].get("annotations", {}).get(COST, "")
        for pod in pods
    }
