"""Exposes a member's metrics through OpenTelemetry; requires `springtide[otel]`.

Instruments have no unit, so that exporters keep their names. They cannot be removed: a metric
dropped by a reload stops producing samples. Call `instrument` again for added ones.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Final, TypeAlias

from springtide.replicas.member.exporter import BUILT_IN, CollectedMetric, MemberExporter
from springtide.replicas.member.metrics import MEMBER_METRICS
from springtide.replicas.model.policy import MetricKind

if TYPE_CHECKING:
    from opentelemetry.metrics import CallbackOptions, Meter, Observation

MISSING: Final = (
    "OpenTelemetry is not installed; install springtide[otel], or export with "
    "springtide.replicas.member.collector."
)
Read: TypeAlias = "Callable[[], CollectedMetric | None]"


class TelemetryUnavailableError(Exception):
    """The `otel` extra is not installed."""


class Telemetry:
    def __init__(self, exported: MemberExporter, meter: "Meter") -> None:  # noqa: UP037 - for inspect.signature
        try:
            from opentelemetry.metrics import Observation  # noqa: PLC0415 - an extra
        except ImportError as error:
            raise TelemetryUnavailableError(MISSING) from error
        self._observation = Observation
        self._exporter = exported
        self._meter = meter
        self._created: set[str] = set()

    def instrument(self) -> None:
        """Create the instruments that do not exist yet."""
        exporter = self._exporter
        for metric in MEMBER_METRICS:
            read: Read = partial(exporter.member_metric, metric)
            self._create(exporter.name(metric), metric.text, metric.kind, read)
        for name, text in BUILT_IN.items():
            self._create(name, text, MetricKind.GAUGE, partial(exporter.built_in, name))
        for name, policy in exporter.policies.items():
            text = f"Application-reported value for the policy {policy.name}."
            self._create(name, text, policy.kind, partial(exporter.custom, name))

    def _create(self, name: str, text: str, kind: MetricKind, read: Read) -> None:
        if name in self._created:
            return
        self._created.add(name)
        callbacks = [self._callback(read)]
        if kind is MetricKind.COUNTER:
            self._meter.create_observable_counter(name, callbacks=callbacks, description=text)
        else:
            self._meter.create_observable_gauge(name, callbacks=callbacks, description=text)

    def _callback(self, read: Read) -> Callable[[CallbackOptions], Iterable[Observation]]:
        def observe(_options: CallbackOptions) -> Iterable[Observation]:
            series = read()
            samples = series.samples if series is not None else []
            return [self._observation(value, labels) for labels, value in samples]

        return observe
