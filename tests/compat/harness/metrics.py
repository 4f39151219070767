"""Read pages of Prometheus metrics."""

import re

NOT_OURS = re.compile(r"python_|process_|.*_created$")


def parse_metrics(page: str) -> dict:
    """The type of each metric of a page, and the labels of those that have a sample."""
    metrics = {}
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", page, re.MULTILINE):
        if not NOT_OURS.match(name):
            metrics[name] = {"type": kind, "$ifAny": {}}
    for series, labels in re.findall(r"^(\w+)\{(.*)\} ", page, re.MULTILINE):
        # The labels of a histogram are those of its count.
        metric = metrics.get(series) or metrics.get(series.removesuffix("_count"))
        if metric:
            metric["$ifAny"] |= dict.fromkeys(re.findall(r'(\w+)="', labels), 1)
    return metrics


def metrics_of(endpoint) -> dict:
    return parse_metrics(endpoint.get("/metrics").text)


def sample(endpoint, name: str, *label_values: str) -> float | None:
    """The first sample of a metric that has all these label values."""
    page = endpoint.get("/metrics").text
    for labels, value in re.findall(rf"^{name}(\{{.*\}})? (\S+)$", page, re.MULTILINE):
        if all(f'"{each}"' in labels for each in label_values):
            return float(value)
    return None
