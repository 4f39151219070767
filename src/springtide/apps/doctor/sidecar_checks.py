"""Checks of the marks that the sidecars of both modes leave on their pods."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.doctor.replicas_checks import workload_of
from springtide.apps.doctor.report import Finding
from springtide.base.timestamps import format_timestamp, parse_timestamp, short_age
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.replicas.wire.pod_marks import decode_drained_at, decode_uncounted

LOADING_S_MAX: Final = 3600
"""How long a server without probes is taken to be loading its model."""
EXIT_S_MAX: Final = 120
"""Well over a normal exit, and over the time in which a dead node loses Ready."""
_REASONS: Final = {
    "refused": "refuses connections",
    "no-answer": "gives no HTTP answer",
    "no-gauges": "lacks usable gauges",
}


def check_uncounted(pods: Sequence[Pod], now_s: float, notes: list[str]) -> Iterator[Finding]:
    """Name one pod of each workload whose sidecars have never read a count."""
    findings: dict[str, Finding] = {}
    doubts: dict[str, str] = {}
    for pod in pods:
        mark = decode_uncounted(pod.annotations)
        if mark is None or pod.is_finished:
            continue
        workload = workload_of(pod)
        reason = _REASONS.get(mark.reason, f"fails with {mark.reason.replace('-', ' ')}")
        if not mark.is_probed and now_s - _running_since_s(pod) < LOADING_S_MAX:
            doubts[workload] = (
                f"The metrics page of {pod.key} {reason} so far, which is right only while its "
                "server loads. A container has no readiness probe that would tell."
            )
            continue
        message = (
            f"The sidecar of {pod.name} has never read a count of requests: the metrics page "
            f"{reason}. It cannot tell when the pod is idle or has drained."
        )
        remedy = (
            "See the sidecar's log. Turn on the server's metrics, or correct --metrics-url and "
            "--gauge (application.requests in the full mode)."
        )
        findings[workload] = Finding("configuration", workload, message, remedy)
    yield from findings.values()
    notes += [note for workload, note in sorted(doubts.items()) if workload not in findings]


def _running_since_s(pod: Pod) -> float:
    """Pulls and init containers take none of the time for loading, and a restart begins it anew."""
    starts = [status.started for status in pod.container_statuses]
    return parse_timestamp(max(pod.created, pod.ready_since, *starts))


def check_lingering(pods: Sequence[Pod], nodes: Sequence[Node], now_s: float) -> Iterator[Finding]:
    """Name the deleted pods that still run long after their drain."""
    ready_nodes = {node.name for node in nodes if node.is_ready}
    for pod in pods:
        # A finalizer holds a pod that has finished, and a dead node reports no exit.
        if not pod.is_terminating or pod.is_finished or pod.node_name not in ready_nodes:
            continue
        drained_s = decode_drained_at(pod.annotations)
        # What outlasts the grace period has outlasted SIGKILL, so it has another cause.
        if not drained_s or not drained_s + EXIT_S_MAX <= now_s < parse_timestamp(pod.deleted):
            continue
        message = (
            f"It drained {short_age(format_timestamp(drained_s), now_s)} ago, but still runs and "
            f"may keep its resources until {pod.deleted}. A container probably ignores SIGTERM, "
            "as a shell does as process 1."
        )
        remedy = (
            "Put `exec` before the server in the container's shell command, or start the server "
            "with an init program such as tini."
        )
        yield Finding("configuration", f"Pod/{pod.key}", message, remedy)
