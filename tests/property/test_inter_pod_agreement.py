"""Topology spread and inter-pod affinity match the reference after incremental changes."""

import numpy as np
import pytest
from hypothesis import event, given, settings
from hypothesis import strategies as st

from springtide.base.selectors import LabelSelector, LabelSelectorRequirement, label_selector
from springtide.base.taints import Taint
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import PASSES, Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import build_pod_info, referenced_label_keys
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.rejection import Rejection
from tests.support.builders.records import resources, term
from tests.support.reference import framework as reference
from tests.support.sampling import examples

NAMES = [f"n{index}" for index in range(5)]
NAMESPACES = {"default": {}, "team": {"kind": "team"}}
KEYS = st.sampled_from(["zone", "rack", HOSTNAME_LABEL])
VALUES = st.sampled_from(["a", "b"])
LABELS = st.dictionaries(st.sampled_from(["app", "tier"]), VALUES, max_size=2)
EXPRESSIONS = st.one_of(
    st.builds(
        LabelSelectorRequirement,
        key=st.sampled_from(["app", "tier"]),
        operator=st.sampled_from(["In", "NotIn"]),
        values=st.lists(VALUES, min_size=1, max_size=2).map(tuple),
    ),
    st.builds(
        LabelSelectorRequirement,
        key=st.sampled_from(["app", "tier"]),
        operator=st.sampled_from(["Exists", "DoesNotExist"]),
    ),
)
SELECTORS: st.SearchStrategy[LabelSelector] = st.builds(
    label_selector,
    st.dictionaries(st.just("app"), VALUES, max_size=1),
    st.just(()) | st.lists(EXPRESSIONS, max_size=1),
)
SPREADS = st.builds(
    SpreadConstraint,
    max_skew=st.integers(1, 2),
    topology_key=KEYS,
    is_hard=st.sampled_from([True, True, False]),
    selector=st.none() | SELECTORS,
    domains_min=st.integers(1, 3),
    honors_affinity=st.booleans(),
    honors_taints=st.booleans(),
    match_label_keys=st.sampled_from([(), ("tier",)]),
)
TERMS = st.builds(
    AffinityTerm,
    topology_key=KEYS,
    selector=st.none() | SELECTORS | SELECTORS,
    namespaces=st.sampled_from([(), (), ("team",), ("gone", "team")]),
    namespace_selector=st.sampled_from(
        [None, None, label_selector({}), label_selector({"kind": "team"})]
    ),
)
NEIGHBOURS = st.builds(
    InterPodConstraints,
    spread=st.lists(SPREADS, max_size=2).map(tuple),
    affinity=st.just(()) | st.lists(TERMS, max_size=2).map(tuple),
    anti_affinity=st.just(()) | st.lists(TERMS, max_size=2).map(tuple),
)
PODS = st.builds(
    Pod,
    namespace=st.sampled_from(["default", "default", "team", "gone"]),
    name=st.just("pending"),
    uid=st.just("pending"),
    labels=LABELS,
    is_terminating=st.sampled_from([False, False, True]),
    spec=st.builds(
        PodSpec,
        neighbours=NEIGHBOURS,
        required_node_terms=st.sampled_from([None, None, (term("zone", "In", "a"),)]),
    ),
)
NODES = st.builds(
    lambda zone, rack, name, taints: Node(
        name="",
        labels={
            key: value
            for key, value in (("zone", zone), ("rack", rack), (HOSTNAME_LABEL, name))
            if value
        },
        taints=taints,
        allocatable=resources({"pods": 99}),
    ),
    st.sampled_from(["a", "b", "c", ""]),
    st.sampled_from(["a", ""]),
    st.sampled_from(["named", "named", ""]),
    st.sampled_from([(), (), (Taint(key="gpu"),)]),
)


@st.composite
def clusters(draw: st.DrawFn) -> tuple[list[Node], list[Pod]]:
    """Draw some nodes and the pods that run on them."""
    nodes = [
        _named(draw(NODES), name) for name in NAMES[: draw(st.integers(min_value=1, max_value=5))]
    ]
    running = [
        _on(draw(PODS), draw(st.sampled_from(nodes)).name, f"running-{index}")
        for index in range(draw(st.integers(0, 8)))
    ]
    return nodes, running


def _named(node: Node, name: str) -> Node:
    labels = {key: name if key == HOSTNAME_LABEL else value for key, value in node.labels.items()}
    return Node(name=name, labels=labels, taints=node.taints, allocatable=node.allocatable)


def _on(pod: Pod, node: str, uid: str) -> Pod:
    return Pod(
        namespace=pod.namespace,
        name=uid,
        uid=uid,
        labels=pod.labels,
        is_terminating=pod.is_terminating,
        spec=pod.spec,
        node_name=node,
    )


