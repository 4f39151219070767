"""The series of single cards, and what `usage` says of them. Times are minutes before now."""

from tests.support.builders.card_truth import DAY
from tests.support.builders.dcgm import ENGINE_ACTIVE, GPU_UTIL, dcgm_labels
from tests.support.builders.device_holders import (
    cloud_node,
    holder,
)

ALWAYS = 8 * DAY


def series(spans, pod="p", card="a-0", metric=GPU_UTIL, host="a", **labels):
    """`spans` is a constant, or has the value from each time on; None ends the series."""
    labels = dcgm_labels(metric, card, pod and f"default/{pod}", Hostname=host, **labels)
    return labels, spans


def profiled(spans, **labels):
    """Return a card's gauge in percent, and the same work in its profiling metric."""
    if not isinstance(spans, list):
        spans = [(ALWAYS, spans)]
    ratios = [(start, value and value / 100) for start, value in spans]
    return [series(spans, **labels), series(ratios, metric=ENGINE_ACTIVE, **labels)]


def one_card(**states):
    return cloud_node("a", "g5.xlarge", 1), holder("p", "a", 1, **states)


def said(report):
    items = (*report["waste"], *report["notWaste"])
    return [(item["kind"], f"{item['problem']} {item['remedy']}".strip()) for item in items]
