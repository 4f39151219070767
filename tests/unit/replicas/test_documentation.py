"""The guides match the examples that are tested."""

import re
from pathlib import Path
from typing import Final

import pytest

DOCS: Final = Path(__file__).resolve().parents[3] / "docs"


def test_the_library_guide_shows_the_example_that_is_tested():
    example = (DOCS.parent / "examples/echo/service.py").read_text(encoding="utf-8")

    assert example in (DOCS / "reference/replicas-library.md").read_text(encoding="utf-8")
    assert set(re.findall(r"(?:from|import) (springtide\S*)", example)) <= {"springtide.replicas"}


@pytest.mark.parametrize(
    ("page", "name"),
    [("replicas-hpa.md", "replicas.yaml"), ("replicas-helm.md", "helm-plugin/plugin.yaml")],
)
def test_a_guide_shows_the_inference_example_that_is_tested(page, name):
    example = (DOCS.parent / "examples/inference" / name).read_text(encoding="utf-8")

    assert example in (DOCS / "guides" / page).read_text(encoding="utf-8")
