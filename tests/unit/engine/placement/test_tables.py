"""Class tables cache results and refresh only changed nodes."""

import pytest
from msgspec import Struct
from msgspec.structs import replace

from springtide.base.selectors import label_selector
from springtide.base.taints import Taint
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.table import EXACT, FITS
from springtide.engine.placement.tables import TABLES_MIN, ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.device import Device, DeviceShare, DeviceView, Inventory, MigPlacement
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints
from springtide.model.rejection import Rejection
from tests.support.builders.records import card, cards, mig_card, node, pod, spread
from tests.support.harness.estimator import FAMILIES, tables_of


def class_of(subject: Pod) -> PodClass:
    return PodClassifier(FAMILIES).classify(subject)


def ledger_of(*nodes: tuple[Node, tuple[Device, ...]]) -> Ledger:
    ledger = Ledger()
    for existing, devices in nodes:
        inventories = {"NVIDIA": Inventory("NVIDIA", devices)} if devices else {}
        ledger.add_node(existing, inventories)
    return ledger


def rejection_on(tables: ClassTables, pod_class: PodClass, row: int) -> Rejection:
    rejection = tables.place(pod_class, row)
    assert isinstance(rejection, Rejection)
    assert tables.rejection(pod_class, row) == rejection
    return rejection


# Candidates and placements


def test_candidates_are_the_rows_that_fit_in_order() -> None:
    tables = tables_of(ledger_of(*[(node(f"n{cpu}", cpu=cpu), ()) for cpu in (1, 4, 2)]))

    assert tables.candidates(class_of(pod(cpu=2))).tolist() == [1, 2]


def test_placement_lists_the_allocated_devices() -> None:
    tables = tables_of(ledger_of((node(), cards(2))))

    placement = tables.place(class_of(pod(gpu=1, gpumem=5000)), 0)

    assert isinstance(placement, Placement)
    ((family, (share,)),) = placement.shares
    assert (family, share.memory_mib, share.slots) == ("NVIDIA", 5000, 1)
    assert placement.allocations[0].family == "NVIDIA"


def test_what_a_placed_pod_holds_fits_its_placement() -> None:
    ledger = ledger_of((node(), cards(1)))
    pod_class = class_of(pod(cpu="500m", gpu=1, gpumem=5000, ports=[80]))
    placement = tables_of(ledger).place(pod_class, 0)
    assert isinstance(placement, Placement)

    holding = holding_of("uid", pod_class, placement)

    assert (holding.uid, holding.row, holding.shares) == ("uid", 0, placement.shares)
    assert dict(holding.amounts)["pods"] == 1
    assert dict(holding.amounts)["cpu"] == 500
    assert [port.port for port in holding.ports] == [80]


def test_the_first_row_that_takes_the_pod_is_found() -> None:
    tables = tables_of(ledger_of((node("a", cpu=1), ()), (node("b"), ()), (node("c"), ())))
    pod_class = class_of(pod(cpu=2))

    first = tables.first_fit(pod_class, [0, 2, 1])

    assert first is not None
    assert first.row == 2
    assert tables.first_fit(pod_class, [0]) is None


def test_equal_device_placements_are_computed_once() -> None:
    tables = tables_of(ledger_of((node("a"), cards(1)), (node("b"), cards(1))))
    pod_class = class_of(pod(gpu=1, gpumem=5000))

    first, second = tables.place(pod_class, 0), tables.place(pod_class, 1)

    assert isinstance(first, Placement)
    assert isinstance(second, Placement)
    assert first.allocations[0] is second.allocations[0]


# Rejections


def test_framework_rejects_first_with_all_its_reasons() -> None:
    tables = tables_of(ledger_of((node(cpu=1, memory="1Gi"), cards(1))))

    rejection = rejection_on(tables, class_of(pod(cpu=2, memory="2Gi", gpu=1, gpumem=99999)), 0)

    assert rejection == Rejection(
        rule="NodeResourcesFit",
        reasons=("Insufficient cpu", "Insufficient memory"),
        is_unresolvable=True,
    )


