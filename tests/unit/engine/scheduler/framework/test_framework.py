"""Filter plugin order and PreFilter results."""

import numpy as np
import pytest

from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.base.taints import Taint
from springtide.engine.scheduler.framework.framework import (
    OUTSIDE,
    Framework,
    FrameworkConfig,
    PreFilterState,
)
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginScope,
    PreFilterResult,
    select_rows,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo, build_pod_info
from springtide.engine.scheduler.framework.pre_filter import PreFilterBuilder
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from tests.support.harness.filter_plugins import (
    container,
    filter_node,
    filter_nodes,
    large_node,
    ledger_of,
    pod,
    resolvable,
    resource_list,
    unresolvable,
)


class StubPlugin:
    """A stub plugin with only a name and declared inputs."""

    def __init__(self, name: str, scope: PluginScope = PluginScope.NODE) -> None:
        self.name = name
        self.scope = scope

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        return SKIPPED


def builder_with(*plugins: StubPlugin) -> PreFilterBuilder:
    builder = PreFilterBuilder()
    for plugin in plugins:
        builder.add_plugin(plugin)
    return builder


def build_state(builder: PreFilterBuilder) -> PreFilterState:
    return builder.build(first_usage_code=0)


def pinned_to(node: str) -> PodSpec:
    field = NodeSelectorRequirement(key="metadata.name", operator="In", values=(node,))
    return PodSpec(required_node_terms=(NodeSelectorTerm(fields=(field,)),))


def test_plugins_are_in_the_order_of_kube_scheduler() -> None:
    assert [plugin.name for plugin in Framework().plugins] == [
        "NodeName",
        "NodeUnschedulable",
        "TaintToleration",
        "NodeAffinity",
        "NodePorts",
        "NodeResourcesFit",
        "VolumeRestrictions",
        "NodeVolumeLimits",
        "VolumeBinding",
        "VolumeZone",
        "PodTopologySpread",
        "InterPodAffinity",
        "DynamicResources",
        "NodeDeclaredFeatures",
    ]


def test_first_rejecting_plugin_gives_the_reason() -> None:
    node = Node(name="node", is_unschedulable=True, taints=(Taint(key="gpu"),))

    rejection = filter_node(PodSpec(node_selector=(("zone", "a"),)), node)

    assert rejection == unresolvable("NodeUnschedulable", "node(s) were unschedulable")


def test_disabled_plugin_skips_filter_but_still_restricts_nodes() -> None:
    config = FrameworkConfig(disabled=frozenset({"NodeName", "NodeUnschedulable"}))
    nodes = [
        Node(name="a", is_unschedulable=True, allocatable=resource_list({"pods": 9})),
        large_node("b"),
    ]

    assert filter_nodes(pod(on="a"), nodes, config=config) == [
        None,
        unresolvable("", "node(s) didn't satisfy plugin(s) [NodeName]"),
    ]


def test_plugins_that_name_different_nodes_reject_all_nodes() -> None:
    rejections = filter_nodes(pod(pinned_to("b"), on="a"), [large_node("a"), large_node("b")])

    text = "node(s) didn't satisfy plugin(s) [NodeAffinity NodeName] simultaneously"
    assert rejections == [unresolvable("", text)] * 2


def test_plugins_that_name_the_same_node_are_both_reported_for_other_nodes() -> None:
    rejections = filter_nodes(pod(pinned_to("a"), on="a"), [large_node("a"), large_node("b")])

    text = "node(s) didn't satisfy plugin(s) [NodeAffinity NodeName]"
    assert rejections == [None, unresolvable("", text)]


def test_missing_named_node_excludes_all_other_nodes() -> None:
    ledger = ledger_of([large_node("a")])
    framework = Framework()

    prepared = framework.prepare(build_pod_info(pod(on="gone")), ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(1))

    assert prepared.rejection is None
    assert verdicts.rule.tolist() == [OUTSIDE]


def test_check_can_evaluate_a_row_that_prefilter_excluded() -> None:
    ledger = ledger_of([large_node("a"), large_node("b")])
    check = dict(Framework().prepare(build_pod_info(pod(on="a")), ledger).node_checks)[2]

    result = check.evaluate(ledger, select_rows(np.arange(2)))

    assert result is not None
    assert result.rejected.tolist() == [False, True]
    assert check.reasons(1) == ("node(s) didn't match the requested node name",)


def test_only_node_scoped_rejections_are_permanent() -> None:
    framework = Framework()
    codes = np.arange(9, dtype=np.uint8)

    permanent = framework.is_permanent(codes)

    assert permanent.tolist() == [False, True, True, True, True, True, False, False, False]


