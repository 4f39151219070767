"""Schema and validation of ReplicasGuardConfiguration.

By default, workloads opt in with a label or annotation, and only `system:masters` is exempt.
"""

import re
from collections.abc import Mapping
from typing import Final, Literal

import msgspec

from springtide.replicas.wire.config.adapter import (
    API_VERSION,
    INDEX,
    MetricEntry,
    PrometheusEntry,
    check_metric,
    check_positive,
    check_prometheus,
    check_tls,
)
from springtide.wire import strict
from springtide.wire.config.sections import Strict, TlsFilesEntry, seconds
from springtide.wire.origin import Origin

KIND: Final = "ReplicasGuardConfiguration"
MARK: Final = "springtide.io/guard-replicas"
EXEMPT_MAX: Final = 1000
WORKLOADS_MAX: Final = 10_000
_MARK: Final = re.compile(r"([a-z0-9.-]{1,253}/)?[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")


class ExemptEntry(Strict, frozen=True, kw_only=True):
    users: tuple[str, ...] = ()
    """Users who may scale below the floor."""
    groups: tuple[str, ...] = ("system:masters",)
    """Groups that may."""


class GuardedWorkloadEntry(Strict, frozen=True, kw_only=True):
    """A workload that is guarded even without the mark."""

    namespace: str
    """Workload namespace."""
    name: str
    """Workload name."""
    kind: Literal["StatefulSet", "Deployment"] = "StatefulSet"
    """Workload kind."""


class GuardDocument(Strict, frozen=True, kw_only=True):
    """The configuration file; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ReplicasGuardConfiguration"] = KIND
    metadata: dict[str, object] = msgspec.field(default_factory=dict)
    bind_address: str = ":8443"
    """Listen address."""
    metrics_bind_address: str = ":9397"
    """Plain HTTP address for metrics and probes; empty disables it."""
    tls: TlsFilesEntry = TlsFilesEntry()
    request_timeout: str = "3s"
    """Timeout for reading the workload and its floor."""
    shutdown_delay: str = "5s"
    """How long to keep serving after SIGTERM."""
    prometheus: PrometheusEntry
    index: MetricEntry = INDEX
    """The floor metric, with `role: index`. Default: `hpa_stateful_index`."""
    exempt: ExemptEntry = ExemptEntry()
    mark: str = MARK
    """Workloads with this label or annotation set to `true` are guarded."""
    workloads: tuple[GuardedWorkloadEntry, ...] = ()
    """Additional workloads to guard."""


def read_guard(value: object, *, origin: Origin) -> GuardDocument:
    """Decode and validate the document, or raise `InvalidDocumentError`."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.error(("kind",), f"expected a {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, GuardDocument, origin=origin)
    check_positive(document.request_timeout, ("requestTimeout",), origin)
    seconds(document.shutdown_delay, ("shutdownDelay",), origin=origin)
    check_tls(document.tls, origin)
    check_prometheus(document.prometheus, origin)
    _check_index(document.index, origin)
    _check_guarded(document, origin)
    return document


def _check_index(metric: MetricEntry, origin: Origin) -> None:
    check_metric(metric, ("index",), origin)
    if metric.role != "index":
        reason = f"the guard cannot use the role {metric.role}; use index."
        raise origin.error(("index", "role"), reason)
    name = metric.object.name_label
    if metric.required_selector != (name,):
        reason = f"the guard selects workloads only by name; use [{name}]."
        raise origin.error(("index", "requiredSelector"), reason)


def _check_guarded(document: GuardDocument, origin: Origin) -> None:
    if document.mark and not _MARK.fullmatch(document.mark):
        reason = f'"{document.mark}" is not a valid label key; use the form {MARK}.'
        raise origin.error(("mark",), reason)
    if not document.mark and not document.workloads:
        reason = "no workload would be guarded; set mark, or list workloads."
        raise origin.error(("mark",), reason)
    if len(document.workloads) > WORKLOADS_MAX:
        reason = f"expected at most {WORKLOADS_MAX} entries, got {len(document.workloads)}."
        raise origin.error(("workloads",), reason)
    for index, workload in enumerate(document.workloads):
        for name, text in (("namespace", workload.namespace), ("name", workload.name)):
            if not text:
                raise origin.error(("workloads", index, name), "a non-empty value is required.")
    for name, names in (("users", document.exempt.users), ("groups", document.exempt.groups)):
        if len(names) > EXEMPT_MAX:
            reason = f"expected at most {EXEMPT_MAX} entries, got {len(names)}."
            raise origin.error(("exempt", name), reason)
        if "" in names:
            reason = "the list contains an empty name; remove it."
            raise origin.error(("exempt", name), reason)
