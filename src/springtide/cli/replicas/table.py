"""Renders a member's status for the terminal."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

import click

from springtide.cli.output.layout import paragraph, table
from springtide.replicas.wire.sidecar_api import InputPage, MemberPage, RoundPage, StatusPage

MINUTE_S: Final = 60
HOUR_S: Final = 3600
_LABEL_WIDTH: Final = 10


def status_lines(status: StatusPage, *, now_s: float, width: int | None) -> list[str]:
    """Render the status, with times relative to `now_s`."""
    victims = () if status.round is None else status.round.victims
    lines = [
        *_header(status),
        "",
        *_round(status, now_s),
        *_labeled_paragraph("Victims", ", ".join(victims), width),
        *_numbers(status),
        *_labeled_paragraph("Store", status.store_fault, width, is_error=True),
        *_labeled_paragraph("Config", _policy_problem(status.inputs), width, is_error=True),
        *_reason(status, width),
    ]
    if status.inputs:
        lines += ["", *_inputs(status.inputs, now_s, width)]
    if status.members:
        lines += ["", *members_table(status.members, width=width)]
    if status.complaints:
        lines += ["", click.style("Problems (oldest first):", bold=True)]
        for problem in status.complaints:
            rendered = f"{_ago(problem.at, now_s)} ago: {problem.message}"
            lines += paragraph(rendered, width=width, indent="  ")
    return lines


def members_table(members: Sequence[MemberPage], *, width: int | None) -> list[str]:
    rows = [
        [
            member.name,
            "-" if member.index is None else str(member.index),
            _yes_no(value=member.is_target),
            _yes_no(value=member.is_ready),
            _state(member),
            member.address or "-",
        ]
        for member in members
    ]
    return table(["MEMBER", "INDEX", "TARGET", "READY", "STATE", "ADDRESS"], rows, width=width)


def _header(status: StatusPage) -> list[str]:
    role = (
        "leader"
        if status.is_leader
        else f"follower of {status.leader}"
        if status.leader
        else "no leader"
    )
    index = "no index" if status.index is None else f"index {status.index}"
    parts = [
        click.style(status.name, bold=True),
        index,
        f"Target {_yes_no(value=status.is_target)}",
        f"Ready {_yes_no(value=status.is_ready)}",
        role,
    ]
    if status.mode != "active":
        parts.append(f"mode {status.mode}")
    if status.is_stopping:
        parts.append("stopping")
    if not status.is_enabled:
        parts.append("disabled")
    return ["   ".join(parts)]


def _round(status: StatusPage, now_s: float) -> list[str]:
    round_status = status.round
    if round_status is None:
        return ["Round     none yet: the leader starts one after polling all metrics"]
    change = (
        f"{round_status.current} → {round_status.expect}"
        if round_status.current != round_status.expect
        else round_status.expect
    )
    lines = [f"Round     {round_status.generation}   {_phase(round_status)}   {change} replicas"]
    times = (
        ("start", round_status.start),
        ("end", round_status.end),
        ("scaling", round_status.scaling),
    )
    if round_status.phase != "Done":
        rendered = "   ".join(f"{name} {_until(text, now_s)}" for name, text in times)
        lines.append(f"          {rendered}")
    return lines


def _numbers(status: StatusPage) -> list[str]:
    parts = [
        f"expected {_number(status.expected)}",
        f"floor {_number(status.stateful_index)}",
        f"highest protected {status.floor or '-'}",
    ]
    lines = ["Exported  " + "   ".join(parts)]
    age = status.status_age_seconds
    confirmed = "never confirmed" if age is None else f"confirmed {_duration(age)} ago"
    parts = [confirmed]
    if status.clock_offset_seconds is not None and abs(status.clock_offset_seconds) >= 1:
        parts.append(f"clock offset to Prometheus {status.clock_offset_seconds:+.1f} s")
    if status.drain_overdue_seconds:
        parts.append(
            click.style(f"drain overdue by {_duration(status.drain_overdue_seconds)}", fg="yellow")
        )
    if not status.has_stateful_check:
        parts.append(click.style("no stateful check: state is unprotected", fg="yellow"))
    lines.append("Status    " + "   ".join(parts))
    return lines


def _policy_problem(inputs: Sequence[InputPage]) -> str:
    names = ", ".join(metric.policy for metric in inputs if metric.never_scales_down)
    if not names:
        return ""
    return (
        f"The query of {names} never allows a scale-down, because its total may lack members. "
        "Set coverageQuery, or validity.sparse."
    )


def _reason(status: StatusPage, width: int | None) -> list[str]:
    why = status.why or (status.round.reason if status.round is not None else "")
    lines = []
    if status.ordered is not None:
        lines.append(f"Override  {status.ordered} replicas")
    if status.suggested_up is not None or status.suggested_down is not None:
        up, down = _number(status.suggested_up), _number(status.suggested_down)
        lines.append(f"Suggested up {up}   down {down}")
    if why:
        lines += _labeled_paragraph("Why", why, width)
    return lines


def _labeled_paragraph(
    name: str, message: str, width: int | None, *, is_error: bool = False
) -> list[str]:
    """Wrap text next to a label; return no lines for empty text."""
    if not message:
        return []
    inner = None if width is None else width - _LABEL_WIDTH
    rendered = [
        click.style(line, fg="red" if is_error else None)
        for line in paragraph(message, width=inner)
    ]
    names = [name, *[""] * len(rendered)]
    return [f"{left:{_LABEL_WIDTH}}{right}" for left, right in zip(names, rendered, strict=False)]


def _inputs(inputs: Sequence[InputPage], now_s: float, width: int | None) -> list[str]:
    rows = [
        [
            metric.policy,
            "-" if metric.value is None else f"{metric.value:g}",
            str(metric.up_per_replica or "-"),
            str(metric.down_per_replica or "-"),
            _ago(metric.at, now_s),
            _validity(metric),
        ]
        for metric in inputs
    ]
    headers = ["INPUT", "VALUE", "UP", "DOWN", "AGE", "VALID"]
    return table(headers, rows, width=width)


def _validity(metric: InputPage) -> str:
    if not metric.at:
        return "not polled by this member"
    if metric.up_unknown and metric.down_unknown:
        return f"no ({metric.down_unknown}): {metric.why}"
    if metric.down_unknown:
        return f"scale-up only ({metric.down_unknown}): {metric.why}"
    return "yes" if metric.is_checked else "yes, unchecked"


def _state(member: MemberPage) -> str:
    if not member.is_alive:
        return "gone"
    return "stopping" if member.is_stopping else "alive"


def _phase(round_status: RoundPage) -> str:
    return click.style(round_status.phase, fg="green" if round_status.phase == "Done" else "yellow")


def _yes_no(*, value: bool) -> str:
    return "yes" if value else "no"


def _number(value: int | None) -> str:
    return "-" if value is None else str(value)


def _until(text: str, now_s: float) -> str:
    remaining_s = datetime.fromisoformat(text).timestamp() - now_s
    return f"in {_duration(remaining_s)}" if remaining_s > 0 else f"{_duration(-remaining_s)} ago"


def _ago(text: str, now_s: float) -> str:
    return _duration(max(0.0, now_s - datetime.fromisoformat(text).timestamp())) if text else "-"


def _duration(seconds: float) -> str:
    whole = round(seconds)
    if whole < MINUTE_S:
        return f"{whole}s"
    if whole < HOUR_S:
        return f"{whole // MINUTE_S}m{whole % MINUTE_S:02}s"
    return f"{whole // HOUR_S}h{whole % HOUR_S // MINUTE_S:02}m"
