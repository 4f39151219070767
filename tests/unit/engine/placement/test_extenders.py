"""Extender order, chaining, failures and caching."""

from collections.abc import Callable, Sequence

from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.extenders import (
    FAILURE,
    RULE,
    ExtenderChain,
    ExtenderFailure,
    ExtenderQuery,
    ExtenderResult,
)
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.ledger import Holding, Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from tests.support.builders.records import node, pod

Responder = Callable[[ExtenderQuery], ExtenderResult | ExtenderFailure]


class FakeExtender:
    """An in-process extender with scripted results that records its calls."""

    def __init__(
        self, respond: Responder, *, name: str = "e", is_ignorable: bool = False, resource: str = ""
    ) -> None:
        self.calls: list[tuple[str, ...]] = []
        self.name = name
        self.is_ignorable = is_ignorable
        self._respond = respond
        self._resource = resource

    def is_interested(self, spec: PodSpec) -> bool:
        """Return whether a container requests the resource, if there is one."""
        names = {name for container in spec.containers for name, _ in container.requests}
        return not self._resource or self._resource in names

    def filter(self, queries: Sequence[ExtenderQuery]) -> list[ExtenderResult | ExtenderFailure]:
        self.calls += [query.nodes for query in queries]
        return [self._respond(query) for query in queries]


def keeping(*names: str) -> Responder:
    return lambda query: ExtenderResult(kept=[name for name in query.nodes if name in names])


def failing(text: str = "boom") -> Responder:
    return lambda _: ExtenderFailure(text=text)


def class_of(subject: Pod | None = None) -> PodClass:
    return PodClassifier({}, extender_key=lambda pod: f"looks of {pod.name}").classify(
        subject or pod()
    )


def run_chain(members: Sequence[FakeExtender], *nodes: str) -> list[Rejection | None]:
    return ExtenderChain(members).filter(class_of(), nodes)


def texts(rejections: Sequence[Rejection | None]) -> list[str]:
    return ["" if rejection is None else rejection.text for rejection in rejections]


def test_each_extender_sees_the_nodes_that_the_previous_one_kept() -> None:
    first, second = FakeExtender(keeping("a", "b"), name="1"), FakeExtender(keeping("b"), name="2")

    rejections = run_chain([first, second], "a", "b", "c")

    assert second.calls == [("a", "b")]
    assert texts(rejections) == [
        "node(s) filtered out by extender 2",
        "",
        "node(s) filtered out by extender 1",
    ]


def test_extender_is_not_called_without_nodes() -> None:
    second = FakeExtender(keeping("a"))

    rejections = run_chain([FakeExtender(keeping()), second], "a")

    assert second.calls == []
    assert rejections[0] is not None


def test_ignorable_extenders_are_called_last() -> None:
    order: list[str] = []

    def recording(name: str) -> Responder:
        def respond(query: ExtenderQuery) -> ExtenderResult:
            order.append(name)
            return ExtenderResult(kept=query.nodes)

        return respond

    run_chain(
        [
            FakeExtender(recording("a"), is_ignorable=True),
            FakeExtender(recording("b")),
            FakeExtender(recording("c"), is_ignorable=True),
            FakeExtender(recording("d")),
        ],
        "n",
    )

    assert order == ["b", "d", "a", "c"]


def test_node_order_of_a_result_is_ignored() -> None:
    second = FakeExtender(keeping("a", "b"))

    run_chain([FakeExtender(lambda _: ExtenderResult(kept=["b", "a"])), second], "a", "b")

    assert second.calls == [("a", "b")]


def test_reasons_are_kept_and_the_unresolvable_one_wins() -> None:
    result = ExtenderResult(
        kept=["d"],
        failed={"a": "no licence", "b": "quota", "d": "kept all the same"},
        unresolvable={"b": "wrong rack", "c": ""},
    )

    rejections = run_chain([FakeExtender(lambda _: result, name="lic")], "a", "b", "c", "d")

    assert rejections == [
        Rejection(rule=RULE, reasons=("no licence",), detail="from extender lic"),
        Rejection(
            rule=RULE, reasons=("wrong rack",), is_unresolvable=True, detail="from extender lic"
        ),
        Rejection(
            rule=RULE, reasons=("node(s) filtered out by extender lic",), is_unresolvable=True
        ),
        None,
    ]


def test_a_failure_that_may_be_ignored_keeps_the_nodes_and_is_counted() -> None:
    failed, last = (
        FakeExtender(failing(), is_ignorable=True),
        FakeExtender(keeping("a"), is_ignorable=True),
    )
    extenders = ExtenderChain([failed, last])

    rejections = extenders.filter(class_of(), ["a", "b"])

    assert last.calls == [("a", "b")]
    assert texts(rejections) == ["", "node(s) filtered out by extender e"]
    assert extenders.failures[failed] == {ExtenderFailure(text="boom"): 1}
    assert not extenders.failures[last]


