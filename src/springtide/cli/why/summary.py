"""The default output of `springtide why`: an answer for each job or pod, or the waiting jobs."""

import shlex
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import click

from springtide.apps.why.report import (
    STUCK,
    VERDICT_TITLES,
    Advice,
    JobWhy,
    PodWhy,
    Verdict,
    WaitingCause,
    WaitingJobs,
    WhyReport,
)
from springtide.apps.why.wording.answers import (
    Answer,
    answer_for_failing,
    answer_for_job,
    answer_for_pod,
    pods_beyond_jobs,
)
from springtide.base.escaping import escape_controls
from springtide.base.formatting import pluralize
from springtide.base.timestamps import short_age
from springtide.cli.output.layout import GAP, INDENT, TableStyle, paragraph
from springtide.engine.explain.changes import ChangeKind

_COLOURS: Final = {
    Verdict.SCHEDULED: "green",
    Verdict.STARTS_NOW: "green",
    Verdict.AFTER_SCALE_UP: "cyan",
    Verdict.AFTER_PREEMPTION: "cyan",
    Verdict.NEVER: "red",
}
_WAITS: Final = "yellow"
_HEADERS: Final = ("JOB", "WANTS", "AGE", "VERDICT")
_CAUSE_HEADERS: Final = ("OLDEST JOB", "AGE", "JOBS", "DEVICES", "VERDICT")
_UNJUDGED: Final = "not planned"
_PODS_BESIDE_LIST_MAX: Final = 3


class _Row(NamedTuple):
    """The `cells` from a name to a verdict, which has this `colour`, and the `cause` below them."""

    cells: Sequence[str]
    colour: str
    cause: str


def answers(
    report: WhyReport, style: TableStyle, now_s: float, input_arguments: Sequence[str]
) -> Iterator[list[str]]:
    """Yield the sections. A single waiting job gets its whole answer instead of a row."""
    waiting, jobs = report.waiting, report.jobs
    if waiting and waiting.total > 1:
        yield from waiting_table(waiting, style, now_s)
        yield _next_command(waiting, input_arguments)
    elif waiting:
        jobs = waiting.jobs
    pods = pods_beyond_jobs(report)
    # That a job is scheduled is no answer while one of its pods cannot start.
    last = [job for job in jobs if pods and job.verdict is Verdict.SCHEDULED]
    yield from (job_answer(job, style) for job in jobs if job not in last)
    yield from failing_answers(report, style)
    shown = pods[: _PODS_BESIDE_LIST_MAX if waiting else style.rows_max]
    is_complete = not any(problem.is_blocking for problem in report.problems)
    for item in shown:
        yield _pod(item, style, is_complete=is_complete)
    if omitted := sum(len(item.pods) for item in pods[len(shown) :]):
        yield [f"{pluralize(omitted, 'more pod')}; -o wide lists them."]
    yield from (job_answer(job, style) for job in last)


def failing_answers(report: WhyReport, style: TableStyle) -> Iterator[list[str]]:
    """Yield a section for each job that has devices and does not work."""
    is_beside_list = report.waiting is not None and not style.is_wide
    shown = report.failing[: _PODS_BESIDE_LIST_MAX if is_beside_list else style.rows_max]
    for job in shown:
        yield _lines(answer_for_failing(job), _colour(job.why), style)
    if omitted := len(report.failing) - len(shown):
        yield [f"{pluralize(omitted, 'more failing job')}; -o wide lists them."]


def job_answer(job: JobWhy, style: TableStyle) -> list[str]:
    """Return the verdict with its cause, the evidence, and what would help."""
    return _lines(answer_for_job(job), _colour(job), style)


def _pod(item: PodWhy, style: TableStyle, *, is_complete: bool) -> list[str]:
    colour = "green" if item.fits and is_complete and not item.remedy else _WAITS
    return _lines(answer_for_pod(item), colour, style)


def _lines(answer: Answer, colour: str, style: TableStyle) -> list[str]:
    headline = paragraph(answer.headline, width=style.width)
    lines = [click.style(line, fg=colour, bold=True) for line in headline]
    if answer.evidence:
        lines += paragraph(" ".join(answer.evidence), width=style.width, indent=INDENT)
    return [*lines, *_advice(answer.advice, style)]


def _advice(advice: Sequence[Advice], style: TableStyle) -> list[str]:
    if len(advice) == 1 and not advice[0].command:
        return paragraph(_advice_text(advice[0]), width=style.width, indent=INDENT)
    lines = [f"{INDENT}What would help:"] if advice else []
    for number, item in enumerate(advice, start=1):
        label = f"{INDENT}{number}. "
        first, *rest = paragraph(_advice_text(item), width=style.width, indent=" " * len(label))
        lines += [label + first.lstrip(), *rest]
        if item.command:
            # A command is never wrapped, so that it can be copied.
            lines.append(f"{' ' * len(label)}{INDENT}{escape_controls(item.command)}")
    return lines


def _advice_text(item: Advice) -> str:
    return f"{item.text} See -o wide." if item.kind == ChangeKind.MOVE_PODS else item.text


