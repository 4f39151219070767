"""DeviceProfile decoding and validation."""

import json
from typing import Any

import pytest

from springtide.model.device import Device, MigPlacement, MigProfile
from springtide.model.device_profile import DeviceProfile, Homogeneity, OnMismatch
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource

NVIDIA = {"vendor": "NVIDIA", "count": 2, "slots": 10, "memoryMiB": 81920, "type": "NVIDIA A100"}
GEOMETRY = {
    "name": "1g.5gb", "memoryMB": 4864, "core": 15, "sliceCount": 1,
    "placements": [{"start": 6, "size": 1}],
}  # fmt: skip


def document(name: str = "a100", **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "DeviceProfile",
        "metadata": {"name": name},
        "spec": {"nodeSelector": {"matchLabels": {"pool": "a"}}, "devices": [NVIDIA], **spec},
    }


def read(*documents: dict[str, Any]) -> DecodedInput:
    return decode([InputSource("p.json", json.dumps(doc).encode()) for doc in documents])


def profile(**spec: Any) -> DeviceProfile:
    return read(document(**spec)).profiles[0]


def device(position: int, **fields: Any) -> Device:
    values: dict[str, Any] = {
        "slots": 10, "memory_mib": 81920, "cores": 100, "type": "NVIDIA A100", "mode": "hami-core",
    }  # fmt: skip
    return Device(
        id=f"template-{position}", index=position, is_healthy=True, **{**values, **fields}
    )


def error_of(**spec: Any) -> InvalidDocumentError:
    with pytest.raises(InvalidDocumentError) as caught:
        read(document(**spec))
    return caught.value


def test_an_entry_is_expanded_by_its_count() -> None:
    parsed = profile()

    assert parsed.devices == (("NVIDIA", (device(0), device(1))),)
    assert parsed.matches({"pool": "a"})
    assert parsed.homogeneity is Homogeneity.STRICT
    assert parsed.on_mismatch is OnMismatch.QUARANTINE
    assert parsed.registration_timeout_s == 600


def test_entries_of_one_vendor_follow_each_other() -> None:
    small = {**NVIDIA, "count": 1, "memoryMiB": 40960}

    parsed = profile(devices=[NVIDIA, {**NVIDIA, "vendor": "Ascend", "count": 1}, small])

    assert parsed.devices == (
        ("NVIDIA", (device(0), device(1), device(2, memory_mib=40960))),
        ("Ascend", (device(0, mode=""),)),
    )


@pytest.mark.parametrize(
    ("network", "expected"), [(None, [None, None]), ([3], [3, 3]), ([0, 1], [0, 1])]
)
def test_a_network_is_one_value_a_device_or_one_for_all(network: object, expected: object) -> None:
    parsed = profile(devices=[{**NVIDIA, "network": network}])

    assert [card.network for card in parsed.devices[0][1]] == expected


def test_network_list_must_match_the_device_count() -> None:
    error = error_of(devices=[{**NVIDIA, "network": [0, 1, 2]}])

    assert "3 values for 2 devices" in str(error)


@pytest.mark.parametrize(
    ("numa", "expected"), [([], [0, 0]), ([1], [1, 1]), ([0, 1], [0, 1]), ([0, -1], [0, -3])]
)
def test_numa_is_one_value_a_device_or_one_for_all(numa: object, expected: list[int]) -> None:
    ((_, devices),) = profile(devices=[{**NVIDIA, "numa": numa}]).devices

    assert [card.numa for card in devices] == expected


def test_links_are_scores_between_the_devices_of_an_entry() -> None:
    linked = {**NVIDIA, "links": [[0, 100], [90, 0]]}

    ((_, devices),) = profile(devices=[{**NVIDIA, "count": 1}, linked]).devices

    assert [card.links for card in devices] == [
        (),
        (("template-2", 100),),
        (("template-1", 90),),
    ]


def test_mig_geometries_use_the_field_names_of_the_registration() -> None:
    ((_, devices),) = profile(
        devices=[{**NVIDIA, "mode": "mig", "migGeometries": [GEOMETRY]}]
    ).devices

    assert devices[0].mode == "mig"
    assert devices[0].mig_profiles == (
        MigProfile(
            name="1g.5gb", memory_mib=4864, cores=15, slices=1, placements=(MigPlacement(6, 1),)
        ),
    )


def test_last_verified_devices_are_read_from_the_status() -> None:
    status = {"conditions": [], "observedNodes": 3, "lastVerified": {"devices": [NVIDIA]}}

    parsed = read({**document(), "status": status}).profiles[0]

    assert parsed.last_verified == parsed.devices


def test_last_verified_devices_of_an_earlier_generation_are_ignored() -> None:
    manifest = document()
    manifest["metadata"] |= {"uid": "u", "generation": 2}
    status = {"lastVerified": {"devices": [NVIDIA], "generation": 1}}

    parsed = read({**manifest, "status": status}).profiles[0]

    assert parsed.last_verified == ()


