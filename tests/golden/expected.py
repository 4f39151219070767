"""Golden file comparison. `make golden` regenerates the files; review the diff."""

import os
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
TIMING = re.compile(r"\bin [0-9]+\.[0-9]+ s\b")
EXAMPLES = ROOT / "examples"
FOLDERS = {
    "-".join(path.parent.relative_to(EXAMPLES).parts): path.parent
    for path in sorted(EXAMPLES.rglob("groups.yaml"))
}


def assert_golden(path: Path, actual: str) -> None:
    """Compare text with a golden file, or write it when regenerating."""
    if is_regenerating():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(actual, encoding="utf-8")

    assert path.exists(), f"{path.relative_to(ROOT)} is missing: run `make golden`."
    assert actual == path.read_text(encoding="utf-8")


def without_timings(text: str) -> str:
    """Replace durations with a constant."""
    return TIMING.sub("in 0.00 s", text)


def is_regenerating() -> bool:
    return bool(os.environ.get("SPRINGTIDE_REGENERATE"))
