"""Gang plans on existing nodes, new nodes and both."""

from collections.abc import Sequence

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.plan_types import GangResult, PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.model.gang import Gang
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.policies.expanders import LeastWasteExpander
from tests.support.builders.expander_options import price_expander
from tests.support.builders.gangs import sized_gang, uniform_gang
from tests.support.builders.ledgers import content
from tests.support.builders.records import node, pod
from tests.support.harness.estimator import FAMILIES, ManualClock, tables_of, template
from tests.unit.engine.scaleup.harness import sized

SMALL, LARGE = template(node(cpu=2)), template(node(cpu=8))


def run_plan(
    gangs: Sequence[Gang],
    groups: Sequence[SizedGroup],
    *others: Pod,
    cores: int = 0,
    options: ScaleUpOptions | None = None,
    cores_max: int = 0,
    chain: Sequence[Expander] = (LeastWasteExpander(),),
) -> ScaleUpPlan:
    """Plan the gangs after other pods, with one existing node."""
    ledger = Ledger()
    if cores:
        ledger.add_node(node("old", cpu=cores))
    before = content(ledger)
    pending = [*others, *(pod for group in gangs for pod in group.pods)]
    quotas = (CapacityQuota(limits=(("cpu", cores_max),)),) if cores_max else ()
    result = plan(
        PlanInput(
            tables=tables_of(ledger),
            classifier=PodClassifier(
                FAMILIES, keys=referenced_label_keys(pod.spec for pod in pending)
            ),
            pending=pending,
            gangs=gangs,
            groups=groups,
            clock=ManualClock(),
            bounds=ScaleUpLimits(quotas=quotas),
            options=options or ScaleUpOptions(),
        ),
        chain,
    )
    assert content(ledger) == before
    return result


def only_gang(result: ScaleUpPlan) -> GangResult:
    (outcome,) = result.gangs
    return outcome


def test_gang_may_use_existing_nodes_and_new_ones_of_several_groups() -> None:
    groups = [sized("small", SMALL, max_size=1), sized("large", LARGE, max_size=1)]

    result = run_plan([uniform_gang("g", 11, 11)], groups, cores=1)

    assert only_gang(result).is_met
    assert only_gang(result).tally.running == 11
    assert result.sizes == (("small", 0, 1), ("large", 0, 1))
    assert [node_name for _, node_name in result.on_existing] == ["old"]


def test_nothing_is_planned_for_a_gang_that_is_short_by_one() -> None:
    groups = [sized("small", SMALL, max_size=1), sized("large", LARGE, max_size=1)]

    result = run_plan([uniform_gang("g", 12, 12)], groups, cores=1)

    outcome = only_gang(result)
    assert (outcome.is_met, outcome.tally.running, outcome.tally.missing) == (False, 11, 1)
    assert (result.steps, result.on_existing, result.unschedulable) == ((), (), ())
    assert result.sizes == (("small", 0, 0), ("large", 0, 0))


def test_obstacle_is_reported_with_needed_and_allowed_nodes() -> None:
    result = run_plan([uniform_gang("g", 8, 8)], [sized("small", SMALL, max_size=3)], cores=1)

    outcome = only_gang(result)
    assert outcome.obstacle is not None
    assert outcome.obstacle.closest == "small"
    assert dict(outcome.obstacle.on_groups)["small"].text == "max node group size reached"
    assert (outcome.nodes_needed, outcome.nodes_allowed) == (4, 3)
    assert outcome.obstacle.message.startswith("0/1 nodes are available: 1 Insufficient cpu.")


def test_a_pod_that_no_node_could_take_is_the_obstacle_of_its_gang() -> None:
    result = run_plan([sized_gang("g", 2, [1, 9])], [sized("small", SMALL)])

    outcome = only_gang(result)
    assert outcome.obstacle is not None
    assert [pod.name for pod in outcome.obstacle.pods] == ["g-1"]
    assert dict(outcome.obstacle.on_groups)["small"].text == "Insufficient cpu"
    assert (outcome.nodes_needed, outcome.nodes_allowed) == (0, 0)