def test_sparse_remaining_rows_are_evaluated_like_all_rows() -> None:
    used = PodSpec(containers=(container({"cpu": 4}),))
    full = Node(name="full", labels={"zone": "a"}, allocatable=resource_list({"cpu": 4, "pods": 9}))
    nodes = [*(large_node(f"other-{index}") for index in range(9)), full]

    when_empty = filter_nodes(
        pod(PodSpec(containers=used.containers, node_selector=(("zone", "a"),))), nodes
    )
    when_full = filter_nodes(
        pod(PodSpec(containers=used.containers, node_selector=(("zone", "a"),))),
        nodes,
        [pod(used, name="running", on="full")],
    )

    assert when_empty[-1] is None
    assert when_full[-1] == resolvable("NodeResourcesFit", "Insufficient cpu")


def test_evaluating_no_rows_returns_no_verdicts() -> None:
    ledger = ledger_of([large_node()])
    framework = Framework()
    prepared = framework.prepare(build_pod_info(pod()), ledger)

    verdicts = framework.evaluate(prepared, ledger, np.zeros(0, np.intp))

    assert len(verdicts.rule) == 0


def test_only_an_unresolvable_rejection_aborts_prefilter() -> None:
    builder = builder_with(StubPlugin("First"))

    builder.reject(Rejection(rule="First", reasons=("try eviction",)))
    was_aborted = builder.is_aborted
    builder.reject(Rejection(rule="Second", reasons=("hopeless",), is_unresolvable=True))

    assert not was_aborted
    assert builder.is_aborted
    assert build_state(builder).rejection == unresolvable("Second", "hopeless")


def test_prefilter_rejection_applies_to_every_row() -> None:
    rejection = Rejection(rule="Any", reasons=("try eviction",))
    builder = builder_with(StubPlugin("Any"))
    builder.reject(rejection)
    framework, ledger = Framework(), ledger_of([large_node()])

    prepared = build_state(builder)
    verdicts = framework.evaluate(prepared, ledger, np.arange(1))

    assert verdicts.rule.tolist() == [OUTSIDE]
    assert verdicts.unresolvable.tolist() == [False]
    assert framework.rejection(prepared, OUTSIDE, 1, unresolvable=False) is rejection


def test_plugin_that_excludes_all_nodes_is_named_alone() -> None:
    builder = builder_with(StubPlugin("Any"))

    builder.restrict(StubPlugin("Any"), frozenset())

    expected = unresolvable("", "node(s) didn't satisfy plugin Any")
    assert build_state(builder).rejection == expected


def test_plugin_error_aborts_prefilter() -> None:
    builder = builder_with(StubPlugin("Any"))
    framework, ledger = Framework(), ledger_of([large_node()])

    builder.fail(StubPlugin("Any"), "no selector")
    prepared = build_state(builder)

    assert builder.is_aborted
    assert prepared.error == 'running PreFilter plugin "Any": no selector'
    assert framework.evaluate(prepared, ledger, np.arange(1)).rule.tolist() == [OUTSIDE]


@pytest.mark.parametrize(
    ("scope", "is_stable"),
    [(PluginScope.NODE, True), (PluginScope.USAGE, True), (PluginScope.CLUSTER, False)],
)
def test_cluster_scoped_result_is_not_stable(scope: PluginScope, *, is_stable: bool) -> None:
    assert build_state(builder_with(StubPlugin("Any", scope))).is_stable == is_stable


def test_pod_info_has_labels_only_with_identity() -> None:
    spec = PodSpec()
    labelled = Pod(namespace="team", name="a", uid="a", spec=spec, labels={"z": "1", "a": "2"})

    assert build_pod_info(labelled) == PodInfo(spec=spec)
    assert build_pod_info(labelled, with_identity=True) == PodInfo(
        spec=spec, namespace="team", labels=(("a", "2"), ("z", "1"))
    )


def test_ports_and_resources_may_change_after_prefilter() -> None:
    spec = PodSpec(containers=(container({"vendor.io/new": 1}),))
    framework, ledger = Framework(), ledger_of([large_node("old")])
    prepared = framework.prepare(build_pod_info(pod(spec)), ledger)

    before = framework.evaluate(prepared, ledger, np.arange(1)).rule.tolist()
    ledger.add_node(Node(name="new", allocatable=resource_list({"pods": 9, "vendor.io/new": 1})))
    after = framework.evaluate(prepared, ledger, np.arange(2)).rule.tolist()

    assert before == [7]
    assert after == [7, 0]
