"""The last release, which the tests of upgrades take from the git history."""

from pathlib import Path
from typing import Final, NamedTuple

from bench.baseline import export_commit

PREVIOUS: Final = "0a510753"


class Checkout(NamedTuple):
    executable: str
    chart: Path


def previous_release(folder: Path) -> Checkout:
    """Write its files to the empty `folder`. It runs on the libraries that are installed now."""
    executable = export_commit(PREVIOUS, folder)
    return Checkout(str(executable), folder / "deploy/charts/springtide")
