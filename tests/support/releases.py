"""The earlier releases, which the tests of upgrades take from the git history."""

from pathlib import Path
from typing import Final, NamedTuple

from bench.baseline import export_commit

COMMITS: Final = {
    "0.1.0": "b7ea037",
    "0.1.0.post1": "a459451d",
    "0.2.0": "c36da886",
    "0.4.0": "9a566694",
    "0.5.0": "797783e8",
    "0.6.0": "9665870b",
}
PREVIOUS: Final = list(COMMITS.values())[-1]


class Checkout(NamedTuple):
    executable: str
    chart: Path


def previous_release(folder: Path) -> Checkout:
    """Write its files to the empty `folder`. It runs on the libraries that are installed now."""
    executable = export_commit(PREVIOUS, folder)
    return Checkout(str(executable), folder / "deploy/charts/springtide")
