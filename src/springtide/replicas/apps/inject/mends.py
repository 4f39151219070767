"""Changes the application's containers where they could not drain or end as they are."""

from collections.abc import Iterator
from copy import deepcopy

from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.request import InjectRequest
from springtide.replicas.apps.inject.server_container import recognized_servers
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document


def mend(workload: Document, chart: Chart, request: InjectRequest) -> tuple[Document, list[str]]:
    """Return the workload, and a note on each change."""
    workload, notes = deepcopy(workload), []
    entries = {entry["name"]: entry for entry in workload["spec"]["template"]["spec"]["containers"]}
    for step in (_turn_metrics_on, _add_exec):
        for name, fields, note in step(chart.with_workload(workload), request):
            if "env" in fields:
                fields["env"][:0] = entries[name].get("env") or ()
            entries[name] |= fields
            notes += [note] if fields else []
    return workload, notes


def _turn_metrics_on(chart: Chart, request: InjectRequest) -> Iterator[tuple[str, Document, str]]:
    if not request.server or request.has_proxy:
        return
    for server in recognized_servers(chart, request.server):
        settings, name = server.known.metrics_on, server.container.name
        if not server.has_metrics_on:
            fields: Document = {"env": [{"name": settings[0], "value": "1"}]}
            if settings[0].startswith("-"):
                fields = server.launch.with_flag(server.known, settings[0])
            yield name, fields, f"Added {settings[0]} to {name}, for its gauges."


def _add_exec(chart: Chart, _request: InjectRequest) -> Iterator[tuple[str, Document, str]]:
    for container in chart.pod.applications:
        note = f"Added `exec` to the script of {container.name}, so that its program gets SIGTERM."
        yield container.name, Launch(chart, container).with_exec(), note
