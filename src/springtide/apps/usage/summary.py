"""The sentence that the usage report starts with."""

from springtide.apps.usage.report import Bill, CardState, ConsumerUsage, DeviceUsage
from springtide.base.formatting import pluralize
from springtide.state.reporting.text import format_devices, format_hourly, format_monthly


def summary(bill: Bill, currency: str, *, has_prometheus: bool, may_work: bool) -> str:
    """Return the sentence for the whole cluster. Some wasted devices `may_work` between two samples."""
    wasted, total = bill.wasted, bill.total
    if not total.devices:
        return "No device was counted."
    devices = pluralize(round(total.devices), "device")
    if not wasted.devices:
        text = _no_waste(bill, devices)
        if has_prometheus or all(row.state is not CardState.RUNNING for row in bill.states):
            return text
        # A running pod may leave its device idle, which allocations do not show.
        return (
            f"{text} Use was not measured; --prometheus finds devices that running pods leave idle."
        )
    count = format_devices(wasted.devices)
    work = "little or no work" if may_work else "no work"
    text = f"{count} of {devices} {'does' if count == '1' else 'do'} {work}"
    if not wasted.monthly_price:
        return f"{text}."
    price = format_monthly(wasted.monthly_price, currency)
    if not wasted.unpriced_devices:
        return f"{text}, which costs {price}."
    unpriced = max(round(wasted.unpriced_devices), 1)
    verb = "has" if unpriced == 1 else "have"
    return f"{text}, which costs at least {price}; {unpriced} of them {verb} no price."


def _no_waste(bill: Bill, devices: str) -> str:
    states = {row.state: format_devices(row.cost.devices) for row in bill.states}
    if states.keys() == {CardState.RUNNING}:
        held = "the only device" if bill.total.devices == 1 else f"all {devices}"
        return f"Running pods have {held}."
    if count := states.get(CardState.UNKNOWN):
        return f"No waste was found, but the use of {count} of {devices} is not known."
    if count := states.get(CardState.STARTING):
        return f"No device is wasted; {count} of {devices} {'is' if count == '1' else 'are'} on a node that is starting."
    count = states.get(CardState.UNREQUESTED)
    return f"No device is wasted, but no pod requests {count} of {devices}."


def selected_summary(
    row: ConsumerUsage | None, total: DeviceUsage, currency: str, *, may_work: bool
) -> str:
    """Return the sentences for the selected pods."""
    if row is None:
        return "No selected pod has a device."
    verb = "costs at least" if row.price is None else "costs"
    price = f", which {verb} {format_hourly(row.known_price, currency)}" if row.known_price else ""
    devices = pluralize(total.devices, "device")
    text = f"The selected pods have {round(row.devices, 2):g} of the cluster's {devices}{price}."
    if not row.wasted_devices:
        return text
    price = (
        f", which {verb} {format_monthly(row.monthly_waste, currency)}" if row.monthly_waste else ""
    )
    work = "with little or no work" if may_work else "without work"
    return f"{text} They leave {format_devices(row.wasted_devices)} {work}{price}."
