"""Let the imported release write its stored data, and record what the jobs see of it."""

import re
import sys
from collections.abc import Sequence

from tests.compat.freezing.api_names import write_api_names
from tests.compat.harness.files import BASELINE, ROOT, write_json
from tests.compat.harness.release import STORED_GROUPS, Job, Release
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import CORRECTIONS, expected_file
from tests.compat.harness.workspace import FAULT, Workspace
from tests.compat.suites import ALL_JOBS, INTERFACE

# The fields that a better answer may fill, empty or omit. The group `fields` still holds their names.
VARYING = re.compile(
    r"usedNotes|\.obstacle|\.overdue|\.wasted$|^\.waiting$|^\.moves"
    r"|\.(advice|changes|evidence|findings|idleNodes|labels|notWaste|pools|problems|replaceable"
    r"|reused|ruleCosts|scaleUp|states|timeline|waste)\[\][.:]"
)


def write_fixtures(workspace: Workspace, release: Release) -> None:
    for name, write in release.writers.items():
        path = release.fixtures / name
        if path.exists():
            print(f"Kept {path.relative_to(ROOT)}.")
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        write(workspace, path)
        print(f"Wrote {path.relative_to(ROOT)}.")


def record_stored(runner: JobRunner, release: Release) -> None:
    expected = {}
    for check, result in observe_or_exit(runner, release.jobs).items():
        if check.startswith(STORED_GROUPS):
            expected[check] = result
            print(f"HELD {check}: {result!r:.200}")
    release.fixtures.mkdir(exist_ok=True)
    write_json(expected_file(release.version), expected)


def record_interface(workspace: Workspace) -> None:
    """Replace the baseline, and forget what was declared to differ from the former one."""
    write_api_names(BASELINE / "api-names.json")
    with JobRunner(workspace) as runner:
        seen = observe_or_exit(runner, ALL_JOBS)
    expected = {}
    for check, result in seen.items():
        if not check.startswith(STORED_GROUPS):
            expected[check] = without_varying_fields(check, result)
    write_json(expected_file(INTERFACE), expected)
    lines = CORRECTIONS.read_text("utf-8").splitlines(keepends=True)
    CORRECTIONS.write_text("".join(line for line in lines if not line.startswith(INTERFACE)))
    print(f"The baseline has {len(expected)} checks.")


def without_varying_fields(check: str, result):
    if not (check.startswith("json:") and isinstance(result, dict) and "fields" in result):
        return result
    return result | {"fields": {fact: 1 for fact in result["fields"] if not VARYING.search(fact)}}


def observe_or_exit(runner: JobRunner, jobs: Sequence[Job]) -> dict:
    seen = runner.observe(jobs)
    if runner.crashed:
        sys.exit("A job crashed, so its checks would be missing: mend the error above.")
    for check, result in seen.items():
        if isinstance(result, str) and result.startswith(FAULT):
            sys.exit(f"The program of `{check}` failed; mend it first: {result}")
    return seen
