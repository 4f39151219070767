"""A report's summary, and the notes that it used. `-o wide` has all notes, and the timings."""

from collections.abc import Sequence

from springtide.base.formatting import pluralize
from springtide.cli.output.layout import TableStyle, headline, paragraph, paragraphs
from springtide.cli.output.progress import CommandTimings
from springtide.state.reporting.sections import InputReport, NotEvaluated, ProblemReport


def summary_lines(summary: str, problems: Sequence[ProblemReport], style: TableStyle) -> list[str]:
    """Return a report's first sentences, which must not read as a yes if it is incomplete."""
    is_incomplete = any(problem.is_blocking for problem in problems)
    return headline(
        f"{summary} This is incomplete; see below." if is_incomplete else summary, style
    )


def note_lines(
    summary: InputReport, style: TableStyle, not_evaluated: Sequence[NotEvaluated] = ()
) -> list[str]:
    """Return the notes of a report, after the fields that it could not evaluate."""
    notes = summary.notes if style.is_wide else summary.shown_notes
    return paragraphs(remarks(not_evaluated, notes, style), style)


def remarks(items: Sequence[NotEvaluated], notes: Sequence[str], style: TableStyle) -> list[str]:
    """Return a remark for each relevant unevaluated field, followed by the notes."""
    evaluated = (item.text for item in items if style.is_wide or item.is_required)
    return [*evaluated, *notes]


def footer(
    objects: int,
    problems: Sequence[ProblemReport],
    timings: CommandTimings,
    style: TableStyle,
    *,
    verb: str,
) -> list[str]:
    """Return the number of warnings that were not printed, and with `-o wide` the timings."""
    sentences = []
    warnings = [problem for problem in problems if not problem.is_blocking]
    if warnings and not style.has_warnings:
        subject = warnings[0].object if len(warnings) == 1 else ""
        count = pluralize(len(warnings), "warning")
        sentences.append(f"{count} about {subject or 'the input'}; see --warnings.")
    if style.is_wide:
        sentences.append(
            f"Read {pluralize(objects, 'object')} in {timings.reading_s:.2f} s. "
            f"{verb} in {timings.computing_s:.2f} s."
        )
    return paragraph(" ".join(sentences), width=style.width) if sentences else []
