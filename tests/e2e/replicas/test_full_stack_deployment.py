"""Full stack with a Deployment: drained pods go first, and a wrong victim halts scale-down."""

import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.e2e.conftest import Planes
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.stack import FullStack, full_stack
from tests.e2e.support.replicas.stack_manifests import DOWN
from tests.e2e.support.replicas.stack_workload import StackWorkload, assert_stable
from tests.support.fakes.kubernetes.api_objects import Body
from tests.support.harness.polling import eventually

LOOK_S: Final = 6.0
"""Members refresh the member list every five seconds."""
COST: Final = "controller.kubernetes.io/pod-deletion-cost"

pytestmark = pytest.mark.timeout(200)


@pytest.fixture(scope="module")
def chain(planes: Planes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[FullStack]:
    """The chain for a Deployment."""
    folder = tmp_path_factory.mktemp("chain")
    with full_stack(planes, folder, town={"kind": "Deployment"}) as found:
        yield found


@pytest.fixture(scope="module")
def town(chain: FullStack) -> Iterator[StackWorkload]:
    """A Deployment whose members coordinate."""
    found = chain.companies["town"]
    found.load = 350
    found.begins(4, "--allow-scale-down")
    yield found
    found.ends()


def test_members_of_a_deployment_go_when_they_drained_and_no_others(
    chain: FullStack, town: StackWorkload
) -> None:
    """Covers R-38."""
    town.carries(4)
    town.load = 220
    since_s = time.monotonic()

    costs = eventually(lambda: marked(town), lambda found: "-1000" in found.values(), limit_s=90)
    town.settles(3)
    assert_stable(town, 3)

    (drained,) = (pod for pod, cost in costs.items() if cost == "-1000")
    gone = chain.watch.deletions("town-", since_s=since_s)
    assert [(each.pod, each.short) for each in gone] == [(drained, "T0R0 deleted")]
    assert sorted(costs.values()) == ["-1000", "1000", "1000", "1000"]


def test_after_a_wrong_victim_a_deployment_is_frozen_until_somebody_thaws_it(
    chain: FullStack, town: StackWorkload
) -> None:
    """Covers R-38."""
    number, _, _ = town.replicas()
    town.carries(number)
    # A member must have been observed before its loss can be detected.
    eventually(lambda: set(marked(town).values()), lambda found: found == {"1000"}, limit_s=90)
    assert_stable(town, number, for_s=LOOK_S)
    since_s = time.monotonic()

    # The HPA would undo a manual scale.
    chain.kubectl("delete", "hpa/town")
    chain.kubectl("scale", "deployment/town", f"--replicas={number - 1}")
    (taken,) = eventually(lambda: chain.watch.deletions("town-", since_s=since_s), bool)
    _, said = eventually(town.leader, lambda found: bool(found[1].get("complaints")))
    town.apply("--allow-scale-down")
    town.settles(number)
    town.load = DOWN * (number - 1) - 20
    frozen = eventually(
        lambda: town.leader()[1].get("why", ""), lambda why: "Scale-down is blocked" in why
    )
    assert_stable(town, number, for_s=6)
    held = town.leader()[1]["round"]["expect"]
    town.command("thaw", "--operator=test")
    eventually(
        lambda: town.leader()[1].get("round", {}).get("expect"), lambda found: found == number - 1
    )

    assert taken.ready == "1"
    assert any(taken.pod in each["message"] for each in said["complaints"])
    assert f"{taken.pod} was deleted while serving" in frozen
    assert held == number


def marked(company: StackWorkload) -> dict[str, str]:
    """Return what it costs to delete each pod."""
    listed: list[Body] = company.grounds.plane.ask(
        "GET", f"{PODS}?labelSelector=app%3D{company.name}"
    )["items"]
    return {
        each["metadata"]["name"]: each["metadata"].get("annotations", {}).get(COST, "")
        for each in listed
    }
