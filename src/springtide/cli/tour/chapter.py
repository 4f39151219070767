"""What the demo of one system says, and its layout."""

from collections.abc import Sequence

import msgspec

from springtide.cli.output.layout import INDENT, TableStyle, headline, paragraph, table


class Chapter(msgspec.Struct, frozen=True, kw_only=True):
    """`outcome` has a row for each set-up: its name, and a cell for each of the `columns`.

    The best set-up without Springtide is among them. `conclusion` gives Springtide's price, and says
    where that set-up is as good. The tour shows the fields up to it. Each of the `details` is a block
    of finished lines.
    """

    title: str
    problem: str
    columns: Sequence[str]
    outcome: Sequence[Sequence[str]]
    conclusion: str
    details: Sequence[list[str]]
    simulated: str
    next_step: str
    command: str = ""


def in_short(chapter: Chapter, title: str, style: TableStyle) -> list[list[str]]:
    """Return the blocks of lines that the tour shows."""
    return [
        [*headline(title, style, colour="cyan"), *paragraph(chapter.problem, width=style.width)],
        indented_table(("SET-UP", *chapter.columns), chapter.outcome, style),
        paragraph(chapter.conclusion, width=style.width),
    ]


def in_full(chapter: Chapter, style: TableStyle) -> list[list[str]]:
    next_step = paragraph(f"On your cluster: {chapter.next_step}", width=style.width)
    if chapter.command:
        next_step.append(INDENT + chapter.command)
    return [
        *in_short(chapter, chapter.title, style),
        *chapter.details,
        paragraph(f"Simulated: {chapter.simulated}", width=style.width),
        next_step,
    ]


def indented_table(
    headers: Sequence[str], rows: Sequence[Sequence[str]], style: TableStyle
) -> list[str]:
    width = style.width and style.width - len(INDENT)
    return [INDENT + line for line in table(headers, rows, width=width, is_comparison=True)]
