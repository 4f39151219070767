"""Check that the code still honors its releases. Needs Linux, openssl and etcd."""

import argparse
import sys

from tests.compat.harness import prerequisites
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import check_suites, expected_file
from tests.compat.harness.workspace import open_workspace
from tests.compat.suites import SUITES


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.compat", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="SUITE", help=f"of {', '.join(SUITES)}")
    names = parser.parse_args().names or list(SUITES)
    for name in names:
        if name not in SUITES:
            parser.error(f"{name} is not a suite: choose from {', '.join(SUITES)}.")
        if not expected_file(name).exists():
            sys.exit(f"Release {name} has no expected results: run `make freeze`.")

    prerequisites.require_system()
    prerequisites.require_etcd()
    with open_workspace() as workspace, JobRunner(workspace) as runner:
        return 0 if check_suites(runner, {name: SUITES[name] for name in names}) else 1


if __name__ == "__main__":
    sys.exit(main())
