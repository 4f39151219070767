"""What the user must do after applying a workload whose leader sets the count."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from springtide.base.labels import is_subdomain
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.model.member import TARGET_LABEL
from springtide.replicas.wire.services import patch_command, unchanged_services

_HPA_PATH: Final = ("HorizontalPodAutoscaler", "ScaledObject", "PodMonitor", "PrometheusRule")


class NextStep(NamedTuple):
    text: str
    commands: tuple[str, ...] = ()


def next_steps(chart: Chart, earlier: Sequence[Document]) -> Iterator[NextStep]:
    """`earlier` are the objects that an earlier run added to the input."""
    namespace = _word(chart.namespace, "NAMESPACE") if chart.namespace else ""
    scope = f" -n {namespace}" if namespace else ""
    if dropped := [old for old in earlier if old["kind"] in _HPA_PATH]:
        names = " ".join(_reference(old["kind"], old["metadata"].get("name")) for old in dropped)
        yield NextStep(
            "Delete what an earlier run added. The leader yields to any other autoscaler:",
            (f"kubectl delete {names}{scope} --ignore-not-found",),
        )
    strategy = chart.target.value.spec.update_strategy
    if strategy.type == "OnDelete" or strategy.rolling_update.partition:
        # `rollout status` fails for the first, and ends while old pods remain for the second.
        yield NextStep("Replace every old pod, since the updateStrategy leaves that to you.")
    else:
        yield NextStep(
            "Wait until every pod has the sidecar:",
            (f"kubectl rollout status {_reference(chart.kind, chart.name)}{scope}",),
        )
    yield from _service_steps(chart, namespace)


def _service_steps(chart: Chart, namespace: str) -> Iterator[NextStep]:
    services = [service.value for service in chart.services]
    if names := unchanged_services(services, chart.labels):
        yield NextStep(
            "Only then, make the Service send no new work to a pod that drains:",
            tuple(patch_command(_word(name, "NAME"), namespace) for name in names),
        )
    elif not any(TARGET_LABEL in service.spec.selector for service in services):
        yield NextStep(
            "Only then, if a Service outside the input sends work to the pods, make it send none "
            "to a pod that drains:",
            (patch_command("NAME", namespace),),
        )


def _reference(kind: str, name: str | None) -> str:
    return f"{kind.lower()}/{_word(name or '', 'NAME')}"


def _word(name: str, placeholder: str) -> str:
    """A template may have anything for a name, which neither the shell nor kubectl may interpret."""
    return name if is_subdomain(name) else placeholder
