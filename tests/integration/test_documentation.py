"""The tutorials' commands succeed, and the links outside the documentation site resolve."""

import re

import pytest

from tests.support.harness.tutorials import ROOT, follow

TUTORIALS = [
    ROOT / "docs/getting-started/install.md",
    ROOT / "docs/getting-started/quickstart.md",
    ROOT / "docs/guides/scale-from-zero.md",
    ROOT / "docs/guides/check-headroom.md",
    ROOT / "docs/guides/check-a-job.md",
    ROOT / "docs/guides/usage.md",
    ROOT / "docs/guides/optimize-cost.md",
]


@pytest.mark.exhaustive
@pytest.mark.parametrize("page", TUTORIALS, ids=lambda page: page.stem)
def test_a_tutorial_can_be_followed(page, tmp_path):
    follow(page.read_text("utf-8"), tmp_path)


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


def test_packages_and_files_of_the_designs_exist():
    pages = ("docs/concepts/designs.md", "docs/development/designs-in-code.md")
    text = "".join((ROOT / page).read_text("utf-8") for page in pages)
    paths = re.findall(r"`((?:deploy|src)/[^`]+)`", text)
    last_cells = re.findall(r"\| (`[^|]+) \|$", text, re.MULTILINE)
    for cell in last_cells:
        package, *tests = re.findall(r"`([^`]+)`", cell)
        paths.append(f"src/springtide/{package.replace('.', '/')}/__init__.py")
        paths += [f"tests/{test}" for test in tests]

    assert last_cells
    assert not [path for path in paths if not (ROOT / path).exists()]