def test_untolerated_taint_is_rejected_by_the_framework() -> None:
    tables = tables_of(ledger_of((node(taints=[Taint(key="gpu")]), cards(1))))

    rejection = rejection_on(tables, class_of(pod(gpu=1)), 0)

    assert (rejection.rule, rejection.text) == (
        "TaintToleration",
        "node(s) had untolerated taint(s)",
    )


def test_node_without_registration_is_rejected_as_unregistered() -> None:
    tables = tables_of(ledger_of((node("plain"), ()), (node("gpu"), cards(1))))

    rejection = rejection_on(tables, class_of(pod(gpu=1)), 0)

    assert (rejection.rule, rejection.text) == ("NVIDIA", "node unregistered")


def test_cluster_without_devices_is_rejected_as_unregistered() -> None:
    tables = tables_of(ledger_of((node("plain"), ())))

    assert rejection_on(tables, class_of(pod(gpu=1)), 0).text == "node unregistered"


def test_devices_that_are_too_small_are_counted() -> None:
    tables = tables_of(ledger_of((node(), cards(2, memory=1000))))

    rejection = rejection_on(tables, class_of(pod(gpu=1, gpumem=5000)), 0)

    assert rejection.text == "2/2 CardInsufficientMemory"


def test_closed_row_is_rejected_with_its_reason() -> None:
    ledger = ledger_of((node(), cards(1)))
    ledger.close(0, "NVIDIA", "a", "allocation unreadable")
    ledger.close(0, "NVIDIA", "b", "allocation unreadable")
    tables = tables_of(ledger)

    rejection = rejection_on(tables, class_of(pod(gpu=1)), 0)

    assert rejection == Rejection(rule="NVIDIA", reasons=("allocation unreadable",))
    assert isinstance(tables.place(class_of(pod()), 0), Placement)


def test_invalid_request_is_rejected_on_every_node() -> None:
    tables = tables_of(ledger_of((node(), cards(1)), (node("plain"), ())))
    pod_class = class_of(pod(gpu=1, others={"nvidia.com/gpumem": "500m"}))

    rejections = {rejection_on(tables, pod_class, row) for row in (0, 1)}

    assert rejections == {pod_class.rejection}


def test_reused_row_is_reevaluated() -> None:
    ledger = ledger_of((node("a"), ()), (node("b", is_unschedulable=True), ()))
    tables = tables_of(ledger)
    pod_class = class_of(pod())
    assert tables.candidates(pod_class).tolist() == [0]

    ledger.drop_last_node()
    ledger.add_node(node("c"))

    assert tables.candidates(pod_class).tolist() == [0, 1]


# Exactness


def full_mig(ledger: Ledger) -> None:
    """Leave slices free that no legal placement uses."""
    occupied = tuple(MigPlacement(start, 1) for start in (0, 1, 2, 3, 4))
    share = DeviceShare(position=0, memory_mib=5 * 5120, occupied=occupied)
    ledger.hold(Holding(uid="holder", row=0, shares=(("NVIDIA", (share,)),)))


def test_approximate_fit_is_checked_exactly_and_cached() -> None:
    ledger = ledger_of((node(), (mig_card(),)))
    full_mig(ledger)
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=1, gpumem=10000))
    assert tables.candidates(pod_class).tolist() == [0]

    rejection = rejection_on(tables, pod_class, 0)

    assert rejection.rule == "NVIDIA"
    assert tables.table(pod_class).code[0] == EXACT
    assert tables.candidates(pod_class).tolist() == []


def test_rejection_without_a_vector_reason_comes_from_exact_placement() -> None:
    devices = (card("GPU-0", numa=0, memory=1000), card("GPU-1", numa=1))
    ledger = ledger_of((node(), devices))
    tables = tables_of(ledger)
    bound = pod(gpu=2, gpumem=5000, annotations={"nvidia.com/numa-bind": "true"})
    pod_class = class_of(bound)

    rejection = rejection_on(tables, pod_class, 0)

    assert rejection == FAMILIES["NVIDIA"].place(pod_class.device_requests[0], view_of(ledger))
    assert tables.table(pod_class).exact == {0: rejection}


