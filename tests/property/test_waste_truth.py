"""`usage` against a truth of which cards work, from which the cluster and the samples are derived."""

import io
import json
import shutil
from collections import Counter
from contextlib import redirect_stdout

import msgspec
import numpy as np
import pytest

from springtide.apps.groups import resolve_groups
from springtide.apps.usage.report import UsageReport
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.model.prices import HOURS_PER_MONTH
from tests.support.builders.card_truth import (
    CARDS,
    DAY,
    HOUR,
    MINUTES,
    NAMING_ALL,
    WINDOW,
    cluster_of,
    random_truth,
    samples_of,
)
from tests.support.builders.measured_week import STALE
from tests.support.builders.scale_down import decoded
from tests.support.fakes.sample_store import measurement_of
from tests.support.harness.prometheus_history import Series, prometheus_with
from tests.support.harness.usage import usage_report
from tests.support.sampling import exhaustive

REAL_SEEDS = range(24)


@pytest.fixture(scope="module")
def now_s():
    """A recent time, so that Prometheus accepts the samples, and 7 minutes after a step."""
    return int(MachineWallClock().unix_s()) // 600 * 600 - 600 + 427


def report_of(truth, now_s):
    cluster = resolve_groups(decoded(cluster_of(truth, now_s)), label="")
    return usage_report(
        cluster, measurement_of(samples_of(truth), now_s, 60 * WINDOW, cluster.pods)
    )


def check_no_working_card_is_wasted(truth, report):
    wasted = wasted_by_node(report)
    for node in truth.nodes:
        assert wasted[node.name] <= sum(not card.has_worked for card in node.cards) + 0.01, (
            node.setup
        )
    cards = [card for node in truth.nodes for card in node.cards]
    for item in report.waste:
        if not item.owner.startswith("Pod/"):
            continue
        pod = item.owner.rpartition("/")[2]
        own = [card for card in cards if any(each.pod == pod for each in card.present)]
        assert item.cost.devices <= sum(not card.has_worked for card in own) + 0.01, item
        if item.remedy.startswith(("Stop it", "Ask its owner; the samples")):
            start = max(each.start for each in own[0].present if each.pod == pod)
            assert not any(card.has_worked for card in own), item
            assert truth.scraped[start < MINUTES].sum() >= 3 * DAY - HOUR, item


def check_every_idle_card_is_found(truth, report):
    wasted = wasted_by_node(report)
    if truth.scraped.sum() < DAY + HOUR:
        assert not any(item.kind == "Unused" for item in report.waste)
        return
    for node in truth.nodes:
        expected = sum(card.is_surely_wasted(truth.observed(node)) for card in node.cards)
        is_young = any(each.start > -DAY - HOUR for card in node.cards for each in card.present)
        # If the series do not tell the pods apart, a new pod may be on any card that has yet to work.
        if node.setup in {*NAMING_ALL, "hami"} or not is_young:
            assert wasted[node.name] >= expected - 0.01, node.setup


def check_the_sums_add_up(truth, report):
    bill = report.bill
    devices = CARDS * len(truth.nodes)
    assert (bill.total.devices, bill.total.monthly_price) == (devices, devices * HOURS_PER_MONTH)
    for total, parts in (
        (bill.total, [row.cost for row in bill.states]),
        (bill.total, [bill.running, bill.not_running, bill.idle, bill.unavailable]),
        (bill.wasted, [row.cost for row in bill.states if row.is_waste]),
        (bill.wasted, [item.cost for item in report.waste]),
    ):
        assert sum(cost.devices for cost in parts) == pytest.approx(total.devices, abs=0.02)
        assert sum(cost.monthly_price for cost in parts) == pytest.approx(
            total.monthly_price, abs=0.1
        )
    if not report.measured:
        return
    total = report.measured.total
    assert sum(row.allocated_hours for row in report.measured.namespaces) == total.allocated_hours
    assert total.allocated_cost + total.unpriced_hours == pytest.approx(total.allocated_hours)
    periods = report.measured.periods
    assert sum(row.allocated or 0 for row in periods) * WINDOW / HOUR / len(periods) == (
        pytest.approx(total.allocated_hours, abs=1)
    )
    if all(node.setup in NAMING_ALL and truth.observed(node).any() for node in truth.nodes):
        # Each start and end is known to one step.
        assert [total.allocated_hours, total.used_hours] == pytest.approx(
            true_hours(truth), abs=0.4 * devices
        )


def wasted_by_node(report):
    wasted = Counter()
    for item in report.waste:
        (node,) = item.nodes
        wasted[node] += item.cost.devices
    return wasted


def true_hours(truth):
    held = used = 0
    counts = truth.scraped & (MINUTES > -WINDOW - 8) & (MINUTES <= -8)
    for card in (card for node in truth.nodes for card in node.cards):
        pods = [each for each in card.tenancies if each.pod]
        held += (np.any([each.holds for each in pods], axis=0) & counts).sum()
        used += sum(each.work[counts].sum() for each in pods) / 100
    return [held / HOUR, used / HOUR]


def check_unmeasured_nodes_are_named(truth, report):
    if report.measured:
        blind = {node.name for node in truth.nodes if not truth.observed(node).any()}
        assert set(report.measured.unmeasured_nodes) == blind


CHECKS = (
    check_unmeasured_nodes_are_named,
    check_no_working_card_is_wasted,
    check_every_idle_card_is_found,
    check_the_sums_add_up,
)


@pytest.mark.parametrize(
    "seeds", [range(30), *(exhaustive(range(n, n + 90)) for n in range(30, 300, 90))]
)
def test_waste_agrees_with_the_truth(seeds, now_s):
    for seed in seeds:
        truth = random_truth(seed)
        report = report_of(truth, now_s)
        for check in CHECKS:
            try:
                check(truth, report)
            except AssertionError as error:
                error.add_note(f"seed {seed}")
                raise


def stored_series(truth, now_s):
    for labels, values in samples_of(truth):
        is_there = ~np.isnan(values)
        has_ended = ~is_there & np.concatenate(([False], is_there[:-1]))
        kept = is_there | has_ended
        yield Series(labels, now_s + 60 * MINUTES[kept], np.where(has_ended, STALE, values)[kept])


@pytest.mark.parametrize("seeds", [REAL_SEEDS[:2], exhaustive(REAL_SEEDS[2:])])
def test_real_prometheus_gives_the_same_report(seeds, now_s, tmp_path, monkeypatch):
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")
    truths = list(map(random_truth, seeds))
    series = (each for truth in truths for each in stored_series(truth, now_s))
    with prometheus_with(program, tmp_path, series) as url:
        monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: now_s)
        for truth in truths:
            check_store(url, truth, now_s, tmp_path)


def check_store(url, truth, now_s, folder):
    (folder / "cluster.json").write_text(json.dumps(cluster_of(truth, now_s)))
    flags = [
        "--prometheus",
        url,
        "--prometheus-window=4d",
        f"--prometheus-matcher=seed={truth.seed}",
    ]
    with redirect_stdout(io.StringIO()) as output:
        run(["usage", str(folder / "cluster.json"), "-o", "json", *flags])

    real, fake = msgspec.json.decode(output.getvalue(), type=UsageReport), report_of(truth, now_s)

    for check in CHECKS:
        check(truth, real)
    assert (real.bill, real.waste, real.not_waste) == (fake.bill, fake.waste, fake.not_waste)
    assert bool(real.measured) == bool(fake.measured)
    if real.measured:
        assert real.measured.total == fake.measured.total
