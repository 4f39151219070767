"""Let the imported release write its stored data, and record what jobs see of it."""

import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.compat.harness.files import ROOT, create_json
from tests.compat.harness.release import Job
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.workspace import FAULT


def write_fixtures(workspace, fixtures: Path, writers: Mapping[str, Callable]) -> None:
    for name, write in writers.items():
        path = fixtures / name
        if path.exists():
            print(f"Kept {path.relative_to(ROOT)}.")
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        write(workspace, path)
        print(f"Wrote {path.relative_to(ROOT)}.")


def observe_or_exit(runner: JobRunner, jobs: Sequence[Job]) -> dict:
    seen = runner.observe(jobs)
    if runner.crashed:
        sys.exit("A job crashed, so its checks would be missing: mend the error above.")
    for check, result in seen.items():
        if isinstance(result, str) and result.startswith(FAULT):
            sys.exit(f"The program of `{check}` failed; mend it first: {result}")
    return seen


def write_expected(path: Path, expected: dict) -> None:
    create_json(path, expected)
    for check, result in sorted(expected.items()):
        print(f"HELD {check}: {result!r:.200}")
    print(f"Wrote {len(expected)} checks to {path.relative_to(ROOT)}.")