def view_of(ledger: Ledger) -> DeviceView:
    view = ledger.view(0, "NVIDIA")
    assert view is not None
    return view


def test_exact_rejection_is_invalidated_when_its_row_changes() -> None:
    ledger = ledger_of((node(), (mig_card(),)))
    full_mig(ledger)
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=1, gpumem=10000))
    rejection_on(tables, pod_class, 0)

    ledger.release("holder")

    assert tables.candidates(pod_class).tolist() == [0]
    assert isinstance(tables.place(pod_class, 0), Placement)
    assert tables.table(pod_class).exact == {}


# Staying up to date


def test_cached_rejection_survives_adding_a_node_with_more_devices() -> None:
    ledger = ledger_of((node("narrow"), cards(1)))
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=1, gpumem=90000))
    before = rejection_on(tables, pod_class, 0)

    ledger.add_node(node("wide"), {"NVIDIA": Inventory("NVIDIA", cards(4))})

    assert rejection_on(tables, pod_class, 1).reasons == ("4/4 CardInsufficientMemory",)
    assert rejection_on(tables, pod_class, 0) == before


def test_row_is_reevaluated_after_a_pod_is_added_or_removed() -> None:
    ledger = ledger_of((node(cpu=2), ()))
    tables = tables_of(ledger)
    pod_class = class_of(pod(cpu=2))
    ledger.hold(Holding(uid="a", row=0, amounts=(("cpu", 1),)))
    full = tables.candidates(pod_class).tolist()

    ledger.release("a")

    assert (full, tables.candidates(pod_class).tolist()) == ([], [0])


def test_rows_added_later_are_evaluated() -> None:
    ledger = ledger_of((node(), cards(1)))
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=1, gpumem=20000))
    assert len(tables.candidates(pod_class)) == 1

    for index in range(100):
        ledger.add_node(node(f"n{index}"), {"NVIDIA": Inventory("NVIDIA", cards(1 + index % 3))})

    assert len(tables.candidates(pod_class)) == 101


def test_dropped_row_is_not_a_candidate() -> None:
    ledger = ledger_of((node("a"), ()))
    tables = tables_of(ledger)
    pod_class = class_of(pod())
    ledger.add_node(node("b"))
    assert tables.candidates(pod_class).tolist() == [0, 1]

    ledger.drop_last_node()

    assert tables.candidates(pod_class).tolist() == [0]


def test_least_recently_used_table_is_evicted() -> None:
    ledger = ledger_of((node(cpu=1), ()))
    tables = ClassTables(ledger, Framework(), FAMILIES, cells_max=1)
    classifier = PodClassifier(FAMILIES)
    first = classifier.classify(pod())
    table = tables.table(first)

    for cpu in range(1, TABLES_MIN + 1):
        tables.table(classifier.classify(pod(cpu=f"{cpu}m")))

    assert tables.table(first) is not table
    assert tables.table(first).code[0] == FITS


def test_node_without_cards_reports_the_first_failing_plugin_after_a_change() -> None:
    ledger = ledger_of((node(pods=1), ()))
    tables, pod_class = tables_of(ledger), class_of(pod(gpu=1))
    assert rejection_on(tables, pod_class, 0).text == "node unregistered"

    ledger.hold(Holding(uid="other", row=0, amounts=(("pods", 1),)))

    assert rejection_on(tables, pod_class, 0).text == "Too many pods"


# Histograms


def test_rejections_are_counted_by_reason_most_frequent_first() -> None:
    small, tainted = node("small", cpu=1), node("tainted", taints=[Taint(key="x")])
    tables = tables_of(ledger_of((tainted, ()), (small, ()), (small, ()), (node(), ())))

    histogram = tables.histogram(class_of(pod(cpu=2)), below=4)

    assert [(rejection.text, count) for rejection, count in histogram] == [
        ("Insufficient cpu", 2),
        ("node(s) had untolerated taint(s)", 1),
    ]


