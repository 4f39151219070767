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


def to_status_page(snapshot: Snapshot) -> StatusPage:
    return StatusPage(
        name=snapshot.name,
        at=format_timestamp(snapshot.at_ms),
        mode=snapshot.mode,
        is_enabled=snapshot.is_enabled,
        index=snapshot.index,
        is_target=snapshot.is_target,
        is_ready=snapshot.is_ready,
        is_leader=snapshot.is_leader,
        is_stopping=snapshot.is_stopping,
        leader=snapshot.leader,
        expected=snapshot.expected,
        stateful_index=snapshot.stateful_index,
        floor=snapshot.floor,
        status_age_seconds=snapshot.status_age_s(snapshot.at_ms),
        store_fault=snapshot.store_fault,
        drain_overdue_seconds=snapshot.overdue_ms / 1000,
        clock_offset_seconds=_seconds(snapshot.clock_offset_ms),
        has_ready_check=snapshot.has_ready_check,
        has_stateful_check=snapshot.has_stateful_check,
        ordered=snapshot.ordered,
        suggested_up=snapshot.suggestion_up,
        suggested_down=snapshot.suggestion_down,
        why=snapshot.why,
        next_evaluation=format_timestamp(snapshot.next_evaluation_ms),
        round=_round(snapshot),
        inputs=tuple(_input(policy) for policy in snapshot.policies),
        members=tuple(to_member_page(member) for member in snapshot.members),
        complaints=tuple(
            ComplaintPage(at=format_timestamp(problem.at_ms), message=problem.words)
            for problem in snapshot.complaints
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
        victims=status.victims,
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
        never_scales_down=policy.never_scales_down,
    )


def _seconds(ms: int | None) -> float | None:
    return None if ms is None else ms / 1000
