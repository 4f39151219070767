"""Preemption eligibility, node choice and victims."""

from collections.abc import Sequence

import numpy as np
import pytest

from springtide.base.selectors import LabelSelector, LabelSelectorRequirement, label_selector
from springtide.base.taints import Taint
from springtide.engine.scheduler.framework.framework import FrameworkConfig
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.post_filter import PostFilterCode
from springtide.engine.scheduler.preemption import PreemptionResult, preempt
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.plugin_arguments import DefaultPreemptionArgs
from springtide.model.pod import Pod
from tests.support.builders.records import anti_affinity_to, node, spread
from tests.support.harness.scheduling_attempt import attempt_context, pod, run_attempt
from tools.replay.attempt import AttemptContext, SchedulingAttempt

NO_HELP = "Preemption is not helpful for scheduling"
NO_VICTIMS = "No preemption victims found for incoming pod"


def named(name: str, *, cpu: int = 4) -> Node:
    return node(name, cpu=cpu, labels={HOSTNAME_LABEL: name})


def message_of(attempt: SchedulingAttempt) -> str:
    assert attempt.post_filter is not None
    return attempt.post_filter.message.removeprefix("preemption: ")


def victims(attempt: SchedulingAttempt) -> list[str]:
    assert attempt.post_filter is not None
    result: PreemptionResult | None = attempt.post_filter.preempted
    return [victim.name for victim in result.victims.pods] if result and result.victims else []


def budget(
    app: str | LabelSelector, *, allowed: int = 0, disrupted: Sequence[str] = ()
) -> DisruptionBudget:
    selector = label_selector({"app": app}) if isinstance(app, str) else app
    return DisruptionBudget(
        namespace="team",
        name="b",
        selector=selector,
        allowed=allowed,
        disrupted_pods=frozenset(disrupted),
    )


# Eligibility


def test_preemption_policy_never_is_not_eligible() -> None:
    context = attempt_context([named("n0")], [pod("low", on="n0", cpu=4)])

    attempt = run_attempt(pod(cpu=4, priority=9, may_preempt=False), context)

    assert message_of(attempt) == "not eligible due to preemptionPolicy=Never."


def test_pod_waits_for_victims_terminating_on_its_nominated_node() -> None:
    terminating = pod("going", on="n0", cpu=4, is_preempted=True)

    attempt = run_attempt(
        pod(cpu=4, priority=9, nominated="n0"), attempt_context([named("n0")], [terminating])
    )

    assert message_of(attempt) == "not eligible due to a terminating pod on the nominated node."


def test_pod_does_not_wait_for_an_unresolvable_nominated_node() -> None:
    tainted = node("n0", cpu=4, taints=[Taint(key="gpu")])
    running = [
        pod("going", on="n0", cpu=4, is_preempted=True),
        pod("low", on="n1", cpu=4),
    ]

    attempt = run_attempt(
        pod(cpu=4, priority=9, nominated="n0"), attempt_context([tainted, named("n1")], running)
    )

    assert victims(attempt) == ["low"]


def test_message_counts_nodes_by_why_preemption_does_not_help() -> None:
    nodes = [
        named("small", cpu=2),
        node("tainted", taints=[Taint(key="gpu")]),
        named("equals"),
        named("mixed"),
    ]
    running = [
        pod("equal", on="equals", cpu=2, priority=9),
        pod("higher", on="mixed", cpu=2, priority=10),
        pod("lower", on="mixed", cpu=1, priority=1),
    ]

    attempt = run_attempt(pod(cpu=4, priority=9), attempt_context(nodes, running))

    assert message_of(attempt) == (
        f"0/4 nodes are available: 1 Insufficient cpu, 1 {NO_VICTIMS}, 2 {NO_HELP}."
    )


# Choice of victims


def test_victims_that_still_fit_are_reprieved_most_important_first() -> None:
    running = [
        pod("young", on="n0", started="2026-01-02T00:00:00Z"),
        pod("old", on="n0", started="2026-01-01T00:00:00Z"),
        pod("new", on="n0"),
        pod("important", on="n0", priority=5),
    ]

    attempt = run_attempt(pod(cpu=2, priority=9), attempt_context([named("n0")], running))

    assert victims(attempt) == ["young", "new"]


@pytest.mark.parametrize(
    ("budgets", "expected"),
    [
        ([], ["low"]),
        ([budget("db")], ["mid"]),
        ([budget("db", allowed=1)], ["low"]),
        ([budget("db", disrupted=["low"])], ["low"]),
        ([budget(label_selector({}))], ["low"]),
        (
            [
                budget(
                    LabelSelector(
                        match_expressions=(LabelSelectorRequirement(key="app", operator="Odd"),)
                    )
                )
            ],
            ["low"],
        ),
    ],
    ids=["none", "broken", "allowed", "going already", "empty selector", "malformed selector"],
)
def test_pods_protected_by_a_budget_are_reprieved_first(
    budgets: list[DisruptionBudget], expected: list[str]
) -> None:
    running = [
        pod("low", on="n0", cpu=2, priority=1, labels={"app": "db"}),
        pod("mid", on="n0", cpu=2, priority=2, labels={"app": "web"}),
    ]

    attempt = run_attempt(
        pod(cpu=2, priority=9), attempt_context([named("n0")], running, budgets=budgets)
    )

    assert victims(attempt) == expected


def test_inter_pod_affinity_is_evaluated_again_without_the_victims() -> None:
    running = [pod("db", on="n0", labels={"app": "db"}), pod("other", on="n0")]
    anti_affine = pod(priority=9, neighbours=anti_affinity_to(HOSTNAME_LABEL, "db"))

    attempt = run_attempt(anti_affine, attempt_context([named("n0")], running))

    assert victims(attempt) == ["db"]


