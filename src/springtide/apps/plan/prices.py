"""Adds the price of the new nodes to a plan's report."""

from msgspec import UNSET
from msgspec.structs import replace

from springtide.apps.plan.report import PlanReport
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.reporting.prices import NO_TYPE, PriceList, price_sources


def with_prices(report: PlanReport, prices: PriceList) -> PlanReport:
    """Return the report with the prices of the groups that grow, and a note for each unknown one."""
    added = {group.name: group.size_after - group.size_before for group in report.groups}
    used = {name: prices.group_price(name) for name, count in added.items() if count > 0}
    hourly = {name: price.hourly for name, price in used.items() if price.hourly is not None}
    notes = list(prices.notes())
    # A cluster without any instance type is not in a cloud, and has no bill to ask about.
    if any(price is not NO_TYPE for price in used.values()):
        notes += prices.explain_groups("No price is known for group", used)
    report = replace(
        report,
        groups=tuple(
            replace(group, price=hourly.get(group.name, UNSET)) for group in report.groups
        ),
        input=report.input.with_notes(notes),
        price_sources=price_sources(used.values()) or UNSET,
    )
    if not used or len(hourly) < len(used):
        return report
    total = round(sum(price * added[name] for name, price in hourly.items()), 6)
    monthly = round(total * HOURS_PER_MONTH, 2)
    return replace(report, price=total, monthly_price=monthly, currency=prices.currency or UNSET)