def test_only_rows_below_a_limit_are_counted() -> None:
    small = node(cpu=1)
    tables = tables_of(ledger_of(*[(small, ())] * 5))

    ((_, count),) = tables.histogram(class_of(pod(cpu=2)), below=3)

    assert count == 3


def test_device_rejections_are_counted_by_message() -> None:
    one_card, two_cards = cards(1, memory=1000), cards(2, memory=1000)
    half = (card(memory=1000), card("GPU-1", memory=1000, is_healthy=False))
    tables = tables_of(
        ledger_of(*[(node(), devices) for devices in (one_card, two_cards, one_card, half)])
    )

    histogram = tables.histogram(class_of(pod(gpu=1, gpumem=5000)), below=4)

    assert sorted((rejection.text, count) for rejection, count in histogram) == [
        ("1/1 CardInsufficientMemory", 2),
        ("1/2 CardInsufficientMemory, 1/2 CardNotHealth", 1),
        ("2/2 CardInsufficientMemory", 1),
    ]


class OtherRequest(Struct, frozen=True):
    """A request for a family that no node has registered."""

    family: str = "Other"
    names_devices: bool = False


def test_rejections_of_two_families_are_counted_separately() -> None:
    tables = tables_of(ledger_of((node(), ()), (node(), cards(1)), (node(), cards(1))))
    pod_class = class_of(pod(gpu=1, gpumem=5000))

    histogram = tables.histogram(
        replace(pod_class, device_requests=(*pod_class.device_requests, OtherRequest())), below=3
    )

    assert [(rejection.rule, rejection.text, count) for rejection, count in histogram] == [
        ("Other", "node unregistered", 2),
        ("NVIDIA", "node unregistered", 1),
    ]


def test_closed_rows_are_counted_by_reason() -> None:
    ledger = ledger_of(*[(node(), cards(1))] * 3)
    for row, reason in enumerate(("unreadable", "odd", "unreadable")):
        ledger.close(row, "NVIDIA", "uid", reason)

    histogram = tables_of(ledger).histogram(class_of(pod(gpu=1, gpumem=5000)), below=3)

    assert [(rejection.text, count) for rejection, count in histogram] == [
        ("unreadable", 2),
        ("odd", 1),
    ]


def test_histogram_of_no_rows_is_empty() -> None:
    tables = tables_of(ledger_of((node(cpu=1), ())))

    assert tables.histogram(class_of(pod(cpu=2)), below=0) == []


# Classes


def test_equal_pods_get_the_identical_class() -> None:
    classifier = PodClassifier(FAMILIES)

    assert classifier.classify(pod("a", cpu=1)) is classifier.classify(pod("b", cpu=1))
    assert classifier.classify(pod("a", cpu=1)) is not classifier.classify(pod("a", cpu=2))


@pytest.mark.parametrize(
    ("annotations", "is_same"),
    [({"team": "a"}, True), ({"nvidia.com/use-gputype": "A10"}, False)],
)
def test_annotations_count_only_if_a_family_reads_them(
    annotations: dict[str, str], *, is_same: bool
) -> None:
    classifier = PodClassifier(FAMILIES)

    plain = classifier.classify(pod(gpu=1))
    annotated = classifier.classify(pod(gpu=1, annotations=annotations))

    assert (plain is annotated) is is_same


def test_uuid_annotation_sets_names_devices() -> None:
    by_id = pod(gpu=1, annotations={"nvidia.com/use-gpuuuid": "GPU-0"})

    assert class_of(by_id).names_devices
    assert not class_of(pod(gpu=1)).names_devices


def test_a_pod_bound_to_a_node_has_a_class_of_its_own() -> None:
    bound = replace(pod(), node_name="n")

    assert class_of(bound) != class_of(pod())


