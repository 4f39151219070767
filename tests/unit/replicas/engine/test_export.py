"""Exported values of member 3 while scaling from 12 to 10 at 180 s."""

from typing import Any

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.export import (
    ExportedValues,
    ExportInput,
    ExportRules,
    exported_values,
)
from springtide.replicas.engine.gates import LabelPlan
from springtide.replicas.engine.labels import LabelState
from springtide.replicas.model.behavior import LEGACY
from springtide.replicas.model.status import ScalingStatus

ROUND = ScalingStatus(
    current=12, expect=10, start_ms=60_000, end_ms=120_000, scaling_ms=180_000, generation=8
)
SERVING = LabelState(
    plan=LabelPlan(booted_ms=0, index=3), is_target=True, is_ready=True, protected_index=3
)
STOPPING = LabelState(plan=LabelPlan(booted_ms=0, index=3, stop_target_ms=0, stop_ready_ms=0))
RULES = ExportRules()
LEGACY_RULES = ExportRules(knobs=LEGACY)


def input_at(at_s: int = 0, **fields: Any) -> ExportInput:
    """Return what a member knows at this second."""
    return replace(ExportInput(now_ms=at_s * 1000, labels=SERVING, status=ROUND), **fields)


def test_follower_exports_a_fresh_status() -> None:
    assert exported_values(RULES, input_at(180, status_age_ms=7)) == ExportedValues(
        expect=10, stateful_index=3, mask=0x830, generation=8, phase=4, status_age_ms=7
    )


@pytest.mark.parametrize(
    ("rules", "fields", "expect"),
    [
        (RULES, {"status_age_ms": 60_000}, 12),
        (RULES, {"status_age_ms": 60_001}, None),
        (RULES, {"status_age_ms": 60_001, "holds_lock": True}, 12),
        (RULES, {"status_age_ms": 60_001, "has_led": True}, None),
        (RULES, {"status": None, "holds_lock": True}, None),
        (LEGACY_RULES, {}, None),
        (LEGACY_RULES, {"has_led": True}, 12),
        (LEGACY_RULES, {"has_led": True, "status_age_ms": 60_001}, None),
        (LEGACY_RULES, {"holds_lock": True}, 12),
        (ExportRules(is_enabled=False), {"holds_lock": True}, None),
    ],
)
def test_only_the_lock_holder_exports_an_old_status(
    rules: ExportRules, fields: dict[str, Any], expect: int | None
) -> None:
    assert exported_values(rules, input_at(**fields)).expect == expect


def test_former_leader_stops_exporting_its_count_once_it_is_stale() -> None:
    higher = replace(ROUND, current=14, expect=14)

    former = [input_at(at_s, status=higher, status_age_ms=at_s * 1000) for at_s in (20, 60, 80)]

    assert [exported_values(RULES, export_input).expect for export_input in former] == [
        14,
        14,
        None,
    ]


@pytest.mark.parametrize(
    ("fields", "index"),
    [
        ({}, 3),
        ({"labels": STOPPING}, 0),
        ({"labels": STOPPING, "unready_ms": 24_999}, 0),
        ({"labels": STOPPING, "unready_ms": 25_000}, None),
        ({"labels": replace(STOPPING, is_ready=True), "unready_ms": 60_000}, 3),
        ({"labels": replace(SERVING, is_ready=False), "unready_ms": 60_000}, 0),
        ({"labels": replace(SERVING, is_ready=False), "stateful_count": 11}, 11),
    ],
)
def test_stateful_index_is_exported_as_zero_for_a_while_after_draining(
    fields: dict[str, Any], index: int | None
) -> None:
    assert exported_values(RULES, input_at(**fields)).stateful_index == index


@pytest.mark.parametrize(
    ("at_s", "fields", "mask", "phase"),
    [
        (0, {"holds_lock": True, "has_ordinal": True}, 0x133, 1),
        (60, {"labels": replace(SERVING, is_target=False)}, 0x210, 2),
        (120, {"labels": replace(SERVING, is_ready=False)}, 0x420, 3),
        (180, {"labels": STOPPING}, 0x800, 4),
        (180, {"labels": STOPPING, "status": None}, 0, 0),
    ],
)
def test_mask_encodes_the_member_flags_and_the_phase(
    at_s: int, fields: dict[str, Any], mask: int, phase: int
) -> None:
    values = exported_values(RULES, input_at(at_s, **fields))

    assert (values.mask, values.phase) == (mask, phase)
