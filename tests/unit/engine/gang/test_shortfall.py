"""Gang shortfalls on existing nodes."""

from springtide.engine.gang.shortfall import shortfall
from springtide.engine.gang.target import ExistingNodes, equivalence_key
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.model.gang import Gang, GangTask
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from tests.support.builders.gangs import equal, gang, sized
from tests.support.builders.ledgers import content
from tests.support.builders.records import anti_affinity_to, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of


def ground(cores: int, given: Gang) -> ExistingNodes:
    ledger = Ledger()
    ledger.add_node(node("n", cpu=cores))
    keys = referenced_label_keys(each.spec for each in given.pods)
    return ExistingNodes(tables_of(ledger), Overlay(ledger), PodClassifier(FAMILIES, keys=keys))


def test_a_gang_is_short_by_the_pods_that_find_no_room() -> None:
    given = equal("g", 8, 8)

    found = shortfall(given, ground(6, given))

    assert (found.tally.running, found.tally.missing) == (6, 2)
    assert [each.name for each in found.left] == ["g-6", "g-7"]


def test_pods_beyond_the_minimum_are_counted_if_they_fit() -> None:
    given = equal("g", 8, 4)

    found = shortfall(given, ground(6, given))

    assert (found.tally.running, found.tally.missing) == (6, 0)


def test_pods_that_a_task_needs_come_first() -> None:
    tasks = [GangTask(name="t1", minimum=2), GangTask(name="t2", minimum=2)]
    names = ["t1"] * 6 + ["t2"] * 2
    given = gang("g", 5, replicas(8, pod("p", cpu=1)), tasks=tasks, task_names=names)

    found = shortfall(given, ground(5, given))

    assert [(each.name, each.running) for each in found.tally.tasks] == [("t1", 3), ("t2", 2)]
    assert found.tally.missing == 0


def test_nothing_of_the_gang_stays() -> None:
    given = equal("g", 3, 3)
    ledger = Ledger()
    ledger.add_node(node("n", cpu=2))
    before = content(ledger)

    shortfall(given, ExistingNodes(tables_of(ledger), Overlay(ledger), PodClassifier(FAMILIES)))

    assert content(ledger) == before


def test_the_ground_moves_where_rules_read_other_pods() -> None:
    plain = equal("g", 2, 2)
    apart = gang(
        "g", 2, replicas(2, pod("p", neighbours=anti_affinity_to("kubernetes.io/hostname", "a")))
    )

    assert not ground(2, plain).is_moving
    assert ground(2, apart).is_moving


def test_gangs_are_alike_if_their_pods_are_and_they_need_as_many() -> None:
    one, other = equal("a", 3, 2), equal("b", 3, 2)
    here = ground(4, one)

    assert equivalence_key(one, here) == equivalence_key(other, here)
    assert equivalence_key(one, here) != equivalence_key(equal("c", 3, 3), here)
    assert equivalence_key(one, here) != equivalence_key(sized("d", 2, [1, 1, 2]), here)
