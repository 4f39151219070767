"""Where the suite's files are, and their format."""

import gzip
import json
from pathlib import Path

SUITE = Path(__file__).resolve().parents[1]
ROOT = SUITE.parents[1]
BASELINE = SUITE / "fixtures/interface"


def fixtures_of(version: str) -> Path:
    return SUITE / "fixtures" / version


def read_json(path: Path):
    data = path.read_bytes()
    if path.suffix == ".gz":
        data = gzip.decompress(data)
    return json.loads(data)


def write_json(path: Path, value) -> None:
    data = json.dumps(value, indent=1, sort_keys=True).encode() + b"\n"
    if path.suffix == ".gz":
        data = gzip.compress(data, mtime=0)
    path.write_bytes(data)
