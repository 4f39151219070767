"""The suites of checks: the stored data of each release, and the baseline of the interface."""

from tests.compat import interface
from tests.compat.releases import RELEASES

INTERFACE = "interface"
# A job that starts a server on stored data also sees its routes and metrics.
ALL_JOBS = [*(job for release in RELEASES for job in release.jobs), *interface.JOBS]
SUITES = {release.version: release.jobs for release in RELEASES} | {INTERFACE: ALL_JOBS}
