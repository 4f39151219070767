"""Streams of an unmodified llama-server that a scale-down or an update cuts, on a real kubelet.

Plain SIGTERM and a plain preStop hook on the server's gauges are compared with Springtide.
"""

import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from bench.figure import Figure
from tests.e2e.support.serving.clients import SESSION_S
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.manifests import Protection
from tests.e2e.support.serving.servers import LLAMA_SERVER
from tests.e2e.support.serving.workload import ServingWorkload, serving_workload
from tests.support.harness.polling import eventually


def _scale_down(workload: ServingWorkload, protection: Protection) -> None:
    # The highest load that one pod is enough for. It leaves a stream on each of the three.
    workload.clients.keep(3)
    if protection is not Protection.SPRINGTIDE:
        # Like an autoscaler, act only after the load has fallen.
        eventually(workload.clients.open_sessions, lambda count: count <= 3)
        workload.kubectl("scale", workload.kind, workload.name, "--replicas=1")
    workload.wait_for_pods(1)


def _update(workload: ServingWorkload, _protection: Protection) -> None:
    workload.update()
    workload.wait_for_pods(3)


def _three_updates(workload: ServingWorkload, _protection: Protection) -> None:
    for _ in range(3):
        workload.update()
        workload.wait_for_pods(1)


SCENARIOS = (
    ("StatefulSet", 3, "scale-down", _scale_down),
    ("StatefulSet", 3, "update", _update),
    ("Deployment", 1, "three updates", _three_updates),
)


def measure() -> Iterator[Figure]:
    if reason := skip_reason(LLAMA_SERVER):
        sys.exit(f"cut_streams: {reason}")
    shortest_s, longest_s = SESSION_S
    with (
        tempfile.TemporaryDirectory() as folder,
        serving_cluster(LLAMA_SERVER, Path(folder)) as cluster,
    ):
        for kind, replicas, name, act in SCENARIOS:
            for protection in Protection:
                with serving_workload(cluster, kind) as workload:
                    workload.start(replicas, protection)
                    with workload.clients.counting() as tally:
                        act(workload, protection)
                note = (
                    f"of {tally.whole + len(tally.cut)} streams of {shortest_s:g} to {longest_s:g} s; "
                    f"{tally.attempts_without_endpoint} attempts without an endpoint; "
                    f"fewest ready endpoints: {tally.endpoints_min}"
                )
                title = f"{kind} of {replicas}, {name}, {protection.value}"
                yield Figure(title, len(tally.cut), "cut", note)