def test_non_ignorable_failure_affects_only_its_pod_class() -> None:
    def respond(query: ExtenderQuery) -> ExtenderResult | ExtenderFailure:
        return (
            ExtenderFailure(text="boom")
            if "bad" in query.extender_key
            else ExtenderResult(kept=["a"])
        )

    last = FakeExtender(keeping("a"))
    extenders = ExtenderChain([FakeExtender(respond, name="first"), last])

    bad = extenders.filter(class_of(pod("bad")), ["a", "b"])
    again = extenders.filter(class_of(pod("bad")), ["c"])
    good = extenders.filter(class_of(pod("good")), ["a"])

    failure = Rejection(rule=FAILURE, reasons=("boom",), detail="from extender first")
    assert bad == [failure, failure]
    assert again == [failure]
    assert good == [None]
    assert last.calls == [("a",)]


def test_unknown_node_in_the_result_fails_the_call() -> None:
    rejections = run_chain(
        [FakeExtender(lambda _: ExtenderResult(kept=["a", "x"]), name="http://e")], "a"
    )

    text = (
        'extender "http://e" claims a filtered node "x" which is not found in the input node list'
    )
    assert rejections == [Rejection(rule=FAILURE, reasons=(text,))]


def test_duplicate_node_in_the_result_fails_the_call() -> None:
    rejections = run_chain(
        [FakeExtender(lambda _: ExtenderResult(kept=["a", "a"]), name="http://e")], "a"
    )

    assert texts(rejections) == ['extender "http://e" returns the node "a" twice']


def test_uninterested_extender_is_not_called() -> None:
    extender = FakeExtender(keeping(), resource="example.com/licence")

    rejections = run_chain([extender], "a")

    assert rejections == [None]
    assert extender.calls == []


def test_each_pod_and_node_pair_is_queried_once() -> None:
    extender = FakeExtender(keeping("a", "c"))
    extenders = ExtenderChain([extender])

    extenders.prefetch([(class_of(pod("p")), ["a", "b"]), (class_of(pod("q")), ["a"])])
    rejections = extenders.filter(class_of(pod("p")), ["c", "b", "a", "b"])

    assert extender.calls == [("a", "b"), ("a",), ("c",)]
    rejected = "node(s) filtered out by extender e"
    assert texts(rejections) == ["", rejected, "", rejected]


# In the tables


def holding_on(tables: ClassTables, name: str, *, cpu: int = 4) -> Holding:
    return Holding(
        uid=f"on {name}", row=tables.ledger.rows[name], amounts=(("cpu", cpu * 1000), ("pods", 1))
    )


def build_tables(extender: FakeExtender, *names: str) -> ClassTables:
    ledger = Ledger()
    for name in names:
        ledger.add_node(node(name, cpu=4, pods=10))
    return ClassTables(ledger, Framework(), {}, extenders=ExtenderChain([extender]))


def test_only_nodes_that_pass_other_filters_are_queried() -> None:
    extender = FakeExtender(keeping("a"))
    tables = build_tables(extender, "a", "b", "c")
    tables.ledger.hold(holding_on(tables, "b"))

    candidates = tables.candidates(class_of(pod(cpu=2)))

    assert candidates.tolist() == [0]
    assert extender.calls == [("a", "c")]
    assert tables.rejection(class_of(pod(cpu=2)), 1).text == "Insufficient cpu"


def test_cached_result_survives_placements_on_the_node() -> None:
    extender = FakeExtender(keeping("a"))
    tables = build_tables(extender, "a", "b")
    pod_class = class_of(pod(cpu=1))
    before = tables.candidates(pod_class).tolist()

    for name in ("a", "b"):
        tables.ledger.hold(holding_on(tables, name, cpu=1))
    after = tables.candidates(pod_class).tolist()

    assert before == after == [0]
    assert extender.calls == [("a", "b")]


def test_node_is_queried_once_its_capacity_is_freed() -> None:
    extender = FakeExtender(keeping("b"))
    tables = build_tables(extender, "a", "b")
    tables.ledger.hold(holding_on(tables, "b"))
    pod_class = class_of(pod(cpu=1))
    before = tables.candidates(pod_class).tolist()

    tables.ledger.release("on b")

    assert before == []
    assert tables.candidates(pod_class).tolist() == [1]
    assert extender.calls == [("a",), ("b",)]


def test_template_copies_share_a_query_and_a_reused_row_does_not() -> None:
    extender = FakeExtender(keeping("template"))
    tables = build_tables(extender)
    overlay = Overlay(tables.ledger)
    pod_class = class_of(pod(cpu=1))

    with overlay.trial():
        for name in ("new-1", "new-2"):
            overlay.add_node(node("template", cpu=4, pods=10), name=name)
        copies = tables.candidates(pod_class).tolist()
    with overlay.trial():
        overlay.add_node(node("other", cpu=4, pods=10))
        other = tables.candidates(pod_class).tolist()

    assert (copies, other) == ([0, 1], [])
    assert extender.calls == [("template",), ("other",)]


def test_prefetch_queries_several_classes_together() -> None:
    extender = FakeExtender(keeping("a"))
    tables = build_tables(extender, "a")
    classes = [class_of(pod("p", cpu=1)), class_of(pod("q", cpu=2))]

    tables.prefetch(classes)
    placements = [tables.place(pod_class, 0) for pod_class in classes]

    assert extender.calls == [("a",), ("a",)]
    assert all(isinstance(placement, Placement) for placement in placements)
