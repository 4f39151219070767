"""Command output in the documentation matches the program.

Blocks that start with `$ springtide` and use `examples/` are run from the repository root.
"""

import contextlib
import re
import shlex
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.golden.expected import ROOT, is_regenerating, without_timings

DOCUMENTS = [
    ROOT / "README.md",
    *sorted((ROOT / "docs").rglob("*.md")),
    *sorted((ROOT / "examples").rglob("README.md")),
]
BLOCK = re.compile(
    r"^```\w*\n\$ (?P<command>springtide (?:plan|gang \w+|headroom|usage|replay|profile \w+|why [^\n]*-f) examples/[^\n]*)\n"
    r"(?P<shown>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)

DOCUMENTS_WITH_OUTPUT = [
    path for path in DOCUMENTS if path.exists() and BLOCK.search(path.read_text("utf-8"))
]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "path", DOCUMENTS_WITH_OUTPUT, ids=lambda path: str(path.relative_to(ROOT))
)
def test_documented_output_matches_the_program(
    path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    text = path.read_text(encoding="utf-8")
    if path == ROOT / "README.md":  # It shows a terminal of 80 columns.
        monkeypatch.setattr("sys.stdout.isatty", lambda: True)
        monkeypatch.setenv("COLUMNS", "80")
        monkeypatch.setenv("NO_COLOR", "1")

    def regenerate(block: re.Match[str]) -> str:
        with contextlib.chdir(ROOT):
            run(shlex.split(block["command"])[1:])
        output = capsys.readouterr().out
        if without_timings(output) == without_timings(block["shown"]):
            return block[0]
        start = block.start("shown") - block.start()
        return f"{block[0][:start]}{output}```"

    expected = BLOCK.sub(regenerate, text)

    if is_regenerating():
        path.write_text(expected, encoding="utf-8")
    assert text == expected or is_regenerating()
