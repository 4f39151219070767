"""Locates benchmark input: explicit paths, or the trace in the source checkout.

The public trace is not installed with the package: its licence ships with the source, and few users
need it.
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import springtide
from springtide.apps.bench.jobs import RecordedOrder
from springtide.apps.bench.run import BenchTrace
from springtide.base.errors import SpringtideError
from springtide.cli.bench.options import TRACES
from springtide.edge.files import read
from springtide.wire.source import InputSource

FOLDER: Final = "tests/recorded/openb"
NODES: Final = "openb_node_list_gpu_node.csv"
PODS: Final = "openb_pod_list_"
GOLDEN: Final = "golden"
ARRIVALS: Final = "_arrivals.csv"
RANKS: Final = "_noderank.csv"
PLACEMENTS: Final = "_placements.csv"


class TraceNotFoundError(SpringtideError):
    """A bundled trace was requested outside a source checkout."""


def load_nodes(path: str | None) -> InputSource:
    return _file(str(_bundled() / NODES) if path is None else path)


def load_traces(names: Sequence[str], paths: Sequence[str]) -> list[BenchTrace]:
    """Load the pod lists at `paths`, or else the bundled ones with these names."""
    if not paths:
        folder = _bundled()
        return [
            BenchTrace(name=name, pods=_file(str(folder / f"{PODS}{name}.csv"))) for name in names
        ]
    stems = [Path(path).stem.removeprefix(PODS) for path in paths]
    are_unique = len(set(stems)) == len(stems)
    return [
        BenchTrace(name=name if are_unique else path, pods=_file(path))
        for name, path in zip(stems, paths, strict=True)
    ]


def load_recording(prefix: str) -> RecordedOrder:
    """Load the arrival order and node ranks recorded under a prefix."""
    base = _prefix(prefix)
    return RecordedOrder(
        name=base.name,
        arrivals=_file(f"{base}{ARRIVALS}"),
        ranks=_file(f"{base}{RANKS}"),
    )


def load_placements(prefix: str, trace: str) -> InputSource | None:
    """Load the placements recorded for a trace under this order, if any.

    The prefix starts with the order's own trace name and `_`. Files for other traces replace that
    part.
    """
    base = _prefix(prefix)
    owner, _, rest = base.name.partition("_")
    names = [f"{trace}_{rest}"] if rest else []
    if trace == owner or owner not in TRACES:
        names.append(base.name)
    for name in names:
        path = base.with_name(f"{name}{PLACEMENTS}")
        if path.exists():
            return _file(str(path))
    return None


def _prefix(prefix: str) -> Path:
    """Resolve a prefix to local files, or else to a bundled recording."""
    path = Path(prefix)
    if Path(f"{prefix}{ARRIVALS}").exists() or path.name != prefix:
        return path
    return _bundled() / GOLDEN / prefix


def _bundled() -> Path:
    folder = Path(springtide.__file__).resolve().parents[2] / FOLDER
    if not folder.is_dir():
        raise TraceNotFoundError(
            f"The public trace was not found: it ships in {FOLDER} of the source checkout, not "
            "with the installed package. Run springtide from a checkout, or pass --nodes and "
            "--pods."
        )
    return folder


def _file(path: str) -> InputSource:
    return read((path,), sys.stdin.buffer)[0]
