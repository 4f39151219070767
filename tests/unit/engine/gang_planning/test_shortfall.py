"""Gang shortfalls on existing nodes."""

from springtide.engine.gang_planning.shortfall import shortfall
from springtide.engine.gang_planning.target import ExistingNodes, equivalence_key
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.model.gang import Gang, GangTask
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from tests.support.builders.gangs import gang, sized_gang, uniform_gang
from tests.support.builders.ledgers import content
from tests.support.builders.records import anti_affinity_to, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of


def existing_nodes(cores: int, group: Gang) -> ExistingNodes:
    ledger = Ledger()
    ledger.add_node(node("n", cpu=cores))
    keys = referenced_label_keys(pod.spec for pod in group.pods)
    return ExistingNodes(tables_of(ledger), Overlay(ledger), PodClassifier(FAMILIES, keys=keys))


def test_shortfall_counts_the_pods_that_do_not_fit() -> None:
    group = uniform_gang("g", 8, 8)

    result = shortfall(group, existing_nodes(6, group))

    assert (result.tally.running, result.tally.missing) == (6, 2)
    assert [pod.name for pod in result.unplaced] == ["g-6", "g-7"]


def test_pods_beyond_the_minimum_are_counted_if_they_fit() -> None:
    group = uniform_gang("g", 8, 4)

    result = shortfall(group, existing_nodes(6, group))

    assert (result.tally.running, result.tally.missing) == (6, 0)


def test_pods_that_a_task_needs_come_first() -> None:
    tasks = [GangTask(name="t1", minimum=2), GangTask(name="t2", minimum=2)]
    names = ["t1"] * 6 + ["t2"] * 2
    group = gang("g", 5, replicas(8, pod("p", cpu=1)), tasks=tasks, task_names=names)

    result = shortfall(group, existing_nodes(5, group))

    assert [(task.name, task.running) for task in result.tally.tasks] == [("t1", 3), ("t2", 2)]
    assert result.tally.missing == 0


def test_shortfall_leaves_the_ledger_unchanged() -> None:
    group = uniform_gang("g", 3, 3)
    ledger = Ledger()
    ledger.add_node(node("n", cpu=2))
    before = content(ledger)

    shortfall(group, ExistingNodes(tables_of(ledger), Overlay(ledger), PodClassifier(FAMILIES)))

    assert content(ledger) == before


def test_anti_affinity_has_cross_node_effects() -> None:
    plain = uniform_gang("g", 2, 2)
    anti_affine = gang(
        "g", 2, replicas(2, pod("p", neighbours=anti_affinity_to("kubernetes.io/hostname", "a")))
    )

    assert not existing_nodes(2, plain).has_cross_node_effects
    assert existing_nodes(2, anti_affine).has_cross_node_effects


def test_equivalence_key_depends_on_pods_and_minimum() -> None:
    first, second = uniform_gang("a", 3, 2), uniform_gang("b", 3, 2)
    nodes = existing_nodes(4, first)

    assert equivalence_key(first, nodes) == equivalence_key(second, nodes)
    assert equivalence_key(first, nodes) != equivalence_key(uniform_gang("c", 3, 3), nodes)
    assert equivalence_key(first, nodes) != equivalence_key(sized_gang("d", 2, [1, 1, 2]), nodes)