@pytest.mark.parametrize(("generation", "message"), [(1, "On n1 count differs."), (0, "")])
def test_degraded_condition_applies_only_to_the_current_generation(
    generation: int, message: str
) -> None:
    manifest = document()
    manifest["metadata"] |= {"uid": "u", "generation": 1}
    condition = {
        "type": "Degraded", "status": "True", "observedGeneration": generation, "reason": "Mismatch",
        "message": "On n1 count differs.",
    }  # fmt: skip

    parsed = read({**manifest, "status": {"conditions": [condition]}}).profiles[0]

    assert parsed.degraded == message


@pytest.mark.parametrize(
    ("text", "seconds"), [("90s", 90), ("1h30m", 5400), ("1.5m", 90), ("500ms", 0.5)]
)
def test_durations_are_those_of_kubernetes(text: str, seconds: float) -> None:
    assert profile(registrationTimeout=text).registration_timeout_s == seconds


@pytest.mark.parametrize(
    ("entry", "field", "reason"),
    [
        ({"count": 0}, "count", "0 is not between 1 and 1024"),
        ({"memoryMiB": -1}, "memoryMiB", "-1 is negative"),
        ({"slots": -1}, "slots", "-1 is negative"),
        ({"numa": [0, 0, 1]}, "numa", "3 values for 2 devices"),
        ({"numa": [-2]}, "numa", "a NUMA node is out of range"),
        ({"numa": 0}, "numa", "expected a list, got an integer"),
        ({"mode": "mgi"}, "mode", '"mgi" is not a supported value; did you mean "mig"?'),
        ({"mode": "mig"}, "migGeometries", "mode mig needs at least one MIG profile"),
        ({"migGeometries": [GEOMETRY]}, "migGeometries", "require mode mig, but mode is"),
        (
            {"mode": "mig", "migGeometries": [{**GEOMETRY, "placements": []}]},
            "migGeometries[0]",
            "invalid MIG profile",
        ),
        ({"links": [[0, 1]]}, "links", "expected 2 rows with 2 scores each"),
        ({"vendor": ""}, "vendor", "the vendor is empty"),
        ({"type": ""}, "type", "the type is empty"),
        ({"memory": 1}, "memory", 'unknown field; did you mean "memoryMiB"?'),
    ],
)
def test_invalid_device_entry_is_rejected_with_its_field(
    entry: dict[str, Any], field: str, reason: str
) -> None:
    error = error_of(devices=[{**NVIDIA, **entry}])

    assert error.field == f"spec.devices[0].{field}"
    assert reason in error.reason


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ({"devices": []}, "spec.devices"),
        ({"nodeSelector": {}}, "spec.nodeSelector"),
        ({"registrationTimeout": "soon"}, "spec.registrationTimeout"),
        ({"registrationTimeout": "0s"}, "spec.registrationTimeout"),
        ({"onMismatch": "Ignore"}, "spec.onMismatch"),
        ({"homogenity": "Strict"}, "spec.homogenity"),
        ({"devices": [{**NVIDIA, "count": 1000}] * 2}, "spec.devices[1].count"),
    ],
)
def test_invalid_spec_is_rejected(spec: dict[str, Any], field: str) -> None:
    assert error_of(**spec).field == field


def test_profile_without_a_name_is_rejected() -> None:
    with pytest.raises(InvalidDocumentError, match="the name is empty"):
        read(document(""))


def test_an_invalid_profile_in_the_cluster_is_left_out_and_reported() -> None:
    stored = document(devices=[])
    stored["metadata"] = {"name": "a100", "uid": "u", "managedFields": [{}]}

    decoded = read(stored, document("other"))

    assert [item.name for item in decoded.profiles] == ["other"]
    assert decoded.problems[0].field == "spec.devices"


def test_two_profiles_for_one_node_with_other_devices_are_both_left_out() -> None:
    node = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": "n", "labels": {"pool": "a"}}}
    other = document("other", devices=[{**NVIDIA, "count": 4}])

    decoded = read(document(), other, node)

    assert decoded.profiles == ()
    assert [problem.object for problem in decoded.problems] == [
        "DeviceProfile/a100",
        "DeviceProfile/other",
    ]


def test_two_profiles_for_one_node_with_the_same_devices_are_accepted() -> None:
    node = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": "n", "labels": {"pool": "a"}}}

    decoded = read(document(), document("other"), node)

    assert len(decoded.profiles) == 2
    assert decoded.problems == ()


def test_duplicate_profile_is_rejected() -> None:
    with pytest.raises(InvalidDocumentError, match=r'metadata\.name: "a100" is duplicated'):
        read(document(), document())
