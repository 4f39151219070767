"""Gang allocation and its order."""

from collections.abc import Sequence

from springtide.engine.gang_planning.allocation import GangAllocation, allocate_gangs, retry_gangs
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.model.gang import Gang, GangTask
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from tests.support.builders.gangs import gang, sized_gang, uniform_gang
from tests.support.builders.records import affinity_to, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of


class Harness:
    """A few nodes, and what is on them."""

    def __init__(self, *cores: int) -> None:
        self.ledger = Ledger()
        for index, cpu in enumerate(cores):
            self.ledger.add_node(node(f"n{index}", cpu=cpu, labels={"zone": f"z{index}"}))
        self.overlay = Overlay(self.ledger)

    def existing_nodes(self, pods: Sequence[Pod]) -> ExistingNodes:
        """Return the nodes, prepared for these pods."""
        keys = referenced_label_keys(pod.spec for pod in pods)
        return ExistingNodes(
            tables_of(self.ledger), self.overlay, PodClassifier(FAMILIES, keys=keys)
        )

    def allocate(self, gangs: Sequence[Gang], *others: Pod) -> GangAllocation:
        """Allocate the gangs, with their pods queued after `others`."""
        pods = [*others, *(pod for group in gangs for pod in group.pods)]
        return allocate_gangs(pods, gangs, self.existing_nodes(pods))

    @property
    def placed(self) -> list[str]:
        """Return the sorted names of the placed pods."""
        return sorted(uid.rpartition("/")[2] for uid in self.ledger.holdings)


def gang_names(gangs: Sequence[Gang]) -> list[str]:
    return [group.name for group in gangs]


def test_a_gang_that_does_not_fit_holds_nothing() -> None:
    harness = Harness(2)

    result = harness.allocate([uniform_gang("g", 3, 3)])

    assert gang_names(result.unmet) == ["g"]
    assert result.unplaced == ()
    assert harness.placed == []


def test_pods_beyond_the_minimum_may_stay_unplaced() -> None:
    harness = Harness(3)

    result = harness.allocate([uniform_gang("g", 4, 2)])

    assert result.unmet == ()
    assert [pod.name for pod in result.unplaced] == ["g-3"]
    assert harness.placed == ["g-0", "g-1", "g-2"]


def test_scheduled_members_count_towards_the_minimum() -> None:
    harness = Harness(2)

    result = harness.allocate([gang("g", 3, replicas(2, pod("g", cpu=1)), scheduled_count=1)])

    assert result.unmet == ()


def test_gang_that_does_not_fit_leaves_capacity_to_others() -> None:
    harness = Harness(3)

    result = harness.allocate([uniform_gang("big", 4, 4), uniform_gang("small", 3, 3)])

    assert gang_names(result.unmet) == ["big"]
    assert harness.placed == ["small-0", "small-1", "small-2"]


def test_first_of_two_competing_gangs_is_placed() -> None:
    harness = Harness(3)
    first, second = uniform_gang("a", 2, 2), uniform_gang("b", 2, 2)
    mixed = [first.pods[0], second.pods[0], second.pods[1], first.pods[1]]

    result = allocate_gangs(mixed, [first, second], harness.existing_nodes(mixed))

    assert gang_names(result.unmet) == ["b"]
    assert harness.placed == ["a-0", "a-1"]


def test_the_gang_with_the_higher_priority_comes_first() -> None:
    harness = Harness(3)

    result = harness.allocate([uniform_gang("low", 2, 2), uniform_gang("high", 2, 2, priority=5)])

    assert gang_names(result.unmet) == ["low"]
    assert harness.placed == ["high-0", "high-1"]


def test_pods_queued_before_a_gang_stay_placed() -> None:
    harness = Harness(4)

    result = harness.allocate([uniform_gang("g", 4, 4)], pod("first", cpu=1))

    assert gang_names(result.unmet) == ["g"]
    assert harness.placed == ["first"]


