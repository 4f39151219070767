"""The last recorded run of each benchmark, from which `make pages` writes "Speed and memory"."""

import os
import platform
import re
import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, Literal

import msgspec

from springtide import __version__

ROOT: Final = Path(__file__).resolve().parents[1]
FOLDER: Final = ROOT / "bench/recorded"


class RecordedFigure(msgspec.Struct, frozen=True, kw_only=True):
    """`slowdown` is the calibration loop's time around the figure, relative to the reference."""

    name: str
    value: float
    unit: str
    note: str
    slowdown: float


class Result(msgspec.Struct, frozen=True, kw_only=True):
    version: Literal[1] = 1
    release: str
    machine: str
    commit: str
    time: datetime
    figures: Sequence[RecordedFigure]


def write_result(benchmark: str, figures: Sequence[RecordedFigure]) -> None:
    commit = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], cwd=ROOT, text=True)
    result = Result(
        release=_release(),
        machine=_machine(),
        commit=commit.strip(),
        time=datetime.now(UTC).replace(microsecond=0),  # noqa: TID251 - the time of this run
        figures=figures,
    )
    FOLDER.mkdir(exist_ok=True)
    text = msgspec.json.format(msgspec.json.encode(result), indent=1)
    (FOLDER / f"{benchmark}.json").write_bytes(text + b"\n")


def read_results() -> dict[str, Result]:
    paths = sorted(FOLDER.glob("*.json"))
    return {path.stem: msgspec.json.decode(path.read_bytes(), type=Result) for path in paths}


def _release() -> str:
    if "\n## Unreleased\n" in (ROOT / "CHANGELOG.md").read_text("utf-8"):
        return f"{__version__} with later changes"
    return __version__


def _machine() -> str:
    named = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    processor = named[1] if named else platform.machine()
    python = ".".join(platform.python_version_tuple()[:2])
    return f"{len(os.sched_getaffinity(0))} cores ({processor}) and Python {python}"
