"""CPU time of `springtide plan` on a 1,000-node dump as YAML, relative to the same dump as JSON."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import yaml

from bench import kubectl_dump
from bench.figure import Figure

NODES, PODS = 1_000, 5_000


def measure() -> Iterator[Figure]:
    """Yield the ratio of whole commands, the best of three each."""
    as_json = json.dumps(kubectl_dump.dump(nodes=NODES, pods=PODS), indent=4)
    # Decoded again so that no object is shared: kubectl writes no aliases.
    as_yaml = yaml.dump(json.loads(as_json), Dumper=yaml.CSafeDumper)
    json_s, yaml_s = (min(_plan_cpu_s(text) for _ in range(3)) for text in (as_json, as_yaml))
    note = (
        f"{len(as_yaml) / 1e6:.0f} MB of YAML in {yaml_s:.2f} s of CPU, "
        f"{len(as_json) / 1e6:.0f} MB of JSON in {json_s:.2f} s"
    )
    yield Figure("YAML vs JSON", yaml_s / json_s, "times", note)


def _plan_cpu_s(text: str) -> float:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "dump")
        path.write_text(text)
        before = os.times()
        command = [sys.executable, "-m", "springtide", "plan", path]
        result = subprocess.run(command, capture_output=True, check=False)
        after = os.times()
    assert b"pods are pending" in result.stdout, result.stderr
    return (
        after.children_user + after.children_system - before.children_user - before.children_system
    )
