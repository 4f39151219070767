"""Converts member snapshots to API responses."""

from springtide.replicas import PolicySnapshot, Snapshot
from springtide.replicas.model.member import Member
from springtide.replicas.wire.sidecar_api import (
    ComplaintPage,
    InputPage,
    MemberPage,
    RoundPage,
    StatusPage,
    format_timestamp,
)


def to_status_page(found: Snapshot) -> StatusPage:
    return StatusPage(
        name=found.name,
        at=format_timestamp(found.at_ms),
        mode=found.mode,
        is_enabled=found.is_enabled,
        index=found.index,
        is_target=found.is_target,
        is_ready=found.is_ready,
        is_leader=found.is_leader,
        is_stopping=found.is_stopping,
        leader=found.leader,
        expected=found.expected,
        stateful_index=found.stateful_index,
        floor=found.floor,
        status_age_seconds=found.status_age_s(found.at_ms),
        store_fault=found.store_fault,
        drain_overdue_seconds=found.overdue_ms / 1000,
        clock_offset_seconds=_seconds(found.clock_offset_ms),
        has_ready_check=found.has_ready_check,
        has_stateful_check=found.has_stateful_check,
        ordered=found.ordered,
        suggested_up=found.suggestion_up,
        suggested_down=found.suggestion_down,
        why=found.why,
        next_evaluation=format_timestamp(found.next_evaluation_ms),
        round=_round(found),
        inputs=tuple(_input(each) for each in found.policies),
        members=tuple(to_member_page(each) for each in found.members),
        complaints=tuple(
            ComplaintPage(at=format_timestamp(each.at_ms), message=each.words)
            for each in found.complaints
        ),
    )


def to_member_page(member: Member) -> MemberPage:
    return MemberPage(
        name=member.name,
        index=member.index,
        is_target=member.is_target,
        is_ready=member.is_ready,
        is_stopping=member.is_stopping,
        is_alive=member.is_alive,
        address=member.address,
        service=member.service,
    )


def _round(snapshot: Snapshot) -> RoundPage | None:
    status = snapshot.status
    if status is None or snapshot.phase is None:
        return None
    return RoundPage(
        generation=status.generation,
        phase=snapshot.phase,
        current=status.current,
        expect=status.expect,
        start=format_timestamp(status.start_ms),
        end=format_timestamp(status.end_ms),
        scaling=format_timestamp(status.scaling_ms),
        reason=status.reason,
        controller=status.controller_name,
        written=format_timestamp(status.written_ms),
    )


def _input(policy: PolicySnapshot) -> InputPage:
    return InputPage(
        policy=policy.name,
        value=policy.value,
        at=format_timestamp(policy.pulled_ms),
        up_per_replica=policy.up_per_replica,
        down_per_replica=policy.down_per_replica,
        up_unknown=policy.up_unknown,
        down_unknown=policy.down_unknown,
        why=policy.words,
        is_checked=policy.is_checked,
    )


def _seconds(ms: int | None) -> float | None:
    return None if ms is None else ms / 1000
