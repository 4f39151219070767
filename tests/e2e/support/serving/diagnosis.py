"""Describes a workload for the report of a failed test."""

import sys
from collections.abc import Iterator

from tests.e2e.support.kubelet.sandbox import Sandbox
from tests.e2e.support.replicas.stack_manifests import ADMIN_PORT
from tests.e2e.support.serving.manifests import PYTHON_PATH, SERVER, TOKEN
from tests.e2e.support.serving.workload import ServingWorkload
from tools.addons.build import KEDA

SIDECAR_LINES, SERVER_LINES = 40, 8


def diagnosis(workload: ServingWorkload) -> Iterator[tuple[str, str]]:
    """Yield the title and the text of each section."""
    node = workload.cluster.node
    yield "labels and endpoints", _timeline(workload)
    yield "objects", workload.kubectl("get", f"{workload.kind},pods", "--show-labels")
    yield "events", workload.kubectl("events", f"--for={workload.kind}/{workload.name}")
    yield "HPA", workload.kubectl("describe", "hpa")
    for name, pod in workload.pods().items():
        yield f"annotations of {name}", str(pod["metadata"].get("annotations"))
        if address := pod["status"].get("podIP"):
            yield f"status of {name}", _status(node.sandbox, address)
        containers = pod["spec"].get("initContainers", []) + pod["spec"]["containers"]
        for container in (entry["name"] for entry in containers):
            count = SERVER_LINES if container == SERVER else SIDECAR_LINES
            yield f"log tail of {name}/{container}", "\n".join(node.output(pod, container)[-count:])
    adapters = KEDA if workload.cluster.has_keda else ("adapter",)
    if not workload.cluster.has_prometheus:
        adapters = ()
    for name in (*adapters, "kubelet"):
        yield f"log tail of {name}", workload.plane.processes.tail(name, lines=10)


def _timeline(workload: ServingWorkload) -> str:
    history = workload.endpoints.history
    events = [(state.at_s, f"endpoints: {sorted(state.ready)}") for state in history]
    changes = workload.cluster.pod_watch.changes(f"{workload.name}-")
    events += [(change.at_s, f"{change.pod} {change.short}") for change in changes]
    return "\n".join(f"{at_s - history[0].at_s:6.1f} s  {text}" for at_s, text in sorted(events))


def _status(box: Sandbox, address: str) -> str:
    box.write("/run/token", TOKEN)
    options = (f"--url=http://{address}:{ADMIN_PORT}", "--token-file=/run/token")
    python = ("env", f"PYTHONPATH={PYTHON_PATH}", sys.executable)
    try:
        return box.run(*python, "-m", "springtide", "replicas", "status", *options)
    except AssertionError as error:
        # A sidecar that does not answer must not hide the rest of the report.
        return str(error)
