"""The page "Speed and memory": the recorded figures by which a user chooses or sizes a part."""

from collections import Counter
from math import floor, log10
from typing import NamedTuple

from bench.budgets import BUDGETS
from bench.results import read_results
from tools.pages.common import table


class Section(NamedTuple):
    """Some figures of one benchmark. `labels` has the page's words for each figure's name."""

    title: str
    benchmark: str
    method: str
    labels: dict[str, str]


SECTIONS = (
    Section(
        "A live cluster",
        "live_reports",
        "The reports read a real API server with 1,000 nodes and 17,000 pods, over a line of 60 ms "
        "and 100 Mbit/s. The fastest of three runs counts, on the worse of two generated clusters. "
        "`kubectl describe` mostly waits for the line, so the first two ratios are lower on a quicker processor.",
        {
            "running job vs kubectl describe": "`why` for a running job, against `kubectl describe`",
            "waiting job vs kubectl describe": "The same for a waiting job",
            "usage vs kubectl get": "`usage`, against `kubectl get` of the same kinds",
            "snapshot vs kubectl get": "`snapshot`, against the same",
        },
    ),
    Section(
        "A production-like cluster",
        "realistic",
        "Each command runs once on the dump of a generated EKS cluster with 1,000 nodes, queues "
        "and gangs. Its CPU time is divided by that of only loading the dump.",
        {
            "why vs load": "`why`, for all pending pods",
            "plan vs load": "`plan`",
            "consolidate vs load": "`consolidate`",
            "memory": "Memory",
        },
    ),
    Section(
        "The largest clusters",
        "large_cluster",
        "The same, on a uniform cluster of 5,000 nodes and 150,000 pods, which is 1 GB of JSON.",
        {"why vs load": "`why`", "usage vs load": "`usage`", "why, memory": "Memory of `why`"},
    ),
    Section(
        "Devices from DRA",
        "twins",
        "A production-like cluster of 500 nodes with resource claims is compared with the same "
        "cluster on a device plugin. The quicker of two runs counts.",
        {"why, claims, CPU": "CPU time of `why`", "plan, claims, CPU": "CPU time of `plan`"},
    ),
    Section(
        "Cost optimization",
        "plan_cost",
        "`plan --optimize cost` is compared with the exact optimum of twelve random fleets, and "
        "then plans 2,000 pods of 40 shapes on 20 node groups. Prices are illustrative.",
        {"above optimum, worst": "Price above the optimum, at worst", "2,000 pods": "2,000 pods"},
    ),
    Section(
        "Browser UI",
        "ui",
        "Chromium shows a cluster of 5,000 nodes and 40,000 devices. Runs differ by up to a half.",
        {
            "change to simulations": "From a change to new results",
            "first paint": "First paint",
            "slowest interaction": "The slowest click or search",
        },
    ),
    Section(
        "The chart's containers",
        "footprint",
        "The containers run on a real kubelet for eight minutes, in a cluster of 1,000 nodes and "
        "17,000 pods. The autoscaler is in companion mode, and the other components are idle.",
        {
            "autoscaler": "Autoscaler",
            "gang": "Gang scheduler",
            "extender": "Extender",
            "kube-scheduler": "The extender's kube-scheduler",
            "simulation": "Simulation service",
            "adapter": "Metrics adapter",
            "guard": "Guard",
        },
    ),
    Section(
        "Node autoscaler",
        "autoscaler",
        "One loop runs with a filled cache and a provider that answers at once. On the first two "
        "workloads, Cluster Autoscaler took 14.9 and 17.6 s in a separate run.",
        {
            "50,000 pods onto 1,000 new nodes": "Adding 1,000 nodes for 50,000 pods",
            "scale-down of 2,000 nodes to 800": "Scaling 2,000 nodes down to 800",
            "peak memory": "Memory",
        },
    ),
    Section(
        "Extender beside HAMi",
        "end_to_end",
        "A burst of pods with shared GPUs arrives on a real control plane, with simulated device "
        "plugins. The time until all pods are admitted is compared with that of HAMi 2.11's "
        "scheduler. A run is stopped after 120 s.",
        {
            "50 nodes, spread, speed vs HAMi": "Speed, spread over 50 nodes",
            "500 nodes, spread, speed vs HAMi": "Speed, spread over 500 nodes",
            "50 nodes, binpack, speed vs HAMi": "Speed, packed on 50 nodes",
        },
    ),
    Section(
        "Gang scheduler",
        "npu",
        "This is the CPU time of one cycle, as the better of two runs. In separate runs, Volcano "
        "took 880 ms for the first case, and KAI Scheduler 285 ms for the second.",
        {
            "1,000-pod gang": "One gang of 1,000 pods",
            "500 jobs in 4 queues": "500 jobs in four queues",
            "reclaim, 4,000 pending": "4,000 jobs that reclaim half of the GPUs",
        },
    ),
    Section(
        "A long queue of gangs",
        "gang_queue",
        "`gang run` has a full cluster in memory, with four DaemonSet pods and one job on each node. "
        "An unchanged cluster gets one cycle in two minutes. The scheduler's own writes are changes "
        "too, such as the first deletion costs, which it writes for ten replicas a second.",
        {
            "unchanged cluster": "CPU while nothing changes",
            "a new pod is bound": "Binding a new pod",
        },
    ),
    Section(
        "Sidecars",
        "replica_members",
        "Idle sidecars run for a minute, and are scraped every 15 s. The full mode has a real "
        "etcd and Prometheus.",
        {
            "memory of a light sidecar": "Memory, light mode",
            "CPU of a light sidecar": "CPU, light mode",
            "memory of a member": "Memory, full mode",
            "CPU of an idle member": "CPU, full mode",
            "leader failover": "Until another sidecar leads",
        },
    ),
    Section(
        "Proxy",
        "proxy",
        "3,000 direct and 3,000 proxied requests alternate on loopback, and their medians are "
        "compared. The large message passes a relay with a round trip of 50 ms.",
        {
            "HTTP, added to the first byte": "Time added to an HTTP request",
            "gRPC, 3 MB over 50 ms": "Time of a gRPC message of 3 MB",
            "HTTP, 200 streams": "Memory with 200 streams",
        },
    ),
)