def test_gang_is_ordered_by_priority_among_other_pods() -> None:
    harness = Harness(4)
    tasks = [GangTask(name="t", minimum=1)]
    members = [*replicas(3, pod("g", cpu=1, priority=5)), pod("t", cpu=1, priority=5)]
    group = gang("g", 3, members, tasks=tasks, task_names=["", "", "", "t"])
    above, below = pod("above", cpu=1, priority=9), pod("below", cpu=1)

    result = harness.allocate([group], below, above)

    assert result.unmet == ()
    assert harness.placed == ["above", "g-0", "g-1", "t"]
    assert [pod.name for pod in result.unplaced] == ["g-2", "below"]


def test_other_members_are_tried_if_the_first_ones_do_not_fit() -> None:
    harness = Harness(2)

    result = harness.allocate([sized_gang("g", 2, [5, 1, 1])])

    assert result.unmet == ()
    assert harness.placed == ["g-1", "g-2"]
    assert [pod.name for pod in result.unplaced] == ["g-0"]


def test_a_gang_with_too_few_pods_is_not_met() -> None:
    harness = Harness(9)

    result = harness.allocate([uniform_gang("g", 3, 4)])

    assert gang_names(result.unmet) == ["g"]
    assert harness.placed == []


def test_gangs_left_short_by_reordering_are_also_allocated_as_a_unit() -> None:
    # In queue order, `a` and `b` fit and `c` does not; gang by gang, `c` comes first.
    harness = Harness(4, 2)
    a, b, c = uniform_gang("a", 2, 2), uniform_gang("b", 2, 2), uniform_gang("c", 3, 3)
    mixed = [c.pods[0], *a.pods, *b.pods, c.pods[1], c.pods[2]]

    result = allocate_gangs(mixed, [a, b, c], harness.existing_nodes(mixed))

    assert gang_names(result.unmet) == ["b"]
    assert harness.placed == ["a-0", "a-1", "c-0", "c-1", "c-2"]


def test_all_gangs_are_allocated_sequentially_if_reordering_does_not_converge() -> None:
    # Every reordering leaves a different gang short.
    harness = Harness(3, 6, 3, 5)
    gangs = [
        sized_gang("g0", 1, [2]),
        sized_gang("g1", 1, [2]),
        sized_gang("g2", 3, [1, 3, 3, 3, 1]),
        sized_gang("g3", 2, [2, 1, 1]),
        sized_gang("g4", 3, [2, 3, 3]),
    ]
    pods = {pod.name: pod for group in gangs for pod in group.pods}
    order = [
        "g3-1",
        "g0-0",
        "g4-0",
        "g4-1",
        "g4-2",
        "g2-3",
        "g2-1",
        "g1-0",
        "g2-2",
        "g3-2",
        "g2-4",
        "g2-0",
        "g3-0",
    ]

    result = allocate_gangs(
        [pods[name] for name in order], gangs, harness.existing_nodes(list(pods.values()))
    )

    assert gang_names(result.unmet) == ["g2"]
    assert harness.placed == ["g0-0", "g1-0", "g3-0", "g3-1", "g3-2", "g4-0", "g4-1", "g4-2"]


def test_gang_with_pod_affinity_is_retried_after_its_target() -> None:
    harness = Harness(4)
    friend = pod("friend", cpu=1, labels={"app": "friend"})
    follower = replicas(2, pod("g", cpu=1, priority=5, neighbours=affinity_to("zone", "friend")))

    result = harness.allocate([gang("g", 2, follower)], friend)

    assert result.unmet == ()
    assert harness.placed == ["friend", "g-0", "g-1"]


def test_unmet_gangs_are_retried_on_new_capacity() -> None:
    harness = Harness(1)
    group, other = uniform_gang("g", 3, 2), uniform_gang("other", 9, 9)
    pods = [*group.pods, *other.pods]
    first_result = allocate_gangs(pods, [group, other], harness.existing_nodes(pods))
    harness.ledger.add_node(node("new", cpu=2))

    result = retry_gangs(first_result, harness.existing_nodes(pods))

    assert gang_names(first_result.unmet) == ["g", "other"]
    assert gang_names(result.unmet) == ["other"]
    assert harness.placed == ["g-0", "g-1", "g-2"]
