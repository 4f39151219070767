"""Freeze the newest release: write its stored data, and record what it adds to the earlier ones.

No file is overwritten, so a run that fails can be repeated.
"""

import sys

from springtide import __version__
from tests.compat.checks.surface import surface
from tests.compat.freezing.additions import additions
from tests.compat.freezing.api_names import write_api_names
from tests.compat.harness import prerequisites
from tests.compat.harness.files import ROOT, create_json
from tests.compat.harness.release import Release, job
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import check_releases
from tests.compat.harness.workspace import FAULT, open_workspace
from tests.compat.releases import RELEASES

STEPS = 'follow "Freezing a release" in tests/compat/README.md'


def main() -> None:
    *earlier, release = RELEASES
    if release.version != __version__:
        sys.exit(f"The code is {__version__}, but RELEASES ends with {release.version}: {STEPS}.")
    if release.expected_file.exists():
        sys.exit(f"Release {release.version} is frozen already. For the next one, {STEPS}.")
    if release.extends is not earlier[-1] or job(surface, release.fixtures) not in release.own_jobs:
        sys.exit(
            f"Release {release.version} must extend {earlier[-1].version}"
            f" and have its own job `surface`: {STEPS}."
        )
    prerequisites.require_system()
    prerequisites.require_etcd()

    with open_workspace() as workspace, JobRunner(workspace) as runner:
        # First, so that a break is never recorded as something new.
        if not check_releases(runner, earlier):
            sys.exit("The code breaks an earlier release: mend the failures above first.")
        write_fixtures(workspace, release)
        expected = expected_results(runner, release)

    create_json(release.expected_file, expected)
    for check, result in sorted(expected.items()):
        print(f"HELD {check}: {result!r:.200}")
    print(f"Wrote {len(expected)} checks to {release.expected_file.relative_to(ROOT)}.")


def write_fixtures(workspace, release: Release) -> None:
    for name, write in {"api-names.json": write_api_names, **release.writers}.items():
        path = release.fixtures / name
        if path.exists():
            print(f"Kept {path.relative_to(ROOT)}.")
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        write(workspace, path)
        print(f"Wrote {path.relative_to(ROOT)}.")


def expected_results(runner: JobRunner, release: Release) -> dict:
    """All that the release's own scenarios see, and what is new in everything else."""
    seen = runner.observe(release.jobs())
    if runner.crashed:
        sys.exit("A job crashed, so its checks would be missing: mend the error above.")
    for check, result in seen.items():
        if isinstance(result, str) and result.startswith(FAULT):
            sys.exit(f"The program of `{check}` failed; mend it first: {result}")
    scenarios = [each for each in release.own_jobs if each.function is not surface]
    return additions(seen, release.extends) | runner.observe(scenarios)


if __name__ == "__main__":
    main()
