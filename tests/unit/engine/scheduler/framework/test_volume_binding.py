"""VolumeBinding: claim checks, node affinity, matching and provisioning."""

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.annotations import TEMPLATE_LABEL
from springtide.base.selectors import label_selector
from springtide.engine.scheduler.framework.interface import PreFilterSuccess, select_rows
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.framework.volume_binding import VolumeBinding
from springtide.model.pod import Owner
from springtide.model.storage import CsiDriver, PersistentVolume, StorageCapacity, VolumeClaim
from springtide.model.volumes import EphemeralVolume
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
from tests.support.harness.filter_plugins import filter_nodes, large_node, ledger_of, unresolvable

RULE = "VolumeBinding"
NODE_CONFLICT = unresolvable(RULE, "node(s) didn't match PersistentVolume's node affinity")
NO_VOLUME = unresolvable(RULE, "node(s) didn't find available persistent volumes to bind")
NO_SPACE = unresolvable(RULE, "node(s) did not have enough free storage")
PV_MISSING = unresolvable(
    RULE, "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
)
ZONES = [large_node("a", {"zone": "a"}), large_node("b", {"zone": "b"})]
NO_PROVISIONER = "kubernetes.io/no-provisioner"


# Invalid claims


@pytest.mark.parametrize(
    ("claim", "reason"),
    [
        (
            replace(bound_claim("data", "pv"), phase="Lost"),
            'persistentvolumeclaim "data" bound to non-existent persistentvolume "pv"',
        ),
        (
            replace(bound_claim("data", "pv"), is_terminating=True),
            'persistentvolumeclaim "data" is being deleted',
        ),
        (
            replace(unbound_claim("data"), class_name=""),
            "pod has unbound immediate PersistentVolumeClaims",
        ),
        (
            replace(unbound_claim("data"), volume="pv"),
            "pod has unbound immediate PersistentVolumeClaims",
        ),
    ],
)
def test_invalid_claim_rejects_the_pod(claim: VolumeClaim, reason: str) -> None:
    storage = storage_of(claim, volume("pv"), delayed_binding_class())

    assert filter_nodes(pod_using("data"), [large_node()], storage=storage) == [
        unresolvable(RULE, reason)
    ]


def test_pod_waits_for_its_ephemeral_claim() -> None:
    pending = pod_using(EphemeralVolume("scratch"))
    reason = (
        "waiting for ephemeral volume controller to create the "
        'persistentvolumeclaim "pending-scratch"'
    )

    rejections = filter_nodes(pending, [large_node()], storage=storage_of())

    assert rejections == [unresolvable(RULE, reason)]


def test_ephemeral_claim_must_be_owned_by_the_pod() -> None:
    stray = unbound_claim("pending-scratch")
    own = replace(stray, owner=Owner(kind="Pod", name="pending", uid="pending"))
    pending = pod_using(EphemeralVolume("scratch"))

    (rejection,) = filter_nodes(
        pending, [large_node()], storage=storage_of(stray, delayed_binding_class())
    )
    (owner_rejection,) = filter_nodes(
        pending, [large_node()], storage=storage_of(own, delayed_binding_class())
    )

    reason = "PVC default/pending-scratch was not created for pod default/pending"
    assert rejection == unresolvable(RULE, f"{reason} (pod is not owner)")
    assert owner_rejection is None


# Bound claims


def test_bound_volume_restricts_the_pod_by_node_affinity() -> None:
    storage = storage_of(bound_claim("data", "pv"), volume("pv", zone="a"))

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [None, NODE_CONFLICT]


def test_missing_volume_is_the_reason_on_nodes_that_other_volumes_match() -> None:
    storage = storage_of(
        bound_claim("one", "pv"), bound_claim("two", "lost"), volume("pv", zone="a")
    )
    ledger = ledger_of(ZONES)

    prepared = VolumeBinding(storage).prepare(build_pod_info(pod_using("one", "two")), ledger)

    assert isinstance(prepared, PreFilterSuccess)
    outcome = prepared.check.evaluate(ledger, select_rows(np.arange(2)))
    assert outcome is not None
    assert outcome.detail is not None
    reasons = [prepared.check.reasons(int(bits)) for bits in outcome.detail]
    assert reasons == [PV_MISSING.reasons, NODE_CONFLICT.reasons]


# Unbound claims and existing volumes


def test_unbound_claim_matches_an_existing_volume() -> None:
    storage = storage_of(
        unbound_claim("data"),
        volume("pv", zone="a"),
        delayed_binding_class(provisioner=NO_PROVISIONER),
    )

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [None, NO_VOLUME]


@pytest.mark.parametrize(
    "unfit",
    [
        volume("pv", size="1Gi"),
        replace(volume("pv"), phase="Released"),
        replace(volume("pv"), mode="Block"),
        replace(volume("pv"), class_name="other"),
        replace(volume("pv"), access_modes=("ReadOnlyMany",)),
        replace(volume("pv"), is_terminating=True),
        replace(volume("pv"), attributes_class="gold"),
        volume("pv", reserved_for="other"),
    ],
)
def test_a_volume_must_suit_the_claim(unfit: PersistentVolume) -> None:
    storage = storage_of(
        unbound_claim("data"), unfit, delayed_binding_class(provisioner=NO_PROVISIONER)
    )

    assert filter_nodes(pod_using("data"), [large_node()], storage=storage) == [NO_VOLUME]


