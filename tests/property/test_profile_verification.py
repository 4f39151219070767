"""Profile verification converges to a state that depends only on the final objects."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.base.taints import Taint
from springtide.engine.profiles.commands import managed_taint
from springtide.engine.profiles.verification import ProfileVerifier
from springtide.model.device_profile import MISMATCH_TAINT
from tests.support.builders.profiles import CARDS, POOL
from tests.support.harness.profile_verifier import NOW_S, ProfileCluster, cards, ready_node

FOREIGN_TAINT = Taint(key=MISMATCH_TAINT, effect="NoExecute", value="a10")
Action = Callable[[ProfileCluster], object]

NAMES = st.sampled_from(["n1", "n2", "n3"])
PROFILES = st.sampled_from(["a10", "b10"])


def put(name: str, count: int, text: str, is_ready: bool, is_selected: bool) -> Action:  # noqa: FBT001
    def action(world: ProfileCluster) -> None:
        existing = world.nodes.get(name)
        taints = (FOREIGN_TAINT,) if existing is None else existing.taints
        world.put(
            ready_node(
                name,
                cards(count),
                text=text,
                labels=POOL if is_selected else {},
                taints=taints,
                is_ready=is_ready,
            )
        )

    return action


def put_profile(name: str, count: int, on_mismatch: str) -> Action:
    spec: dict[str, Any] = {"devices": [{**CARDS, "count": count}], "onMismatch": on_mismatch}
    return lambda world: world.put_profile(name, **spec)


def delete_node(name: str) -> Action:
    return lambda world: world.delete_node(name) if name in world.nodes else None


def delete_profile(name: str) -> Action:
    return lambda world: world.delete_profile(name) if name in world.profiles else None


def settle(world: ProfileCluster) -> None:
    world.settle()


ACTIONS = st.one_of(
    st.builds(
        put, NAMES, st.integers(0, 3), st.sampled_from(["", "", "[{"]), st.booleans(), st.booleans()
    ),
    st.builds(
        put_profile, PROFILES, st.integers(0, 3), st.sampled_from(["Quarantine", "Report", "Adopt"])
    ),
    st.builds(delete_node, NAMES),
    st.builds(delete_profile, PROFILES),
    st.just(settle),
)


@pytest.mark.exhaustive
@settings(deadline=None)
@given(st.lists(ACTIONS, max_size=12))
def test_restarted_verifier_has_nothing_to_change(actions: list[Action]) -> None:
    world = ProfileCluster()
    for action in actions:
        action(world)
    world.settle()

    restarted: ProfileVerifier = world.new_verifier()

    assert restarted.tick(now_s=NOW_S + 200) == ()
    assert all(FOREIGN_TAINT in node.taints for node in world.nodes.values())


@settings(deadline=None)
@given(st.lists(ACTIONS, max_size=12))
def test_node_is_tainted_only_while_a_profile_reports_a_mismatch(actions: list[Action]) -> None:
    world = ProfileCluster()
    for action in actions:
        action(world)
    world.settle()

    reasons = {
        mismatch.node for name in world.profiles for mismatch in world.status(name).mismatches
    }
    tainted = {name for name, node in world.nodes.items() if managed_taint(node.taints) is not None}

    # A node that is not ready, or whose profile cannot be used now, keeps what it has.
    not_ready = {name for name, node in world.nodes.items() if not node.is_ready}
    unusable = any(world.conditions(name)["Valid"][0] == "False" for name in world.profiles)
    assert tainted <= reasons | not_ready or unusable