def test_a_spread_counts_without_the_victims() -> None:
    running = [pod(f"a{index}", on="n0", labels={"app": "a"}) for index in range(2)]
    nodes = [named("n0"), node("n1", labels={HOSTNAME_LABEL: "n1"}, taints=[Taint(key="gpu")])]
    spreading = pod(priority=9, labels={"app": "a"}, neighbours=spread(HOSTNAME_LABEL))

    attempt = run_attempt(spreading, attempt_context(nodes, running))

    assert victims(attempt) == ["a0", "a1"]


def test_candidate_that_already_fits_is_an_error_without_victims() -> None:
    # The caller passes in rows that an extender rejected.
    context = attempt_context(
        [named("n0"), named("n1")], [pod(f"r{n}", on=f"n{n}") for n in range(2)]
    )

    messages = [_preemption_error(context, rows) for rows in ([0], [0, 1])]

    assert messages == [
        'preemption: expected at least one victim pod on node "n0"',
        (
            'preemption: [expected at least one victim pod on node "n0", '
            'expected at least one victim pod on node "n1"]'
        ),
    ]


def _preemption_error(context: AttemptContext, rows: list[int]) -> str:
    preemptor = pod(priority=9)
    runner = FilterRunner(
        context.framework, build_pod_info(preemptor), overlay=context.overlay, nominated={}
    )
    candidates = np.array(rows, np.intp)
    result = preempt(preemptor, runner, promising=candidates, evictable=context.evictable)
    assert result.is_error
    return result.message


# Choice of the node


def preempt_among(**pods_by_node: list[Pod]) -> SchedulingAttempt:
    """Return the attempt of a pod that needs all of any of these nodes."""
    nodes = [named(name, cpu=4) for name in pods_by_node]
    return run_attempt(
        pod(cpu=4, priority=100),
        attempt_context(nodes, [p for pods in pods_by_node.values() for p in pods]),
    )


def on(node_name: str, *priorities: int, started: str = "2026-01-01T00:00:00Z") -> list[Pod]:
    return [
        pod(f"{node_name}-{index}", on=node_name, priority=priority, started=started)
        for index, priority in enumerate(priorities)
    ]


@pytest.mark.parametrize(
    ("n0", "n1", "chosen"),
    [
        (on("n0", 5), on("n1", 3, 3), "n1"),
        (on("n0", 5, 5, 1), on("n1", 5, 1), "n1"),
        (on("n0", -(2**31), 5), on("n1", 5), "n1"),
        (on("n0", 5), on("n1", 5, started="2026-01-01T00:00:01Z"), "n1"),
        (on("n0", 5), on("n1", 5), "n0"),
        (on("n0", 5), on("n1", 5, started=""), "n1"),
    ],
    ids=["top priority", "sum", "count", "started later", "first", "not started"],
)
def test_node_with_the_cheapest_victims_is_chosen(
    n0: list[Pod], n1: list[Pod], chosen: str
) -> None:
    attempt = preempt_among(n0=n0, n1=n1)

    count = len({"n0": n0, "n1": n1}[chosen])
    assert message_of(attempt) == (
        f"found a potential placement for pod on node {chosen}, preempting {count} victims"
    )


def test_budget_violation_outweighs_victim_priority() -> None:
    running = [
        pod("low", on="n0", cpu=4, priority=1, labels={"app": "db"}),
        pod("high", on="n1", cpu=4, priority=50, labels={"app": "web"}),
    ]
    context = attempt_context([named("n0"), named("n1")], running, budgets=[budget("db")])

    attempt = run_attempt(pod(cpu=4, priority=100), context)

    assert victims(attempt) == ["high"]


# Number of candidate nodes


def test_candidate_nodes_are_limited_by_the_configuration() -> None:
    priorities = (7, 5, 6, 3)
    nodes = [named(f"n{index}") for index in range(4)]
    running = [
        pod(f"p{index}", on=f"n{index}", cpu=4, priority=priority)
        for index, priority in enumerate(priorities)
    ]
    config = FrameworkConfig(preemption=DefaultPreemptionArgs(50, 1))
    context = attempt_context(nodes, running, config=config)

    chosen = [
        victims(run_attempt(pod(cpu=4, priority=100), context, offset=offset))
        for offset in range(4)
    ]

    assert chosen == [["p1"], ["p1"], ["p3"], ["p3"]]


def test_search_continues_while_every_candidate_violates_a_budget() -> None:
    running = [
        pod("p0", on="n0", cpu=4, labels={"app": "db"}),
        pod("p1", on="n1", cpu=4, labels={"app": "db"}),
        pod("p2", on="n2", cpu=4, labels={"app": "web"}),
    ]
    config = FrameworkConfig(preemption=DefaultPreemptionArgs(0, 1))
    context = attempt_context(
        [named(f"n{index}") for index in range(3)], running, budgets=[budget("db")], config=config
    )

    attempt = run_attempt(pod(cpu=4, priority=100), context)

    assert victims(attempt) == ["p2"]


def test_profile_without_the_plugin_does_not_preempt() -> None:
    context = attempt_context(
        [named("n0")], [pod("low", on="n0", cpu=4)], config=FrameworkConfig(post_filters=())
    )

    attempt = run_attempt(pod(cpu=4, priority=9), context)

    assert attempt.post_filter is not None
    assert (attempt.post_filter.code, attempt.post_filter.message) == (
        PostFilterCode.UNSCHEDULABLE,
        "",
    )
    assert attempt.text == "0/1 nodes are available: 1 Insufficient cpu."
