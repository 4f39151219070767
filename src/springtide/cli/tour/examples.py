"""Finds the examples that ship with the package."""

from contextlib import suppress
from pathlib import Path
from typing import Final

CLUSTER: Final = "ml-platform"
PEAK: Final = "ml-platform-peak"
"""What `demo ui` adds to that cluster, so that each system has something under way."""
NAMESPACE: Final = "serving-prod"
JOB: Final = "deploy/qwen-72b-instruct"
"""A job that waits in that cluster."""
OVERSIZED_NAMESPACE: Final = "research"
OVERSIZED_JOB: Final = "statefulset/protein-folding"
"""A job that can never start there. The tour shows it, because its answer needs no background."""


def example_path(example: str) -> str:
    package = Path(__file__).parents[2]
    # An editable installation has the examples at the root of the checkout.
    root = package if (package / "examples").is_dir() else package.parent.parent
    path = root / "examples" / example
    with suppress(ValueError):
        path = path.relative_to(Path.cwd())
    return str(path)
