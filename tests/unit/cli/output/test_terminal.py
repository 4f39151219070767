"""Terminal capability detection."""

import pytest

from springtide.cli.output.terminal import Terminal

SENTENCE = "2 → 3 nodes × 8, it’s done"


@pytest.mark.parametrize(
    ("encoding", "expected"),
    [("utf-8", SENTENCE), ("ascii", "2 -> 3 nodes x 8, it's done")],
)
def test_unencodable_symbols_fall_back_to_ascii(
    encoding: str, expected: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Terminal(encoding=encoding).write(SENTENCE)

    assert capsys.readouterr().out == f"{expected}\n"


def test_colour_is_printed_only_when_enabled(capsys: pytest.CaptureFixture[str]) -> None:
    coloured = "\x1b[32mt4\x1b[0m"

    Terminal(has_colour=True).write(coloured)
    Terminal(has_colour=False).write(coloured)

    assert capsys.readouterr().out == f"{coloured}\nt4\n"
