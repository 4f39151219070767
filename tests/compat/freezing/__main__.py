"""Freeze the newest release: add its stored data, and replace the baseline of the interface.

Stored data is never overwritten, so a run that fails can be repeated.
"""

import sys

from springtide import __version__
from tests.compat.freezing.recording import record_interface, record_stored, write_fixtures
from tests.compat.harness import prerequisites
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import check_suites, expected_file
from tests.compat.harness.workspace import open_workspace
from tests.compat.releases import RELEASES
from tests.compat.suites import SUITES

STEPS = 'follow "Freezing a release" in tests/compat/README.md'


def main() -> None:
    release = RELEASES[-1]
    if release.version != __version__:
        sys.exit(f"The code is {__version__}, but RELEASES ends with {release.version}: {STEPS}.")
    if expected_file(release.version).exists():
        sys.exit(f"Release {release.version} is frozen already. For the next one, {STEPS}.")
    prerequisites.require_system()
    prerequisites.require_etcd()

    with open_workspace() as workspace:
        write_fixtures(workspace, release)
        # First, so that a break is never recorded as something new.
        earlier = {name: jobs for name, jobs in SUITES.items() if name != release.version}
        with JobRunner(workspace) as runner:
            if not check_suites(runner, earlier):
                sys.exit("The code breaks an earlier release: mend the failures above first.")
            record_stored(runner, release)
    # A job may run only once in a workspace.
    with open_workspace() as workspace:
        record_interface(workspace)


if __name__ == "__main__":
    main()
