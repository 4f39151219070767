"""The guides match the examples that are tested."""

import re
from pathlib import Path
from typing import Final

DOCS: Final = Path(__file__).resolve().parents[3] / "docs"


def test_the_library_guide_shows_the_example_that_is_tested():
    example = (DOCS.parent / "examples/echo/service.py").read_text(encoding="utf-8")

    assert example in (DOCS / "reference/replicas-library.md").read_text(encoding="utf-8")
    assert set(re.findall(r"(?:from|import) (springtide\S*)", example)) <= {"springtide.replicas"}


def test_the_inference_guide_shows_the_example_that_is_tested():
    guide = (DOCS / "guides/replicas-inference.md").read_text(encoding="utf-8")

    for name in ("replicas.yaml", "helm-plugin/plugin.yaml"):
        assert (DOCS.parent / "examples/inference" / name).read_text(encoding="utf-8") in guide
