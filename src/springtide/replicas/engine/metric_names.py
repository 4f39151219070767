"""Translates OpenTelemetry names as its Prometheus exporter does, so that queries match."""

import re
from typing import Final

from springtide.replicas.model.policy import MetricKind, MetricPolicy

_INVALID_LABEL_CHARS: Final = re.compile(r"[^A-Za-z0-9]+")
_INVALID_METRIC_CHARS: Final = re.compile(r"[^A-Za-z0-9:]+")
_UNDERSCORES: Final = re.compile(r"_+")
_UNIT_SUFFIXES: Final = {
    "": "", "1": "", "By": "bytes", "KiBy": "kibibytes", "MiBy": "mebibytes", "ms": "milliseconds",
    "s": "seconds", "min": "minutes", "h": "hours", "%": "percent",
}  # fmt: skip
"""Suffixes of UCUM units; other units are used as written."""
_TOTAL: Final = "_total"


def label_name(name: str) -> str:
    return _replace_leading_digit(_UNDERSCORES.sub("_", _INVALID_LABEL_CHARS.sub("_", name)))


def metric_name(name: str, *, unit: str = "", kind: MetricKind = MetricKind.GAUGE) -> str:
    """Return the sanitized name with its unit and `_total` suffixes."""
    base = _clean(name)
    suffix = _UNIT_SUFFIXES[unit] if unit in _UNIT_SUFFIXES else _clean(unit)
    total = _TOTAL if kind is MetricKind.COUNTER else ""
    base = base.removesuffix(_TOTAL) if total else base
    if suffix and not base.endswith(f"_{suffix}"):
        base = f"{base}_{suffix}"
    return base + total


def series_name(policy: MetricPolicy) -> str:
    """Return the name under which a policy's metric is exported and queried."""
    if policy.has_exact_names:
        return policy.name
    return metric_name(policy.name, unit=policy.unit, kind=policy.kind)


def _clean(name: str) -> str:
    return _replace_leading_digit(_UNDERSCORES.sub("_", _INVALID_METRIC_CHARS.sub("_", name)))


def _replace_leading_digit(name: str) -> str:
    return f"_{name[1:]}" if name[:1].isdigit() else name