def test_table_behind_a_trimmed_change_log_reevaluates_all_rows() -> None:
    ledger = ledger_of((node("a"), cards(1)), (node("b"), cards(1)))
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=1, gpumem=20000))
    both = tables.candidates(pod_class).tolist()
    ledger.hold(
        Holding(uid="x", row=0, shares=(("NVIDIA", (DeviceShare(position=0, memory_mib=9999),)),))
    )

    ledger.changes.discard(ledger.changes.position)

    assert both == [0, 1]
    assert tables.candidates(pod_class).tolist() == [1]


def test_replaced_node_is_reevaluated() -> None:
    ledger = ledger_of((node("a"), cards(1)), (node("b"), cards(1)))
    tables = tables_of(ledger)
    pod_class = class_of(pod(gpu=2, gpumem=20000))
    none = tables.candidates(pod_class).tolist()

    ledger.replace_node(0, node("c"), {"NVIDIA": Inventory("NVIDIA", cards(2))})
    larger = tables.candidates(pod_class).tolist()
    ledger.vacate(0)

    assert (none, larger) == ([], [0])
    assert tables.candidates(pod_class).tolist() == []


def test_resource_that_only_a_later_node_has_is_found() -> None:
    ledger = ledger_of((node("a"), ()))
    tables, pod_class = tables_of(ledger), class_of(pod(others={"example.com/new": 1}))
    assert rejection_on(tables, pod_class, 0).reasons == ("Insufficient example.com/new",)

    ledger.add_node(node("b", others={"example.com/new": 1}))

    assert tables.candidates(pod_class).tolist() == [1]


def test_spread_follows_nodes_that_are_replaced_added_or_dropped() -> None:
    ledger = ledger_of(*[(node(name, labels={"zone": "x"}), ()) for name in "ab"])
    tables, classifier = tables_of(ledger), PodClassifier(FAMILIES, keys=frozenset({"app"}))
    pod_class = classifier.class_of(pod(neighbours=spread("zone"), labels={"app": "a"}))
    ledger.hold(holding_of("first", pod_class, Placement(row=0)))
    seen = [tables.candidates(pod_class).tolist()]

    ledger.replace_node(1, node("b"))
    seen.append(tables.candidates(pod_class).tolist())
    ledger.add_node(node("c", labels={"zone": "y"}))
    seen.append(tables.candidates(pod_class).tolist())
    ledger.drop_last_node()
    seen.append(tables.candidates(pod_class).tolist())

    assert seen == [[0, 1], [0], [2], [0]]


def test_workloads_share_a_table_until_a_pod_avoids_one_of_them() -> None:
    ledger = ledger_of(*[(node(name, labels={HOSTNAME_LABEL: name}), ()) for name in "ab"])
    tables, classifier = tables_of(ledger), PodClassifier(FAMILIES, keys=frozenset({"app"}))
    web, api = (classifier.class_of(pod(labels={"app": app})) for app in ("web", "api"))
    assert tables.table(web) is tables.table(api)

    term = AffinityTerm(topology_key=HOSTNAME_LABEL, selector=label_selector({"app": "web"}))
    avoiding = classifier.class_of(pod(neighbours=InterPodConstraints(anti_affinity=(term,))))
    ledger.hold(holding_of("avoiding", avoiding, Placement(row=0)))

    assert tables.candidates(web).tolist() == [1]
    assert tables.candidates(api).tolist() == [0, 1]


@pytest.mark.exhaustive
def test_confirming_many_rows_agrees_with_exact_placement() -> None:
    ledger = ledger_of(*[(node(f"n{row}"), cards(1 + row % 2)) for row in range(80)])
    whole = pod(gpu=1, gpucores=100)
    (container,) = whole.spec.containers
    both = replace(whole.spec, containers=(container, replace(container, name="second")))

    for subject, count in ((whole, 80), (replace(whole, spec=both), 40)):
        tables, pod_class = tables_of(ledger), class_of(subject)
        tables.confirm(pod_class, tables.candidates(pod_class))
        exact = [row for row in range(80) if tables_of(ledger).first_fit(pod_class, [row])]

        assert tables.table(pod_class).confirmed.nonzero()[0].tolist() == exact
        assert len(exact) == count
