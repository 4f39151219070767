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
ON_A_TERMINAL = {
    ROOT / "README.md",
    ROOT / "docs/concepts/planning.md",
    ROOT / "docs/guides/check-a-job.md",
    ROOT / "docs/guides/consolidate.md",
    ROOT / "docs/guides/node-groups.md",
    ROOT / "docs/guides/usage.md",
}
"""These show a terminal of 80 columns, and the others a pipe."""
BLOCK = re.compile(
    r"^```\w*\n\$ (?P<command>springtide (?:plan|gang \w+|headroom|usage|consolidate|replay|profile \w+|why [^\n]*-f) examples/[^\n]*)\n"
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
    if path in ON_A_TERMINAL:
        monkeypatch.setattr("sys.stdout.isatty", lambda: True)
        monkeypatch.setenv("COLUMNS", "80")
        monkeypatch.setenv("NO_COLOR", "1")

    def regenerate(block: re.Match[str]) -> str:
        if "--prometheus" in block["command"]:  # The examples have no samples.
            return block[0]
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
