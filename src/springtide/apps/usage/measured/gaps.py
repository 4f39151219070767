"""Names the nodes whose devices were not measured, and the metrics that were tried for them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.report import CardState
from springtide.apps.usage.samples.exporters import METRICS, Measure
from springtide.apps.usage.samples.history import History, MeasuredCard
from springtide.apps.usage.samples.join import is_partitioned
from springtide.base.formatting import join_truncated
from springtide.state.usage.records import CountedDevice


class Gaps:
    """The unmeasured `nodes`. The `devices` and the measured `cards` are by node."""

    def __init__(
        self,
        history: History,
        accounts: Sequence[NodeAccount],
        devices: Mapping[str, Sequence[CountedDevice]],
        cards: Mapping[str, Sequence[MeasuredCard]],
        *,
        is_custom: bool,
    ) -> None:
        self.nodes: list[str] = []
        self._by_reason = defaultdict[str, list[str]](list)
        for account in accounts:
            name = account.usage.name
            own = cards.get(name, ())
            if device := _unmeasured(account, devices[name], own, is_custom=is_custom):
                reason = "--prometheus-query returns nothing for them."
                self._by_reason[reason if is_custom else _reason(device, own, history)].append(name)
                self.nodes.append(name)

    def notes(self) -> Iterator[str]:
        for reason, names in self._by_reason.items():
            yield f"Devices on {join_truncated(names)} have no usable samples. {reason}"


def tried(family: str = "", *, is_instance: bool = False) -> str:
    """Name the metrics that can show the devices of a family to be idle, or else those of any."""
    names = [
        metric.name
        for metric, exporter in METRICS.items()
        if metric.measure is Measure.COMPUTE
        and (not family or family.startswith(exporter.families))
        and (not is_instance or (exporter.labels.instance and not metric.idle_if))
    ]
    if not names:
        return f"No exporter is known for {family}; pass --prometheus-query."
    return f"Tried: {', '.join(names)}."


def _unmeasured(
    account: NodeAccount,
    devices: Sequence[CountedDevice],
    cards: Sequence[MeasuredCard],
    *,
    is_custom: bool,
) -> CountedDevice | None:
    """Return a device of a node that should have samples, and has none that count."""
    # A free device may also lack a reading because it is a time slice.
    lacks_cards = sum(c.is_measured for c in cards) < (account.joined.cards_found or len(devices))
    for card, device in zip(account.cards, devices, strict=True):
        is_off = card.state in {CardState.UNAVAILABLE, CardState.STARTING}
        # The user's own query need not return the free devices.
        if is_off or (is_custom and not device.shares):
            continue
        if card.reading:
            if not card.reading.activity.is_measured:
                return device
        elif lacks_cards or (device.shares and not account.joined.contested):
            return device
    return None


def _reason(device: CountedDevice, cards: Sequence[MeasuredCard], history: History) -> str:
    family = device.kind.family
    if any(card.device in history.unproven for card in cards):
        return (
            "No card of their model has shown compute work, and their exporter may send 0 for what "
            f"it cannot measure. {tried(family)}"
        )
    if not all(card.is_present for card in cards):
        return "Their samples stopped within the last hour."
    has_instances = any(card.instance and not card.is_measured for card in cards)
    lacks_instances = is_partitioned(device) and not any(card.instance for card in cards)
    if family == "NVIDIA" and (has_instances or lacks_instances):
        return f"MIG instances need the profiling metrics. {tried(family, is_instance=True)}"
    if lacks_instances and any(card.is_measured for card in cards):
        return "A chip that is divided among pods may report 0 while they work."
    is_unnamed = device.shares and cards and all(card.is_measured for card in cards)
    return f"No series names their pods. {tried(family)}" if is_unnamed else tried(family)
