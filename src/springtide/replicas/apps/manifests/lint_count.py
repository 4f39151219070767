"""Checks that an apply does not reset a count that something else sets."""

from collections.abc import Iterator

from springtide.base.labels import is_subdomain
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, check_error
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.settings import ReplicaSettings


def check_count(
    chart: Chart, settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    workload = chart.target.value
    # An object that was read from the cluster has the running count, and fails to apply once stale.
    if workload.spec.replicas is None or workload.metadata.uid:
        return
    if not (chart.autoscalers or computes_count(settings, options)):
        return
    reason = (
        f"every apply would reset the count to {workload.spec.replicas}, and delete the other pods. "
        "If the workload already runs, first run:\n"
        f"   {keep_count_command(chart)}\n"
        "Then remove this field. If your chart always sets it, give `inject` a --patch-file with "
        "`spec: {replicas: null}`."
    )
    yield check_error(chart.target.origin, LintRule.REPLICAS, ("spec", "replicas"), reason)


def computes_count(settings: ReplicaSettings, options: ManifestOptions) -> bool:
    """Return whether the members' count is applied."""
    return not options.is_light and settings.knobs.mode is not ControllerMode.OBSERVE


def keep_count_command(chart: Chart) -> str:
    workload = f"{chart.kind.lower()}/{command_word(chart.name, 'NAME')}"
    scope = f" -n {command_word(chart.namespace, 'NAMESPACE')}" if chart.namespace else ""
    return f"springtide replicas keep-count {workload}{scope}"


def command_word(name: str, placeholder: str) -> str:
    """A template may have anything for a name, which neither the shell nor kubectl may interpret."""
    return name if is_subdomain(name) else placeholder
