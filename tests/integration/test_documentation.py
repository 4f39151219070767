"""The tutorials' commands succeed, and the links outside the documentation site resolve."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TUTORIALS = [
    *sorted(ROOT.glob("docs/getting-started/*.md")),
    ROOT / "docs/guides/scale-from-zero.md",
    ROOT / "docs/guides/check-headroom.md",
]
BLOCK = re.compile(r"(.*?)^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", TUTORIALS, ids=lambda page: page.stem)
def test_a_tutorial_can_be_followed(page, tmp_path):
    """Save `yaml` blocks as instructed, run `sh` blocks, and expect `text` blocks as output."""
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    environment = os.environ | {"PATH": str(Path(sys.executable).parent)}
    output = ""

    for prose, language, block in BLOCK.findall(page.read_text("utf-8")):
        if language == "yaml":
            (tmp_path / re.search(r"as `(\S+)`", prose)[1]).write_text(block)
        elif language == "sh":
            command = ["/bin/sh", "-ec", block]
            output = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
        elif language == "text":
            assert block in output

    assert output


def test_readme_links_resolve():
    pages = [*ROOT.glob("*.md")]
    for folder in ("deploy", "examples", "tests", "tools"):
        pages += ROOT.glob(f"{folder}/**/README.md")

    assert not [
        f"{page.relative_to(ROOT)}: {target}"
        for page in pages
        for target in re.findall(r"\]\((?!https?:)([^)#\s]+)", page.read_text("utf-8"))
        if not (page.parent / target).exists()
    ]
