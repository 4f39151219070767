"""Runs the usage report in the test's process."""

from springtide.apps.usage.run import UsageRequest, run
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.state.registry import PlacementPolicies


def usage_report(decoded, measurement=None):
    request = UsageRequest(policies=PlacementPolicies(), now_s=MachineWallClock().unix_s())
    return run(decoded, request, measurement, clock=MachineClock())