INTRODUCTION = """\
This page has the figures by which you can choose or size a part. [Benchmarks](benchmarks.md) compares what a cluster achieves.
Machines differ by a factor of two or more, and runs by a third, so close figures cannot be ranked.
A goal for a time applies to a reference machine, to which the *calibrated* value is scaled.

`make bench ARGS=NAME` repeats a benchmark, and prints more figures. Add `--baseline COMMIT --rounds 3` to check a change.
`bench/NAME.py` starts with the full method, and `bench/recorded` has the last run of each benchmark."""


def pages():
    return {"development/speed.md": page(SECTIONS, read_results())}


def page(sections, results):
    usual = _usual(results[section.benchmark] for section in sections)
    blocks = [
        "# Speed and memory",
        INTRODUCTION,
        f"The figures were measured on {_setting(usual)}, without accelerators.",
    ]
    for section in sections:
        result = results[section.benchmark]
        method = f"{section.method} The benchmark is `{section.benchmark}`."
        if _setting(result) != _setting(usual):
            method += f" These figures are of {_setting(result)}."
        figures = {figure.name: figure for figure in result.figures}
        budgets = BUDGETS.get(section.benchmark, {})
        rows = [
            (label, _result(figures[name], budgets.get(name)), figures[name].note)
            for name, label in section.labels.items()
        ]
        blocks += [f"## {section.title}", method, table(["Figure", "Result", "Notes"], rows)]
    return blocks


def _usual(results):
    """Return a result of the release and the machine that most results have."""
    results = list(results)
    counts = Counter(map(_setting, results))
    return max(results, key=lambda result: counts[_setting(result)])


def _setting(result):
    return f"release {result.release}, on {result.machine}"


def _result(figure, budget):
    result = f"{_number(figure.value)} {figure.unit}".replace(" %", "%")
    if budget is None:
        return result
    missed = budget.missed(figure.value, figure.slowdown)
    if not missed:
        return result
    if budget.calibrated:
        result += f" (calibrated: {_number(budget.compared(figure.value, figure.slowdown))})"
    return f"{result}; **misses the {missed}**"


def _number(value):
    """Round to two significant digits, but keep every digit of a whole number."""
    if value == round(value):
        return f"{value:,.0f}"
    decimals = max(0, 1 - floor(log10(abs(value))))
    return f"{value:,.{decimals}f}"