def test_a_selector_chooses_among_volumes() -> None:
    selecting = replace(unbound_claim("data"), selector=label_selector({"tier": "gold"}))
    plain, gold = volume("pv", zone="a"), volume("gold", zone="b", labels={"tier": "gold"})
    storage = storage_of(selecting, plain, gold, delayed_binding_class(provisioner=NO_PROVISIONER))

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [NO_VOLUME, None]


def test_a_selector_that_does_not_parse_chooses_nothing() -> None:
    malformed = replace(unbound_claim("data"), selector=label_selector({"tier": "not valid!"}))
    storage = storage_of(malformed, volume("pv"), delayed_binding_class(provisioner=NO_PROVISIONER))

    assert filter_nodes(pod_using("data"), [large_node()], storage=storage) == [NO_VOLUME]


def test_a_volume_that_is_reserved_for_the_claim_is_the_only_one() -> None:
    storage = storage_of(
        unbound_claim("data"),
        volume("pv", zone="a"),
        volume("reserved", zone="b", reserved_for="data"),
        delayed_binding_class(provisioner=NO_PROVISIONER),
    )

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [NO_VOLUME, None]


def test_a_claim_that_is_named_twice_takes_a_second_volume() -> None:
    reserved = volume("reserved", reserved_for="data")
    static_class = delayed_binding_class(provisioner=NO_PROVISIONER)
    alone = storage_of(unbound_claim("data"), reserved, static_class)
    beside_another = storage_of(unbound_claim("data"), reserved, volume("pv"), static_class)

    rejections = [
        filter_nodes(pod_using("data", "data"), [large_node()], storage=storage)
        for storage in (alone, beside_another)
    ]

    assert rejections == [[NO_VOLUME], [None]]


def test_a_volume_serves_one_claim_and_the_smallest_claim_chooses_first() -> None:
    claims = (unbound_claim("small", size="1Gi"), unbound_claim("large", size="8Gi"))
    static_class = delayed_binding_class(provisioner=NO_PROVISIONER)
    one_volume = storage_of(*claims, volume("pv"), static_class)
    two_volumes = storage_of(*claims, volume("pv"), volume("tiny", size="2Gi"), static_class)

    rejections = [
        filter_nodes(pod_using("large", "small"), [large_node()], storage=storage)
        for storage in (one_volume, two_volumes)
    ]

    assert rejections == [[NO_VOLUME], [None]]


# Volumes to be provisioned


def test_volume_is_provisioned_only_in_allowed_topologies() -> None:
    storage = storage_of(unbound_claim("data"), delayed_binding_class(zones=["b"]))

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [NO_VOLUME, None]


def test_claim_with_a_selected_node_rejects_other_nodes() -> None:
    storage = storage_of(
        unbound_claim("data", selected_node="b"), volume("pv"), delayed_binding_class()
    )

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == [NO_VOLUME, None]


def reported(zone: str, capacity: str, volume_max: str = "") -> StorageCapacity:
    return StorageCapacity(
        name=zone,
        class_name=CLASS,
        capacity=quantity.parse(capacity),
        volume_max=quantity.parse(volume_max) if volume_max else None,
        nodes=label_selector({"zone": zone}),
    )


@pytest.mark.parametrize(
    ("capacities", "expected"),
    [
        ((), [NO_SPACE, NO_SPACE]),
        ((reported("a", "5Gi"), reported("b", "4Gi")), [None, NO_SPACE]),
        ((reported("a", "50Gi", "1Gi"), reported("b", "0", "5Gi")), [NO_SPACE, None]),
        ((replace(reported("a", "5Gi"), class_name="other"),), [NO_SPACE, NO_SPACE]),
        ((replace(reported("a", "5Gi"), nodes=None),), [NO_SPACE, NO_SPACE]),
        ((replace(reported("a", "5Gi"), nodes=label_selector({})),), [None, None]),
    ],
)
def test_volume_is_provisioned_only_with_enough_storage_capacity(
    capacities: tuple[StorageCapacity, ...], expected: list[object]
) -> None:
    driver = CsiDriver(name=DRIVER, reports_capacity=True)
    storage = storage_of(unbound_claim("data"), delayed_binding_class(), driver, *capacities)

    assert filter_nodes(pod_using("data"), ZONES, storage=storage) == expected


def test_template_node_is_assumed_to_have_storage_capacity() -> None:
    driver = CsiDriver(name=DRIVER, reports_capacity=True)
    new = large_node("new", {TEMPLATE_LABEL: "true"})
    storage = storage_of(unbound_claim("data"), delayed_binding_class(), driver)

    assert filter_nodes(pod_using("data"), [large_node(), new], storage=storage) == [NO_SPACE, None]


def test_driver_without_capacity_tracking_always_has_capacity() -> None:
    storage = storage_of(unbound_claim("data"), delayed_binding_class(), CsiDriver(name=DRIVER))

    assert filter_nodes(pod_using("data"), [large_node()], storage=storage) == [None]
