"""Finds samples on a server's metrics page, and knows which counters belong to which gauges."""

import math
import re
from collections.abc import Sequence
from typing import Final

import msgspec
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from springtide.replicas.wire.config.member import parse_gauge

_LATENCY_HISTOGRAMS: Final = {
    "vllm:num_requests_running": "vllm:e2e_request_latency_seconds",
    "num_requests_running": "e2e_request_latency_seconds",
    "sglang:num_running_reqs": "sglang:e2e_request_latency_seconds",
    "tgi_batch_current_size": "tgi_request_duration",
}
"""By the gauge of running requests. One that counted health checks would keep its pod busy."""
_NIM_GAUGES: Final = ("num_requests_running", "num_requests_waiting")
_SGLANG_QUEUE: Final = "sglang:num_queue_reqs"
_SGLANG_TRANSFER_QUEUES: Final = (
    "sglang:num_prefill_bootstrap_queue_reqs",
    "sglang:num_prefill_prealloc_queue_reqs",
    "sglang:num_prefill_inflight_queue_reqs",
    "sglang:num_decode_prealloc_queue_reqs",
    "sglang:num_decode_transfer_queue_reqs",
)
"""Requests also wait in these with `--disaggregation-mode`. Each release has only some of them."""


class EndedRequests(msgspec.Struct, frozen=True):
    """How many requests have ended since the server started, and the sum of their durations."""

    count: float
    total_s: float


def find_samples(lines: list[str], name: str) -> list[Sample]:
    """Raise ValueError or IndexError if they are malformed. The rest of the page is not parsed."""
    # A sample that is missed here would count as 0, so this accepts every spelling of the format.
    is_sample = re.compile(rf'\s*{re.escape(name)}[\s{{]|\s*{{(.*,)?\s*"{re.escape(name)}"').match
    own = "\n".join(line for line in lines if name in line and is_sample(line))
    return [sample for family in text_string_to_metric_families(own) for sample in family.samples]


def is_declared_gauge(lines: list[str], name: str) -> bool:
    return f"# TYPE {name} gauge" in lines


def resolve_gauges(lines: list[str], gauges: Sequence[str]) -> list[str]:
    """Return the gauges that stand for the configured ones on this page."""
    names = [parse_gauge(gauge)[0] for gauge in gauges]
    resolved = []
    for name, gauge in zip(names, gauges, strict=True):
        # Newer NIMs pass vLLM's names through.
        is_missing = name in _NIM_GAUGES and not is_declared_gauge(lines, name)
        if is_missing and is_declared_gauge(lines, f"vllm:{name}"):
            resolved.append(f"vllm:{gauge}")
        else:
            resolved.append(gauge)
        if name == _SGLANG_QUEUE:
            for other in _SGLANG_TRANSFER_QUEUES:
                if other not in names and is_declared_gauge(lines, other):
                    resolved.append(other + gauge.removeprefix(name))
    return resolved


def gauge_values(samples: list[Sample], name: str, labels: dict[str, str]) -> list[float]:
    """Return the values of the series that have these labels. An absent label is an empty one."""
    if name.startswith("sglang:"):
        # With priority scheduling, this series is the total of those with a priority.
        labels = {"priority": ""} | labels
    return [
        sample.value
        for sample in samples
        if all(sample.labels.get(key, "") == value for key, value in labels.items())
    ]


def read_ended(lines: list[str], gauges: list[str]) -> EndedRequests | None:
    """Return None without sound counters, because the gauges still give a count."""
    selectors: dict[str, list[dict[str, str]]] = {}
    for name, labels in map(parse_gauge, gauges):
        if name in _LATENCY_HISTOGRAMS:
            selectors.setdefault(_LATENCY_HISTOGRAMS[name], []).append(labels)
    counts: list[float] = []
    sums_s: list[float] = []
    try:
        for histogram, selected in selectors.items():
            counts += _select(find_samples(lines, f"{histogram}_count"), selected)
            sums_s += _select(find_samples(lines, f"{histogram}_sum"), selected)
    except ValueError, IndexError:
        return None
    if not counts or not sums_s or not math.isfinite(sum(counts) + sum(sums_s)):
        return None
    return EndedRequests(sum(counts), sum(sums_s))


def _select(samples: list[Sample], selectors: list[dict[str, str]]) -> list[float]:
    """A label that only the gauge has, such as SGLang's `tp_rank`, excludes nothing."""
    values = []
    for sample in samples:
        for labels in selectors:
            if all(sample.labels.get(key, value) == value for key, value in labels.items()):
                values.append(sample.value)
                break
    return values
