"""What Kueue charges for one pod."""

from springtide.base.quantity import NANO, Quantity
from springtide.engine.scheduler.framework.requests import exact_requests
from springtide.engine.scheduler.framework.resource_sums import Nanos, add
from springtide.model.kueue import KueueConfig
from springtide.model.pod import PodSpec
from springtide.model.resources import AmountList, amount


def charged_requests(spec: PodSpec, config: KueueConfig) -> AmountList:
    """Return a pod's requests after the configured transformations, and then the exclusions."""
    requests = exact_requests(spec)
    charged: Nanos = {}
    generated: Nanos = {}
    for name, requested in requests.items():
        rule = config.transformations.get(name)
        if rule is not None:
            nano = _product(requested, requests.get(rule.multiply_by, NANO))
            add(generated, {output: _product(nano, factor.nano) for output, factor in rule.outputs})
        if (rule is None or not rule.replaces) and not name.startswith(config.excluded_prefixes):
            charged[name] = requested
    # Negative outputs offset other outputs, but no request.
    add(charged, {name: max(nano, 0) for name, nano in generated.items()})
    return tuple((name, amount(name, Quantity(nano=charged[name]))) for name in sorted(charged))


def _product(left_nano: int, right_nano: int) -> int:
    return -(-left_nano * right_nano // NANO)
