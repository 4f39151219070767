"""Quota changes invalidate only the affected pod classes."""

from collections.abc import Hashable

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceResults
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.quota import QuotaShortage, shortages
from springtide.engine.placement.quota_shortage import quota_shortages
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.columns import Rows
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.quotas import QuotaTracker
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import cards, node, pod
from tests.support.harness.estimator import template
from tests.support.harness.quotas import GPUCORES, GPUMEM


class CountingNvidia(Nvidia):
    """A family that counts fully evaluated rows."""

    def __init__(self) -> None:
        super().__init__()
        self.evaluated: list[int] = []

    def evaluate(self, request: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceResults:
        """Return the verdicts over these rows, vectorised."""
        self.evaluated.append(len(rows))
        return super().evaluate(request, columns, rows)


class Harness:
    """Four nodes, and limits of namespaces."""

    def __init__(self, limits: dict[str, dict[str, int]]) -> None:
        self.family = CountingNvidia()
        families = {self.family.name: self.family}
        self.ledger = Ledger()
        self.ledger.quotas = QuotaTracker(limits)
        inventories = template(node("n"), devices=cards(4)).inventories
        for index in range(4):
            self.ledger.add_node(node(f"n{index}"), dict(inventories))
        config = FrameworkConfig(ignored_resources=self.family.resource_names())
        self.tables = ClassTables(self.ledger, Framework(config), families)
        self.classifier = PodClassifier(families, quotas=self.ledger.quotas)

    def classify(self, pending: Pod, namespace: str) -> PodClass:
        return self.classifier.classify(replace(pending, namespace=namespace, uid=namespace))

    def place(self, pod_class: PodClass, row: int) -> None:
        placement = self.tables.place(pod_class, row)
        assert isinstance(placement, Placement), placement
        self.ledger.hold(holding_of(f"pod-{len(self.ledger.holdings)}", pod_class, placement))

    def reevaluated(self, pod_class: PodClass) -> list[int]:
        self.family.evaluated.clear()
        self.tables.table(pod_class)
        return list(self.family.evaluated)


ONE = pod(gpu=1, gpumem=1000)
TWO = pod(gpu=2, gpumem=1000)


def test_namespace_splits_classes_only_if_its_quota_covers_the_request() -> None:
    harness = Harness(
        {"a": {GPUMEM: 1}, "b": {GPUCORES: 1}, "c": {"huawei.com/Ascend310P-memory": 1}}
    )

    with_gpus = [harness.classify(ONE, name) for name in "abcdd"]
    without_gpus = [harness.classify(pod(), name) for name in "abd"]

    assert [pod_class.quota_namespace for pod_class in with_gpus] == ["a", "b", "", "", ""]
    assert with_gpus[2] is with_gpus[3] is with_gpus[4]
    assert without_gpus[0] is without_gpus[1] is without_gpus[2]


def test_only_classes_that_a_quota_may_limit_are_reevaluated() -> None:
    harness = Harness({"a": {GPUMEM: 5000}, "b": {GPUMEM: 1500}})
    single, double = (harness.classify(pending, "a") for pending in (ONE, TWO))
    other = harness.classify(TWO, "b")
    for pod_class in (single, double, other):
        harness.tables.table(pod_class)

    harness.place(single, 0)
    ample = [harness.reevaluated(pod_class) for pod_class in (single, double)]
    others = harness.reevaluated(other)
    for row in (1, 2, 3):
        harness.place(single, row)
    bound = [harness.reevaluated(pod_class) for pod_class in (single, double)]

    # The remaining quota covers any placement, so upper bounds suffice; 1000 is too little for two.
    assert ample == [[], []]
    assert others == [1]
    assert bound == [[], [4]]


def test_irrelevant_quota_usage_triggers_no_full_reevaluation() -> None:
    harness = Harness({"a": {GPUMEM: 1500, GPUCORES: 1000}})
    double = harness.classify(pod(gpu=2, gpumem=1000, gpucores=10), "a")
    small = harness.classify(pod(gpu=1, gpumem=100, gpucores=10), "a")
    for _ in range(6):
        harness.place(small, 0)
    harness.tables.table(double)

    harness.place(small, 1)

    # Neither 900 nor 800 is enough for one card of 1000.
    assert harness.reevaluated(double) == [1]


def test_quota_shortage_is_reported_only_if_it_is_the_sole_obstacle() -> None:
    harness = Harness({"a": {GPUMEM: 1500}})

    result = quota_shortages(harness.classify(TWO, "a"), harness.tables)

    assert result == (
        QuotaShortage(namespace="a", resource=GPUMEM, used=0, limit=1500, requested=2000),
    )
    assert quota_shortages(harness.classify(ONE, "a"), harness.tables) == ()
    assert quota_shortages(harness.classify(pod(gpu=1, gpumem=90000), "a"), harness.tables) == ()


def test_numbers_of_a_shortage_are_in_the_unit_of_limits_where_limits_are_named() -> None:
    family = CountingNvidia()
    family.config = replace(family.config, memory_factor=10)
    quotas = QuotaTracker({"a": {GPUMEM: 500}})

    (shortage,) = shortages(
        "a", ((GPUMEM, 705), (GPUCORES, 5)), quotas=quotas, families={family.name: family}
    )

    assert (shortage.name, shortage.current_quota, shortage.required_quota) == (
        "limits.nvidia.com/gpumem",
        50,
        71,
    )