def ledger_of(nodes: list[Node], running: list[Pod]) -> Ledger:
    ledger = Ledger()
    ledger.namespaces = NAMESPACES
    for node in nodes:
        ledger.add_node(node)
    for pod in running:
        ledger.hold(_holding(pod, ledger))
    return ledger


def _holding(pod: Pod, ledger: Ledger) -> Holding:
    row = ledger.rows[pod.node_name]
    return Holding(uid=pod.uid, row=row, amounts=(("pods", 1),), indexed_pod=to_indexed_pod(pod))


@settings(max_examples=examples(300))
@given(clusters(), PODS)
def test_vectorized_filters_match_the_reference(
    cluster: tuple[list[Node], list[Pod]], pending: Pod
) -> None:
    nodes, running = cluster
    framework, ledger = Framework(), ledger_of(nodes, running)
    expected = reference.verdicts(pending, nodes, running, FrameworkConfig(), namespaces=NAMESPACES)

    prepared = framework.prepare(build_pod_info(pending, with_identity=True), ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(ledger.count))

    for node, code, bits, is_final in zip(
        nodes,
        verdicts.rule.tolist(),
        verdicts.detail.tolist(),
        verdicts.unresolvable.tolist(),
        strict=True,
    ):
        rejection = None if code == PASSES else framework.rejection(prepared, code, bits, is_final)
        event("passes" if rejection is None else rejection.text)
        assert _status(rejection) == expected[node.name]
    ledger.check()


CONFIGS = [
    FrameworkConfig(),
    FrameworkConfig(disabled=frozenset({"PodTopologySpread"})),
    FrameworkConfig(disabled=frozenset({"InterPodAffinity"})),
    FrameworkConfig(pre_filters=frozenset({"NodeResourcesFit"})),
]


@settings(max_examples=examples(150))
@given(clusters(), PODS, st.sampled_from(CONFIGS))
def test_candidates_from_a_shared_table_equal_those_of_the_own_table(
    cluster: tuple[list[Node], list[Pod]], pending: Pod, config: FrameworkConfig
) -> None:
    ledger = ledger_of(*cluster)
    tables = ClassTables(ledger, Framework(config), {})
    pod_class = PodClassifier({}, keys=frozenset({"app", "tier"})).classify(pending)
    allowed = np.arange(ledger.count) != 1

    _, rows = tables.candidates_among(pod_class, allowed)

    assert rows.tolist() == [row for row in tables.candidates(pod_class) if allowed[row]]


@pytest.mark.exhaustive
@settings(max_examples=examples(150))
@given(clusters(), st.lists(PODS, min_size=1, max_size=3), st.data())
def test_tables_match_the_reference_after_holds_forks_and_reverts(
    cluster: tuple[list[Node], list[Pod]], pending: list[Pod], data: st.DataObject
) -> None:
    nodes, running = cluster
    overlay = Overlay(ledger_of(nodes, running))
    tables = ClassTables(overlay.ledger, Framework(), {})
    specs = [pod.spec for pod in (*pending, *running)]
    classifier = PodClassifier({}, keys=referenced_label_keys(specs) or frozenset())
    placed: list[list[Pod]] = [[]]

    for _ in range(data.draw(st.integers(1, 6))):
        match data.draw(st.sampled_from(["fork", "revert", "commit", "hold", "hold", "look"])):
            case "fork":
                overlay.fork()
                placed.append(list(placed[-1]))
            case "revert" if overlay.depth:
                overlay.revert()
                placed.pop()
            case "commit" if overlay.depth:
                overlay.commit()
                placed[-2:] = [placed[-1]]
            case "look":
                tables.table(classifier.classify(data.draw(st.sampled_from(pending))))
            case _:
                number = sum(map(len, placed))
                pod = data.draw(PODS)
                bound = _on(pod, data.draw(st.sampled_from(nodes)).name, f"new-{number}")
                if bound.uid not in overlay.ledger.holdings:
                    overlay.hold(_holding(bound, overlay.ledger))
                    placed[-1].append(bound)

    for pending_pod in pending:
        pod_class = classifier.classify(pending_pod)
        pods = [*running, *placed[-1]]
        if referenced_label_keys(pod.spec for pod in pods) != referenced_label_keys(
            pod.spec for pod in running
        ):
            # What was placed reads labels that the classes may lack.
            pod_class = PodClassifier({}, keys=frozenset({"app", "tier"})).classify(pending_pod)
        expected = reference.verdicts(
            pending_pod, nodes, pods, FrameworkConfig(), namespaces=NAMESPACES
        )
        for row, node in enumerate(nodes):
            result = tables.place(pod_class, row)
            rejection = result if isinstance(result, Rejection) else None
            assert _status(rejection) == expected[node.name]
    overlay.ledger.check()


def _status(rejection: Rejection | None) -> reference.Status | None:
    if rejection is None:
        return None
    return rejection.rule, rejection.is_unresolvable, rejection.reasons
