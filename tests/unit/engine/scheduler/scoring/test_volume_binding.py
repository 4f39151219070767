"""VolumeBinding capacity scores."""

from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.selectors import label_selector
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.plugin_arguments import ShapePoint
from springtide.model.storage import CsiDriver, StorageCapacity, StorageObjects
from tests.support.builders.storage import (
    CLASS,
    DRIVER,
    bound_claim,
    delayed_binding_class,
    pod_using,
    storage_of,
    unbound_claim,
    volume,
)
from tests.unit.engine.scheduler.scoring.harness import node, of_plugin, pod, scores, values

NODES = [node(zone, labels={"zone": zone}) for zone in "ab"]
REPORTING = CsiDriver(name=DRIVER, reports_capacity=True)


def reported(zone: str, size: str) -> StorageCapacity:
    return StorageCapacity(
        name=zone,
        class_name=CLASS,
        capacity=quantity.parse(size),
        nodes=label_selector({"zone": zone}),
    )


def volume_scores(
    storage: StorageObjects, *claims: str, config: ScoringConfig | None = None
) -> list[int]:
    result = scores(pod_using(*claims), NODES, config=config, storage=storage)
    return values(of_plugin("VolumeBinding", result).raw)


def test_volume_with_spare_capacity_scores_higher() -> None:
    storage = storage_of(
        unbound_claim("data"),
        delayed_binding_class(),
        volume("tight", size="5Gi", zone="a"),
        volume("wide", zone="b"),
    )

    assert volume_scores(storage, "data") == [0, 50]


def test_a_profile_may_prefer_volumes_that_fit_tightly() -> None:
    config = ScoringConfig(storage_shape=(ShapePoint(0, 0), ShapePoint(100, 10)))
    storage = storage_of(
        unbound_claim("data"),
        delayed_binding_class(),
        volume("tight", size="5Gi", zone="a"),
        volume("wide", zone="b"),
    )

    assert volume_scores(storage, "data", config=config) == [100, 50]


def test_the_smallest_volume_that_fits_is_the_one_that_counts() -> None:
    storage = storage_of(
        unbound_claim("data"),
        delayed_binding_class(),
        volume("wide", size="100Gi"),
        volume("tight", size="5Gi"),
    )

    assert volume_scores(storage, "data") == [0, 0]


def test_claims_of_one_class_are_added_up() -> None:
    storage = storage_of(
        unbound_claim("one"),
        unbound_claim("two"),
        delayed_binding_class(),
        volume("first", size="5Gi"),
        volume("second", size="15Gi"),
    )

    assert volume_scores(storage, "one", "two") == [50, 50]


def test_classes_count_alike() -> None:
    other = replace(unbound_claim("two"), class_name="slow")
    storage = storage_of(
        unbound_claim("one"),
        other,
        delayed_binding_class(),
        replace(delayed_binding_class(), name="slow"),
        volume("first", size="5Gi"),
        replace(volume("second", size="20Gi"), class_name="slow"),
    )

    # Nothing is left of the one, three quarters of the other.
    assert volume_scores(storage, "one", "two") == [38, 38]


def test_provisioned_volumes_are_scored_by_reported_capacity() -> None:
    storage = storage_of(
        unbound_claim("one"),
        unbound_claim("two"),
        delayed_binding_class(),
        REPORTING,
        reported("a", "20Gi"),
        reported("b", "100Gi"),
    )

    assert volume_scores(storage, "one", "two") == [50, 90]


def test_nodes_score_equally_when_no_driver_reports_capacity() -> None:
    assert volume_scores(storage_of(unbound_claim("data"), delayed_binding_class()), "data") == [
        0,
        0,
    ]


def test_claims_that_are_bound_do_not_matter() -> None:
    assert volume_scores(storage_of(bound_claim("data", "pv"), volume("pv")), "data") == [0, 0]


def test_pods_without_claims_are_scored_all_alike() -> None:
    result = scores(pod({}), NODES)

    assert values(of_plugin("VolumeBinding", result).normalized) == [0, 0]
