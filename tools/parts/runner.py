"""Runs parts one after another, whatever fails, and sums up."""

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

import msgspec

from tests.support.peers import unset_variables
from tools.parts import records
from tools.parts.parts import ROOT, Part


class Outcome(StrEnum):
    PASSED = "Passed"
    FAILED = "Failed"
    NOT_RUN = "Did not run"


class Result(NamedTuple):
    outcome: Outcome
    detail: str


def run_parts(parts: Sequence[Part], folder: Path, *, resumes: bool) -> bool:
    """Return whether all have passed. `folder` gets each part's log and the record of its pass."""
    folder.mkdir(parents=True, exist_ok=True)
    results = {part.name: Result(Outcome.NOT_RUN, "interrupted") for part in parts}
    try:
        for part in parts:
            results[part.name] = _run_part(part, folder, resumes=resumes)
    except KeyboardInterrupt:
        print()
    for outcome in Outcome:
        names = [name for name, result in results.items() if result.outcome is outcome]
        print(f"\n{outcome}: {len(names)}")
        for name in names:
            print(f"  {name:26} {results[name].detail}")
    return all(result.outcome is Outcome.PASSED for result in results.values())


def _run_part(part: Part, folder: Path, *, resumes: bool) -> Result:
    record, log = folder / f"{part.name}.json", folder / f"{part.name}.log"
    digest = records.digest(part)
    earlier = records.read_pass(record)
    if resumes and earlier and earlier.digest == digest:
        return Result(Outcome.PASSED, f"{earlier.minutes:.1f} min, earlier, at {earlier.commit}")
    if unset := [name for peer in part.peers for name in unset_variables(peer)]:
        return Result(Outcome.NOT_RUN, f"set {', '.join(unset)}")

    log.unlink(missing_ok=True)
    see_log = f"see {os.path.relpath(log)}"
    if part.needs and not _stage(f"{part.name}: builds", ["make", *part.needs], log):
        return Result(Outcome.NOT_RUN, f"a build failed; {see_log}")

    record.unlink(missing_ok=True)
    commit, started_s = records.commit(), time.monotonic()
    if not _stage(part.name, ["bash", "-c", part.command], log):
        return Result(Outcome.FAILED, see_log)
    minutes = (time.monotonic() - started_s) / 60
    passed = records.Pass(commit=commit, digest=digest, minutes=minutes)
    record.write_bytes(msgspec.json.encode(passed))
    return Result(Outcome.PASSED, f"{minutes:.1f} min; the list says {part.minutes}")


def _stage(name: str, command: Sequence[str], log: Path) -> bool:
    """Run a command as a stage of `.ci/run` would, and copy its output to the log."""
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    # make passes its command line on to the make that a part starts.
    for variable in ("ARGS", "MAKEFLAGS"):
        environment.pop(variable, None)
    with (
        log.open("ab", buffering=0) as file,
        subprocess.Popen(
            [ROOT / ".ci/stage", name, *command], cwd=ROOT, env=environment, stdout=subprocess.PIPE
        ) as process,
    ):
        while chunk := process.stdout.read1():
            file.write(chunk)
            sys.stdout.buffer.write(chunk)
            sys.stdout.flush()
    return process.returncode == 0