def test_a_gang_with_too_few_pods_has_no_obstacle() -> None:
    outcome = only_gang(run_plan([uniform_gang("g", 2, 3)], [sized("small", SMALL)]))

    assert (outcome.tally.running, outcome.tally.missing) == (2, 1)
    assert outcome.obstacle is None


def test_without_groups_the_nodes_are_the_obstacle() -> None:
    outcome = only_gang(run_plan([uniform_gang("g", 2, 2)], [], cores=1))

    assert outcome.obstacle is not None
    assert outcome.obstacle.closest == ""
    assert outcome.obstacle.message.startswith("0/1 nodes are available: 1 Insufficient cpu.")


def test_no_nodes_are_needed_if_a_member_fits_no_group() -> None:
    closed = sized("small", SMALL, max_size=2)

    outcome = only_gang(run_plan([sized_gang("g", 3, [2, 2, 9])], [closed]))

    assert outcome.obstacle is not None
    assert outcome.nodes_needed == 0


def test_a_gang_that_is_short_leaves_groups_to_others() -> None:
    short, fitting = uniform_gang("short", 5, 5), uniform_gang("fitting", 4, 4)

    result = run_plan([short, fitting], [sized("small", SMALL, max_size=2)])

    assert [outcome.is_met for outcome in result.gangs] == [False, True]
    assert result.sizes == (("small", 0, 2),)


def test_quotas_are_given_back_by_a_gang_that_is_short() -> None:
    short, fitting = uniform_gang("short", 5, 5), uniform_gang("fitting", 4, 4)

    result = run_plan([short, fitting], [sized("small", SMALL)], cores_max=4)

    assert [outcome.is_met for outcome in result.gangs] == [False, True]
    assert result.sizes == (("small", 0, 2),)


def test_further_pods_of_a_gang_are_pods_like_any_other() -> None:
    result = run_plan([uniform_gang("g", 6, 4)], [sized("small", SMALL, max_size=2)])

    assert only_gang(result).is_met
    assert only_gang(result).tally.running == 4
    assert [[pod.name for pod in stuck.pods] for stuck in result.unschedulable] == [["g-4", "g-5"]]


def test_equivalent_gangs_have_the_same_shortfall() -> None:
    gangs = [uniform_gang(name, 3, 3) for name in ("a", "b", "c")]

    result = run_plan(gangs, [sized("small", SMALL, max_size=1)])

    assert [outcome.gang.name for outcome in result.gangs] == ["a", "b", "c"]
    assert {outcome.tally.missing for outcome in result.gangs} == {1}
    assert {(outcome.nodes_needed, outcome.nodes_allowed) for outcome in result.gangs} == {(2, 1)}


def test_min_size_nodes_can_complete_a_gang() -> None:
    # Without a price the group is not chosen for pods, but raising it to its minimum fits the gang.
    result = run_plan(
        [uniform_gang("g", 4, 4)],
        [sized("small", SMALL, min_size=2)],
        options=ScaleUpOptions(raises_to_minimum=True),
        chain=(price_expander(preferred=2),),
    )

    assert only_gang(result).is_met
    assert result.sizes == (("small", 0, 2),)


def test_pods_of_a_short_gang_do_not_use_raised_nodes_one_by_one() -> None:
    groups = [sized("small", SMALL, min_size=2, max_size=2)]
    options = ScaleUpOptions(raises_to_minimum=True)

    result = run_plan([uniform_gang("g", 5, 5)], groups, pod("p", cpu=2), options=options)

    assert not only_gang(result).is_met
    placed = [pod.name for step in result.steps for new_node in step.nodes for pod in new_node.pods]
    assert placed == ["p"]
    assert result.sizes == (("small", 0, 2),)
