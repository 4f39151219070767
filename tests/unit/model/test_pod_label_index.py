"""The pod label index and its incremental counts."""

from springtide.base.selectors import EVERYTHING, Selector, compile_selector, label_selector
from springtide.model.ledger import Holding, Ledger
from springtide.model.pod_label_index import (
    QUERIES_MAX,
    IndexedPod,
    PodQuery,
    PodScope,
    make_indexed_pod,
    select_labels,
    to_indexed_pod,
)
from tests.support.builders.records import anti_affinity_to, node, pod

APP_A = compile_selector(label_selector({"app": "a"}))


def indexed(
    app: str = "a", *, namespace: str = "default", is_terminating: bool = False
) -> IndexedPod:
    spec = pod(neighbours=anti_affinity_to("zone", app)).spec
    return make_indexed_pod(namespace, (("app", app),), spec, is_terminating=is_terminating)


def ledger_of(*pods: IndexedPod) -> Ledger:
    ledger = Ledger()
    for index, indexed_pod in enumerate(pods):
        row = ledger.add_node(node(f"node-{index}"))
        ledger.hold(Holding(uid=f"pod-{index}", row=row, indexed_pod=indexed_pod))
    return ledger


def query(selector: Selector = APP_A, *namespaces: str, with_terminating: bool = True) -> PodQuery:
    scope = PodScope(selector, frozenset(namespaces) if namespaces else None)
    return PodQuery((scope,), with_terminating=with_terminating)


def counted(ledger: Ledger, pod_query: PodQuery) -> list[int]:
    counts: list[int] = ledger.pod_index.match_counts(pod_query)[: ledger.count].tolist()
    return counts


def test_query_counts_the_pods_of_each_row() -> None:
    ledger = ledger_of(
        indexed(), indexed("b"), indexed(namespace="x"), indexed(is_terminating=True)
    )

    assert counted(ledger, query()) == [1, 0, 1, 1]
    assert counted(ledger, query(EVERYTHING, "x")) == [0, 0, 1, 0]
    assert counted(ledger, query(with_terminating=False)) == [1, 0, 1, 0]


def test_version_changes_only_with_cached_counts_or_anti_affinity() -> None:
    ledger = ledger_of(indexed())
    counted(ledger, query())
    versions = [ledger.pod_index.version]

    for uid, indexed_pod in (
        ("asked about", IndexedPod(namespace="default", labels=(("app", "a"),))),
        ("not asked about", IndexedPod(namespace="default", labels=(("app", "b"),))),
        ("repelling", indexed("b")),
    ):
        ledger.hold(Holding(uid=uid, row=0, indexed_pod=indexed_pod))
        versions.append(ledger.pod_index.version)

    initial, after_match, after_mismatch, after_anti_affinity = versions
    assert initial != after_match
    assert after_match == after_mismatch
    assert after_mismatch != after_anti_affinity


def test_counts_track_added_and_released_pods() -> None:
    ledger = ledger_of(indexed(), indexed("b"))
    counted(ledger, query())

    ledger.hold(Holding(uid="new", row=1, indexed_pod=indexed()))
    with_new = counted(ledger, query())
    ledger.release("pod-0")

    assert with_new == [1, 1]
    assert counted(ledger, query()) == [0, 1]
    ledger.check()


def test_counts_track_rows_beyond_the_initial_capacity() -> None:
    ledger = ledger_of(indexed())
    counted(ledger, query())

    for index in range(200):
        ledger.add_node(node(f"late-{index}"))
    ledger.hold(Holding(uid="late", row=200, indexed_pod=indexed()))

    assert sum(counted(ledger, query())) == 2
    ledger.check()


def test_evicted_queries_are_recomputed() -> None:
    ledger = ledger_of(indexed(), indexed("b"))
    counted(ledger, query())
    for index in range(QUERIES_MAX):
        counted(ledger, query(EVERYTHING, f"team-{index}"))

    ledger.hold(Holding(uid="new", row=1, indexed_pod=indexed()))

    assert counted(ledger, query()) == [1, 1]
    assert counted(ledger, query(EVERYTHING, "team-0")) == [0, 0]
    ledger.check()


def test_hold_all_updates_the_index() -> None:
    ledger = ledger_of(indexed("b"))

    ledger.hold_all([Holding(uid=str(index), row=0, indexed_pod=indexed()) for index in range(3)])

    assert counted(ledger, query()) == [3]
    ledger.check()


def test_anti_affinity_terms_are_tracked_while_a_pod_has_them() -> None:
    ledger = ledger_of(indexed(), indexed())
    (code,) = ledger.pod_index.anti_affinity_counts

    ledger.release("pod-0")
    remaining = dict(ledger.pod_index.anti_affinity_counts[code])
    ledger.release("pod-1")

    assert remaining == {1: 1}
    assert ledger.pod_index.anti_affinity_counts == {}


def test_term_without_namespaces_matches_the_namespace_of_its_pod() -> None:
    (term,) = indexed(namespace="x").anti_affinity

    assert term.matches("x", {"app": "a"}, {})
    assert not term.matches("default", {"app": "a"}, {})
    assert not term.matches("x", {"app": "b"}, {})


def test_only_labels_that_are_read_are_indexed() -> None:
    labelled = pod(labels={"z": "1", "app": "a"})

    assert select_labels(labelled, None) == (("app", "a"), ("z", "1"))
    assert to_indexed_pod(labelled, frozenset({"app"})).labels == (("app", "a"),)
