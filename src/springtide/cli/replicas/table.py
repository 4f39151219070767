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


def status_lines(page: StatusPage, *, now_s: float, width: int | None) -> list[str]:
    """Render the status, with times relative to `now_s`."""
    lines = [
        *_head(page),
        "",
        *_round(page, now_s),
        *_numbers(page),
        *_labeled_paragraph("Store", page.store_fault, width, is_fault=True),
        *_reason(page, width),
    ]
    if page.inputs:
        lines += ["", *_inputs(page.inputs, now_s, width)]
    if page.members:
        lines += ["", *members_table(page.members, width=width)]
    if page.complaints:
        lines += ["", click.style("Problems (oldest first):", bold=True)]
        for each in page.complaints:
            rendered = f"{_ago(each.at, now_s)} ago: {each.message}"
            lines += paragraph(rendered, width=width, indent="  ")
    return lines


def members_table(members: Sequence[MemberPage], *, width: int | None) -> list[str]:
    rows = [
        [
            each.name,
            "-" if each.index is None else str(each.index),
            _yes(is_so=each.is_target),
            _yes(is_so=each.is_ready),
            _state(each),
            each.address or "-",
        ]
        for each in members
    ]
    return table(["MEMBER", "INDEX", "TARGET", "READY", "STATE", "ADDRESS"], rows, width=width)


def _head(page: StatusPage) -> list[str]:
    role = (
        "leader" if page.is_leader else f"follower of {page.leader}" if page.leader else "no leader"
    )
    index = "no index" if page.index is None else f"index {page.index}"
    facts = [
        click.style(page.name, bold=True),
        index,
        f"Target {_yes(is_so=page.is_target)}",
        f"Ready {_yes(is_so=page.is_ready)}",
        role,
    ]
    if page.mode != "active":
        facts.append(f"mode {page.mode}")
    if page.is_stopping:
        facts.append("stopping")
    if not page.is_enabled:
        facts.append("disabled")
    return ["   ".join(facts)]


def _round(page: StatusPage, now_s: float) -> list[str]:
    found = page.round
    if found is None:
        return ["Round     none yet: the leader starts one after polling all metrics"]
    change = f"{found.current} → {found.expect}" if found.current != found.expect else found.expect
    lines = [f"Round     {found.generation}   {_phase(found)}   {change} replicas"]
    times = (("start", found.start), ("end", found.end), ("scaling", found.scaling))
    if found.phase != "Done":
        rendered = "   ".join(f"{name} {_until(text, now_s)}" for name, text in times)
        lines.append(f"          {rendered}")
    return lines


def _numbers(page: StatusPage) -> list[str]:
    facts = [
        f"expected {_number(page.expected)}",
        f"floor {_number(page.stateful_index)}",
        f"highest protected {page.floor or '-'}",
    ]
    lines = ["Exported  " + "   ".join(facts)]
    age = page.status_age_seconds
    confirmed = "never confirmed" if age is None else f"confirmed {_duration(age)} ago"
    facts = [confirmed]
    if page.clock_offset_seconds is not None and abs(page.clock_offset_seconds) >= 1:
        facts.append(f"clock offset to Prometheus {page.clock_offset_seconds:+.1f} s")
    if page.drain_overdue_seconds:
        facts.append(
            click.style(f"drain overdue by {_duration(page.drain_overdue_seconds)}", fg="yellow")
        )
    if not page.has_stateful_check:
        facts.append(click.style("no stateful check: state is unprotected", fg="yellow"))
    lines.append("Status    " + "   ".join(facts))
    return lines


def _reason(page: StatusPage, width: int | None) -> list[str]:
    why = page.why or (page.round.reason if page.round is not None else "")
    lines = []
    if page.ordered is not None:
        lines.append(f"Override  {page.ordered} replicas")
    if page.suggested_up is not None or page.suggested_down is not None:
        up, down = _number(page.suggested_up), _number(page.suggested_down)
        lines.append(f"Suggested up {up}   down {down}")
    if why:
        lines += _labeled_paragraph("Why", why, width)
    return lines


def _labeled_paragraph(
    name: str, message: str, width: int | None, *, is_fault: bool = False
) -> list[str]:
    """Wrap text next to a label; return no lines for empty text."""
    if not message:
        return []
    inner = None if width is None else width - _LABEL_WIDTH
    rendered = [
        click.style(each, fg="red" if is_fault else None)
        for each in paragraph(message, width=inner)
    ]
    names = [name, *[""] * len(rendered)]
    return [f"{left:{_LABEL_WIDTH}}{right}" for left, right in zip(names, rendered, strict=False)]


def _inputs(inputs: Sequence[InputPage], now_s: float, width: int | None) -> list[str]:
    rows = [
        [
            each.policy,
            "-" if each.value is None else f"{each.value:g}",
            str(each.up_per_replica or "-"),
            str(each.down_per_replica or "-"),
            _ago(each.at, now_s),
            _validity(each),
        ]
        for each in inputs
    ]
    headers = ["INPUT", "VALUE", "UP", "DOWN", "AGE", "VALID"]
    return table(headers, rows, width=width)


def _validity(each: InputPage) -> str:
    if not each.at:
        return "not polled by this member"
    if each.up_unknown and each.down_unknown:
        return f"no ({each.down_unknown}): {each.why}"
    if each.down_unknown:
        return f"scale-up only ({each.down_unknown}): {each.why}"
    return "yes" if each.is_checked else "yes, unchecked"


def _state(each: MemberPage) -> str:
    if not each.is_alive:
        return "gone"
    return "stopping" if each.is_stopping else "alive"


def _phase(found: RoundPage) -> str:
    return click.style(found.phase, fg="green" if found.phase == "Done" else "yellow")


def _yes(*, is_so: bool) -> str:
    return "yes" if is_so else "no"


def _number(value: int | None) -> str:
    return "-" if value is None else str(value)


def _until(text: str, now_s: float) -> str:
    left_s = datetime.fromisoformat(text).timestamp() - now_s
    return f"in {_duration(left_s)}" if left_s > 0 else f"{_duration(-left_s)} ago"


def _ago(text: str, now_s: float) -> str:
    return _duration(max(0.0, now_s - datetime.fromisoformat(text).timestamp())) if text else "-"


def _duration(seconds: float) -> str:
    whole = round(seconds)
    if whole < MINUTE_S:
        return f"{whole}s"
    if whole < HOUR_S:
        return f"{whole // MINUTE_S}m{whole % MINUTE_S:02}s"
    return f"{whole // HOUR_S}h{whole % HOUR_S // MINUTE_S:02}m"
