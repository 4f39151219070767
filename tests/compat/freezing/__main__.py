"""Freeze the newest release: write its stored data, and record what it adds to the earlier ones.

No file is overwritten, so a run that fails can be repeated.
"""

import sys

from springtide import __version__
from tests.compat.checks.surface import surface
from tests.compat.freezing.additions import additions
from tests.compat.freezing.api_names import write_api_names
from tests.compat.freezing.recording import observe_or_exit, write_expected, write_fixtures
from tests.compat.harness import prerequisites
from tests.compat.harness.release import Release, job
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import check_releases
from tests.compat.harness.workspace import open_workspace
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
        writers = {"api-names.json": write_api_names, **release.writers}
        write_fixtures(workspace, release.fixtures, writers)
        expected = expected_results(runner, release)

    write_expected(release.expected_file, expected)


def expected_results(runner: JobRunner, release: Release) -> dict:
    """All that the release's own scenarios see, and what is new in everything else."""
    seen = observe_or_exit(runner, release.jobs())
    scenarios = [each for each in release.own_jobs if each.function is not surface]
    return additions(seen, release.extends) | runner.observe(scenarios)


if __name__ == "__main__":
    main()
