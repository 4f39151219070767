"""What the demo of one system says, and its layout."""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.cli.output.layout import INDENT, TableStyle, headline, paragraph, table

_LABEL_WIDTH: Final = len("Skip if:  ")


class Chapter(msgspec.Struct, frozen=True, kw_only=True):
    """The text of one demo, for a Kubernetes user who has read nothing else about Springtide.

    `outcome` has a row for each set-up: its name, and a cell for each of the `columns`. The best
    set-up without Springtide is among them. `conclusion` says how to read that table.
    The tour shows the fields up to `skip_if`. Each of the `details` is a block of finished lines.
    """

    title: str
    problem: str
    solution: str
    columns: Sequence[str]
    outcome: Sequence[Sequence[str]]
    conclusion: str
    needs: str
    skip_if: str
    details: Sequence[list[str]]
    simulated: str
    next_step: str
    command: str = ""


def in_short(chapter: Chapter, number: int, name: str, style: TableStyle) -> list[list[str]]:
    """Return the blocks of lines that the tour shows."""
    return [
        *_comparison(chapter, f"{number}. {chapter.title}", style),
        [*_conditions(chapter, style), *details_command(name, style)],
    ]


def in_full(chapter: Chapter, style: TableStyle) -> list[list[str]]:
    next_step = paragraph(f"On your cluster: {chapter.next_step}", width=style.width)
    if chapter.command:
        next_step.append(INDENT + chapter.command)
    return [
        *_comparison(chapter, chapter.title, style),
        *chapter.details,
        _conditions(chapter, style),
        paragraph(f"Simulated: {chapter.simulated}", width=style.width),
        next_step,
    ]


def indented_table(
    headers: Sequence[str], rows: Sequence[Sequence[str]], style: TableStyle
) -> list[str]:
    width = style.width and style.width - len(INDENT)
    return [INDENT + line for line in table(headers, rows, width=width, is_comparison=True)]


def details_command(name: str, style: TableStyle) -> list[str]:
    return labelled("Details:", f"springtide demo {name}", style)


def labelled(label: str, text: str, style: TableStyle) -> list[str]:
    """Return the text in a column to the right of its label."""
    margin = INDENT + " " * _LABEL_WIDTH
    first, *others = paragraph(text, width=style.width, indent=margin)
    return [INDENT + label.ljust(_LABEL_WIDTH) + first.removeprefix(margin), *others]


def _comparison(chapter: Chapter, title: str, style: TableStyle) -> list[list[str]]:
    introduction = paragraph(f"{chapter.problem} {chapter.solution}", width=style.width)
    return [
        [*headline(title, style, colour="cyan"), *introduction],
        indented_table(("SET-UP", *chapter.columns), chapter.outcome, style),
        paragraph(chapter.conclusion, width=style.width),
    ]


def _conditions(chapter: Chapter, style: TableStyle) -> list[str]:
    return [
        *labelled("Needs:", chapter.needs, style),
        *labelled("Skip if:", chapter.skip_if, style),
    ]
