"""The page "Speed and memory": each benchmark's docstring, and its last recorded figures."""

import ast
from collections import Counter
from math import floor, log10

from bench.budgets import BUDGETS
from bench.results import ROOT, read_results
from tools.pages.common import table

SECTIONS = {
    "Reports": {
        "realistic": "A production-like cluster",
        "features": "NodePools, sweeps and scheduler profiles",
        "large_cluster": "A large, uniform cluster",
        "live_reports": "A live cluster",
        "command": "Start-up",
        "wait": "Waiting for a job",
        "twins": "Devices from DRA",
        "plan_cost": "Cost optimization",
        "measured_use": "Measured use",
        "ui": "Browser UI",
        "ui_quiet": "Browser UI on a quiet cluster",
        "what_if": "A what-if in the browser UI",
    },
    "Servers": {
        "footprint": "The chart's containers",
        "informers": "Watching a large cluster",
        "autoscaler": "Node autoscaler",
        "end_to_end": "Extender beside HAMi",
        "calls": "Calls of the extender",
        "placing": "Placement",
        "families": "Device families",
        "simulation_calls": "Simulation service",
        "npu": "A cycle of the gang scheduler",
        "gang_twins": "A cycle with devices from DRA",
        "gang_live": "Gang scheduler on a real API server",
    },
    "Stateful replicas": {
        "replica_members": "Sidecars",
        "replica_fanout": "Many members",
        "proxy": "Proxy",
        "adapter": "Metrics adapter",
        "adapter_uncached": "Metrics adapter on a cache miss",
    },
}
"""The benchmarks that the page shows, with their titles."""

INTRODUCTION = """\
Machines differ by a factor of two or more, and runs on one machine by a third, so close figures cannot
be ranked. A *calibrated* value is scaled to a reference machine by the loop of `bench/calibration.py`.
A benchmark fails if it misses a *limit*. A *goal* is a stricter aim. Both are in `bench/budgets.toml`.

Repeat a benchmark on an idle machine with `make bench ARGS=NAME`. To check a change, add
`--baseline COMMIT --rounds 3` to `ARGS`. [Benchmarks](benchmarks.md) has what Springtide achieves for a
cluster, beside other set-ups."""


def pages():
    return {"development/speed.md": page(SECTIONS, read_results())}


def page(sections, results):
    usual = _usual(results.values())
    blocks = [
        "# Speed and memory",
        f"These figures were measured on {_setting(usual)}, without accelerators.",
        INTRODUCTION,
    ]
    for heading, titles in sections.items():
        blocks.append(f"## {heading}")
        for name, title in titles.items():
            method = ast.get_docstring(ast.parse((ROOT / f"bench/{name}.py").read_bytes()))
            blocks += [f"### {title}", f"`{name}`: {method}"]
            blocks += _result_blocks(name, results.get(name), usual)
    return blocks


def _usual(results):
    """Return a result of the newest release, from the machine that has measured most of them."""
    newest_first = sorted(results, key=lambda result: result.time, reverse=True)
    current = [result for result in newest_first if result.release == newest_first[0].release]
    machines = Counter(result.machine for result in current)
    return max(current, key=lambda result: machines[result.machine])


def _result_blocks(name, result, usual):
    if result is None:
        return ["**Not measured.**"]
    blocks = []
    if result.release != usual.release:
        blocks.append(f"**Not repeated.** These figures are of {_setting(result)}.")
    elif result.machine != usual.machine:
        blocks.append(f"**Another machine.** These figures are of {_setting(result)}.")
    rows = [_row(figure, BUDGETS.get(name, {}).get(figure.name)) for figure in result.figures]
    return [*blocks, table(["Measurement", "Result", "Limit and goal", "Notes"], rows)]


def _setting(result):
    return f"release {result.release}, on {result.machine}"


def _row(figure, budget):
    result = f"{_number(figure.value)} {figure.unit}".replace(" %", "%")
    if budget is None:
        return [figure.name, result, "", figure.note]
    if budget.calibrated:
        result += f" (calibrated: {_number(budget.compared(figure.value, figure.slowdown))})"
    bounds = budget.describe(budget.limit).capitalize()
    if not budget.meets(budget.limit, figure.value, figure.slowdown):
        bounds = f"**{bounds}: missed**"
    if budget.goal is not None:
        if budget.meets(budget.goal, figure.value, figure.slowdown):
            bounds += f"; goal of {budget.goal:,g} met"
        else:
            bounds += f"; **goal of {budget.goal:,g} missed**"
    return [figure.name, result, bounds, figure.note]


def _number(value):
    """Round to two significant digits, but keep every digit of a whole number."""
    if value == round(value):
        return f"{value:,.0f}"
    decimals = max(0, 1 - floor(log10(abs(value))))
    return f"{value:,.{decimals}f}"
