"""Record the missing supplements of a frozen release, whose sources must be in PYTHONPATH."""

import sys
from pathlib import Path

import springtide
from tests.compat.freezing.recording import observe_or_exit, write_expected, write_fixtures
from tests.compat.harness.files import ROOT
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.workspace import open_workspace
from tests.compat.releases import RELEASES


def main() -> None:
    # The checkout keeps the version number of the last release, but has other code.
    if Path(springtide.__file__).resolve().is_relative_to(ROOT / "src"):
        sys.exit("This would record today's code: set PYTHONPATH to the `src` of the release.")
    (release,) = (each for each in RELEASES if each.version == springtide.__version__)
    with open_workspace() as workspace, JobRunner(workspace) as runner:
        write_fixtures(workspace, release.fixtures, release.writers)
        for name, jobs in release.supplements.items():
            path = release.supplement_file(name)
            if not path.exists():
                write_expected(path, observe_or_exit(runner, jobs))


if __name__ == "__main__":
    main()
