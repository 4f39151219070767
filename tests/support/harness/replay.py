"""Builders and accessors for replay tests."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.replay import ReplayReport, ReplayRequest, run
from springtide.apps.replay.report import DifferenceReport, RunReport
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from tests.support.fakes.clock import FixedClock

BOTH = ReplayRequest(policy="binpack/spread", against="spread/spread")
ALLOCATED = "hami.io/vgpu-devices-allocated"
VGPU_NODE = "hami.io/vgpu-node"


def created_at(second: int, pod: Pod) -> Pod:
    """Return the pod as one that was created in this second."""
    return replace(pod, created=f"2026-11-30T06:00:{second:02}Z")


def running_on(on: str, pod: Pod, *, gpu: str = "", memory: int = 0) -> Pod:
    """Return the pod bound to a node, with memory allocated on one card."""
    allocation = {VGPU_NODE: on, ALLOCATED: f"{gpu},NVIDIA,{memory},0:;"} if gpu else {}
    annotations = {**pod.annotations, **allocation}
    return replace(pod, node_name=on, phase="Running", annotations=annotations)


def run_replay(
    *nodes: Node,
    pods: Sequence[Pod] = (),
    manifests: Sequence[Pod] = (),
    request: ReplayRequest = BOTH,
    **fields: object,
) -> ReplayReport:
    """Return the report of a replay of these objects."""
    decoded = DecodedInput(nodes=nodes, pods=tuple(pods), manifests=tuple(manifests), **fields)  # type: ignore[arg-type]  # any field
    return run(decoded, request, clock=FixedClock())


def run_of(report: ReplayReport, policy: str) -> RunReport:
    """Return the run of a policy."""
    return next(policy_run for policy_run in report.runs if policy_run.policy == policy)


def outcomes(difference: DifferenceReport) -> tuple[str, ...]:
    """Return where a pod went in each run, or why it went nowhere."""
    return tuple(decision.node or decision.reason for decision in difference.decisions)
