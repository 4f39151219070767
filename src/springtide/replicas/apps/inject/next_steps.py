"""What the user must do after applying a workload whose leader sets the count."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.lint_count import (
    command_word,
)
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.wire.services import patch_command, unchanged_services

_HPA_PATH: Final = ("HorizontalPodAutoscaler", "ScaledObject", "PodMonitor", "PrometheusRule")


class NextStep(NamedTuple):
    """`lines` are commands, or lines of a manifest."""

    text: str
    lines: tuple[str, ...] = ()
    alternative: NextStep | None = None


def next_steps(chart: Chart, earlier: Sequence[Document]) -> Iterator[NextStep]:
    """`earlier` are the objects that an earlier run added to the input."""
    namespace = command_word(chart.namespace, "NAMESPACE") if chart.namespace else ""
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
    names = [command_word(name, "NAME") for name in unchanged_services(services, chart.labels)]
    if names:
        aim = "Only then, make the Service send no new work to a pod that drains."
    elif not any(TARGET_LABEL in service.spec.selector for service in services):
        names = ["NAME"]
        aim = (
            "Only then, if a Service outside the input sends work to the pods, make it send none "
            "to a pod that drains."
        )
    else:
        return
    # A selector has one manager, so a server-side apply fails once a patch has changed it.
    yield NextStep(
        f"{aim} With Helm or a server-side apply, add these labels to its spec.selector in your "
        "chart or manifest, and release again:",
        (f'{TARGET_LABEL}: "1"', f'{READY_LABEL}: "1"'),
        alternative=NextStep(
            "With a client-side `kubectl apply`, you can run this instead:",
            tuple(patch_command(name, namespace) for name in names),
        ),
    )


def _reference(kind: str, name: str | None) -> str:
    return f"{kind.lower()}/{command_word(name or '', 'NAME')}"
