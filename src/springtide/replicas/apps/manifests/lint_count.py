"""Checks that an apply does not reset a count that something else sets."""

from collections.abc import Iterator
from string import Template
from typing import Final

from springtide.base.labels import is_subdomain
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, check_error
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.settings import ReplicaSettings

# Each tool deletes a field that it applied before and that the next manifest lacks.
_STEPS: Final = Template("""\
Remove the field, or give `inject` a --patch-file with `spec: {replicas: null}`.
That alone shrinks a running workload to one pod, so first take one step.
For kubectl apply:
   kubectl apply view-last-applied $workload |
     kubectl patch --local -f - -o yaml -p '{"spec":{"replicas":null}}' |
     kubectl apply set-last-applied$scope -f -
For kubectl apply --server-side, or Helm 4 with --server-side=true:
   kubectl get $workload -o go-template='{
     "apiVersion":"apps/v1","kind":"$kind",
     "metadata":{"name":"{{.metadata.name}}"},
     "spec":{"replicas":{{.spec.replicas}} } }' |
     kubectl apply --server-side --field-manager=keep-count$scope -f -
For Helm 3:
   kubectl annotate $workload helm.sh/resource-policy=keep
   Then upgrade once with --post-renderer-args=--without=$kind added.
A new workload needs no step.""")


def check_count(
    chart: Chart, settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    workload = chart.target.value
    # An object that was read from the cluster has the running count, and fails to apply once stale.
    if workload.spec.replicas is None or workload.metadata.uid:
        return
    if chart.kind in options.without or not (
        chart.autoscalers or computes_count(settings, options)
    ):
        return
    reason = f"every apply would reset the count to {workload.spec.replicas}.\n{_steps(chart)}"
    yield check_error(chart.target.origin, LintRule.REPLICAS, ("spec", "replicas"), reason)


def computes_count(settings: ReplicaSettings, options: ManifestOptions) -> bool:
    """Return whether the members' count is applied."""
    return not options.is_light and settings.knobs.mode is not ControllerMode.OBSERVE


def _steps(chart: Chart) -> str:
    scope = f" -n {command_word(chart.namespace, 'NAMESPACE')}" if chart.namespace else ""
    workload = f"{chart.kind.lower()}/{command_word(chart.name, 'NAME')}{scope}"
    return _STEPS.substitute(kind=chart.kind, workload=workload, scope=scope)


def command_word(name: str, placeholder: str) -> str:
    """A template may have anything for a name, which neither the shell nor kubectl may interpret."""
    return name if is_subdomain(name) else placeholder
