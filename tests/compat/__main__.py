"""Check that the code still honors its releases. Needs Linux, openssl and etcd."""

import argparse
import sys

from tests.compat.harness import prerequisites
from tests.compat.harness.runner import JobRunner
from tests.compat.harness.verdicts import check_releases
from tests.compat.harness.workspace import open_workspace
from tests.compat.releases import RELEASES


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.compat", description=__doc__)
    parser.add_argument("versions", nargs="*", metavar="VERSION", help="default: all releases")
    known = [release.version for release in RELEASES]
    versions = parser.parse_args().versions or known
    for version in versions:
        if version not in known:
            parser.error(f"{version} is not a release: choose from {', '.join(known)}.")
    releases = [release for release in RELEASES if release.version in versions]
    for release in releases:
        if not release.expected_file.exists():
            sys.exit(f"Release {release.version} has no expected results: run `make freeze`.")

    prerequisites.require_system()
    prerequisites.require_etcd()
    with open_workspace() as workspace, JobRunner(workspace) as runner:
        return 0 if check_releases(runner, releases) else 1


if __name__ == "__main__":
    sys.exit(main())
