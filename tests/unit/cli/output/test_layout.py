"""Columns and paragraphs, with and without a width."""

import click

from springtide.cli.output.layout import TableStyle, paragraph, rows_table, table

HEADERS = ("GROUP", "PODS", "WHY")
LONG = "eight cards lack memory on every one of the nodes that this group would add"


def test_columns_are_as_wide_as_their_widest_cell() -> None:
    lines = table(HEADERS, [("a100-80g", "x", "best"), ("t4", "y z", "")], width=None)

    assert [click.unstyle(line) for line in lines] == [
        "GROUP     PODS  WHY",
        "a100-80g  x     best",
        "t4        y z",
    ]


def test_without_a_width_no_line_is_broken() -> None:
    lines = table(HEADERS, [("a100-80g", "x", LONG * 5)], width=None)

    assert len(lines) == 2


def test_a_last_column_with_room_for_prose_is_wrapped_inside_itself() -> None:
    lines = table(HEADERS, [("a100-80g", "a/train-0", LONG)], width=64)

    plain = [click.unstyle(line) for line in lines]
    assert max(map(len, plain)) <= 64
    assert plain[1].startswith("a100-80g  a/train-0  eight cards")
    assert plain[2].startswith(" " * len("a100-80g  a/train-0  "))
    assert " ".join(line[21:] for line in plain[1:]) == LONG


def test_two_long_columns_fit_the_width() -> None:
    lines = table(HEADERS, [("a100-80g", LONG, LONG)], width=80)

    assert max(len(click.unstyle(line)) for line in lines) <= 80


def test_headings_can_be_left_out() -> None:
    assert table(("GROUP",), [("t4",)], width=None, has_headers=False) == ["t4"]


def test_colour_does_not_move_columns() -> None:
    coloured = table(HEADERS, [("t4", "x", "best")], width=None, first_colour="green")
    plain = table(HEADERS, [("t4", "x", "best")], width=None)

    assert coloured != plain
    assert [click.unstyle(line) for line in coloured] == [click.unstyle(line) for line in plain]


def test_a_paragraph_keeps_its_indent_on_every_line() -> None:
    lines = paragraph(LONG, width=40, indent="  ")

    assert all(line.startswith("  ") and len(line) <= 40 for line in lines)
    assert " ".join(line.strip() for line in lines) == LONG


def test_a_command_is_not_wrapped_if_it_fits_a_line() -> None:
    lines = paragraph("Add the output of `kubectl get pdb -A -o json`.", width=40)

    assert lines == ["Add the output of", "`kubectl get pdb -A -o json`."]


def test_a_paragraph_without_a_width_is_one_line() -> None:
    assert paragraph(LONG, width=None, indent="  ") == [f"  {LONG}"]


NODE = "ip-10-40-102-58.eu-west-1.compute.internal"


def test_a_sentence_without_room_goes_below_its_row() -> None:
    lines = table(("NODE", "STATUS", "WHY"), [(NODE, "Degraded", LONG)], width=80)

    assert lines[1:] == [f"{NODE}  Degraded", f"  {LONG}"]


def test_columns_without_room_go_below_their_row_with_labels() -> None:
    lines = table(("NODE", "TO", "PODS"), [(NODE, NODE, "3")], width=80)

    assert lines[1:] == [NODE, f"  to: {NODE}; pods: 3"]


def test_a_name_that_is_wider_than_the_terminal_stays_whole() -> None:
    assert table(("NODE", "PODS"), [(NODE, "3")], width=40)[1:] == [NODE, "  pods: 3"]


def test_optional_columns_are_dropped_in_order_until_the_table_fits() -> None:
    headers, rows = ("NODE", "GROUP", "ZONE", "PODS"), [(NODE, "inference-l40s", "eu-west-1a", "3")]

    def cells(style: TableStyle) -> str:
        return " ".join(
            " ".join(rows_table(headers, rows, style, optional=headers[1:3])[1:]).split()
        )

    assert cells(TableStyle(width=80)) == f"{NODE} inference-l40s eu-west-1a 3"
    assert cells(TableStyle(width=60)) == f"{NODE} eu-west-1a 3"
    assert cells(TableStyle(width=50)) == f"{NODE} 3"
    assert "inference-l40s" in cells(TableStyle(width=50, is_wide=True))


def test_a_cell_is_coloured_by_its_text() -> None:
    lines = table(("JOB", "VERDICT"), [("a", "never")], width=80, colours={"never": "red"})

    assert lines[1] == f"a    {click.style('never', fg='red')}"


def test_an_indent_belongs_to_the_first_word_of_its_cell() -> None:
    rows = [("refused", LONG), ("  CardInsufficientMemory", "3")]

    plain = [
        click.unstyle(line) for line in table(("PODS", "WHY"), rows, width=40, is_comparison=True)
    ]

    assert any(line.startswith("  CardInsufficientMemory  3") for line in plain)
    assert max(map(len, plain)) <= 40