def waiting_table(waiting: WaitingJobs, style: TableStyle, now_s: float) -> Iterator[list[str]]:
    """Yield the count, and a row for each job, or for each cause if they are many. The most urgent lead."""
    devices = f" for {waiting.devices}" if waiting.devices else ""
    verb = "waits" if waiting.total == 1 else "wait"
    total = paragraph(f"{pluralize(waiting.total, 'job')} {verb}{devices}.", width=style.width)
    yield [click.style(line, bold=True) for line in total]
    if waiting.causes:
        yield from _cause_table(waiting.causes, style, now_s)
        if not style.is_wide:
            return
    rows = []
    for job in sorted(waiting.jobs, key=_urgency):
        cause = job.cause.text if job.cause and job.verdict is not Verdict.STARTS_NOW else ""
        rows.append(_Row(_row(job, now_s), _colour(job), cause))
    lines = _table(_HEADERS, rows, style)
    if omitted := waiting.total - len(rows):
        hint = "name one to see it" if style.is_wide else "-o wide lists more"
        lines.append(f"... and {pluralize(omitted, 'newer job')}; {hint}.")
    yield lines


def _cause_table(
    causes: Sequence[WaitingCause], style: TableStyle, now_s: float
) -> Iterator[list[str]]:
    rows = [_cause_row(cause, now_s) for cause in causes[: style.rows_max]]
    lines = _table(_CAUSE_HEADERS, rows, style)
    if omitted := sum(cause.jobs for cause in causes[len(rows) :]):
        lines.append(f"... and {pluralize(omitted, 'job')} with other causes; -o wide lists them.")
    yield lines
    if unjudged := sum(cause.jobs for cause in causes if cause.verdict is None):
        text = (
            f"To save time, the pods of {pluralize(unjudged, 'job')} were only checked one by one."
        )
        yield paragraph(text, width=style.width)


def _cause_row(cause: WaitingCause, now_s: float) -> _Row:
    title, colour = _UNJUDGED, _WAITS
    if cause.kind == "Overdue":
        title, colour = STUCK, "red"
    elif cause.verdict:
        title, colour = VERDICT_TITLES[cause.verdict], _COLOURS.get(cause.verdict, _WAITS)
    cells = (
        escape_controls(cause.oldest.partition("/")[2]),
        short_age(cause.created, now_s),
        str(cause.jobs),
        escape_controls(cause.devices or "none"),
        title.lower(),
    )
    if cause.verdict is Verdict.STARTS_NOW:
        return _Row(cells, colour, "")
    example = f" The oldest: {cause.example}" if cause.example else ""
    return _Row(cells, colour, cause.text + example)


def _table(headers: Sequence[str], rows: Sequence[_Row], style: TableStyle) -> list[str]:
    columns = zip(headers, *(row.cells for row in rows), strict=True)
    widths = [max(map(len, column)) for column in columns]
    if style.width:
        room = style.width - sum(widths[1:]) - len(GAP) * (len(widths) - 1)
        widths[0] = max(min(widths[0], room), len(headers[0]))
    header = _line(headers, widths) + headers[-1]
    lines = [click.style(header, bold=True)] if style.has_headers else []
    for (name, *cells), colour, cause in rows:
        # A name is never cut. A long one gets its own line, so the cells stay under their headers.
        is_long = len(name) > widths[0]
        if is_long:
            lines.append(name)
        text = _line(["" if is_long else name, *cells], widths)
        lines.append(text + click.style(cells[-1], fg=colour))
        if cause:
            lines += paragraph(cause, width=style.width, indent=INDENT)
    return lines


def _urgency(job: JobWhy) -> int:
    return -1 if job.overdue else list(VERDICT_TITLES).index(job.shown_verdict)


def _colour(job: JobWhy) -> str:
    return "red" if job.overdue or job.failure else _COLOURS.get(job.shown_verdict, _WAITS)


def _next_command(waiting: WaitingJobs, input_arguments: Sequence[str]) -> list[str]:
    """Return the command that explains the list's first job from the same input."""
    first = waiting.causes[0].oldest if waiting.causes else min(waiting.jobs, key=_urgency).job
    kind, namespace, name = first.split("/", 2)
    words = ["springtide", "why", "-n", namespace, f"{kind.lower()}/{name}", *input_arguments]
    lead = "For the evidence and what would help, name a job:"
    return [lead, INDENT + escape_controls(shlex.join(words))]


def _row(job: JobWhy, now_s: float) -> tuple[str, str, str, str]:
    wants = ""
    if job.wants:
        first, each = job.wants[0], job.wants[0].text
        wants = f"{first.pods} × {each}" if each else pluralize(first.pods, "pod")
        wants += " +" if len(job.wants) > 1 else ""
    name, verdict = (
        job.job.partition("/")[2],
        STUCK if job.overdue else VERDICT_TITLES[job.shown_verdict],
    )
    return (
        escape_controls(name),
        escape_controls(wants),
        short_age(job.created, now_s),
        verdict.lower(),
    )


def _line(cells: Sequence[str], widths: Sequence[int]) -> str:
    """Return a row without its last cell, which is not padded."""
    padded = (cell.ljust(width) for cell, width in zip(cells[:-1], widths, strict=False))
    return GAP.join(padded) + GAP
