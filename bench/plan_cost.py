"""How close `plan --optimize cost` comes to the cheapest nodes, and its time and memory.

Prices are illustrative. The *greedy plan* is what `plan` gives without `--optimize`. The *gap* is
the distance from the lower bound that the command reports. The scenarios are:

- Twelve random fleets have 8 instance types and 5 pod shapes each. Their exact optimum comes from
  an integer program that shares no code with Springtide.
- Twelve more fleets have pods that request so much CPU that it limits the pods on a node. Their
  optimum is unknown, so the figure is the gap.
- The first 1,000 GPU pods of Alibaba's openb trace (Weng et al., USENIX ATC 2023) get nodes of the
  trace's shapes, which are priced by their resources.
- The whole command, with default flags, plans 2,000 pods of 40 shapes on 20 groups.
"""

import json
import os
import random
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from statistics import mean

import highspy
import numpy as np

from bench.figure import Figure
from bench.size import sized
from springtide.wire.trace.openb import read_nodes, read_pods
from tests.support.builders.fleets import SLOTS, InstanceType, Shape, group_documents, pending_pods
from tests.support.builders.gpu_clusters import GPU, stored
from tests.support.builders.scale_down import report_of

FLEETS = sized(12, tiny=1)
TRACE_PODS = sized(1000, tiny=20)
LARGE_SHAPES, LARGE_PODS_PER_SHAPE = sized((40, 50), tiny=(4, 5))
OPTIMIZE = ("--optimize", "cost")
TRACE = Path(__file__).parents[1] / "tests" / "recorded" / "openb"
CARD_PRICES = {15360: 0.5, 23028: 0.9, 40960: 2.0, 46068: 1.9, 81920: 3.6}


def measure() -> Iterator[Figure]:
    fleets = [fleet(seed) for seed in range(FLEETS)]
    pairs = [(_plan(documents(*inputs)), optimum(*inputs)) for inputs in fleets]
    excess = [100 * (report["price"] / best - 1) for report, best in pairs]
    greedy = [100 * (report["optimization"]["greedyPrice"] / best - 1) for report, best in pairs]
    assert all(report["optimization"]["lowerBound"] <= best + 1e-6 for report, best in pairs)
    note = f"of {FLEETS} fleets; the greedy plan is {mean(greedy):.1f}% above"
    yield Figure("above optimum, mean", mean(excess), "%", note)
    note = f"the greedy plan is up to {max(greedy):.1f}% above"
    yield Figure("above optimum, worst", max(excess), "%", note)
    tight = (_plan(documents(*fleet(seed, cpu_milli_max=6000))) for seed in range(FLEETS))
    gaps = [100 * report["optimization"]["gap"] for report in tight]
    note = f"to the lower bound; the worst is {max(gaps):.1f}%"
    yield Figure("gap when CPU binds, mean", mean(gaps), "%", note)
    yield _saving("saving on openb", _plan(openb()))
    yield from _large()


def fleet(seed, types=8, shapes=5, pods=(3, 40), cpu_milli_max=400):
    """Return instance types and shapes. By default, CPU never limits the pods on a card."""
    rng = random.Random(seed)
    kinds = [(81920, 8), *rng.sample(list(product(CARD_PRICES, (1, 2, 4, 8)))[:-1], types - 1)]
    instances = []
    for mib, cards in kinds:
        cpu = cards * rng.choice((8, 12, 16))
        price = round((cards * CARD_PRICES[mib] + 0.02 * cpu) * rng.uniform(0.85, 1.15), 2)
        instances.append(InstanceType(f"m{mib // 1024}x{cards}", price, cards, mib, cpu))
    return instances, [
        Shape(
            pods=rng.randint(*pods),
            mib=round(2000 * 16 ** rng.random()),
            cores=rng.choice((0, 10, 20, 25, 30, 50)),
            cpu_milli=rng.randrange(100, cpu_milli_max, 100),
        )
        for _ in range(shapes)
    ]


def documents(types, shapes):
    return group_documents(types) + pending_pods(shapes)


def optimum(types, shapes):
    """Solve exactly over all ways to fill a card, which is valid while CPU does not bind."""
    highs = highspy.Highs()
    highs.silent()
    highs.setOptionValue("threads", 1)
    highs.setOptionValue("mip_rel_gap", 0)
    counts = np.array(list(product(range(SLOTS + 1), repeat=len(shapes))))
    used = counts @ [(shape.mib, shape.cores, 1) for shape in shapes]
    columns = []
    for machine in types:
        fillings = counts[(used <= (machine.card_mib, 100, SLOTS)).all(axis=1)].tolist()
        cards = [highs.addIntegral() for _ in fillings]
        highs.addConstr(highs.qsum(cards) <= machine.cards * highs.addIntegral(obj=machine.price))
        columns += zip(cards, fillings, strict=True)
    for index, shape in enumerate(shapes):
        highs.addConstr(highs.qsum(card * pods[index] for card, pods in columns) >= shape.pods)
    highs.run()
    return highs.getObjectiveValue()


def openb():
    """Return the trace's first 1,000 GPU pods, and its node shapes priced by their resources."""
    nodes = read_nodes((TRACE / "openb_node_list_gpu_node.csv").read_bytes(), source="nodes")
    pods = read_pods((TRACE / "openb_pod_list_default.csv").read_bytes(), source="pods")
    kinds = sorted({(node.gpus, node.cpu_milli // 1000, node.memory_mib // 1024) for node in nodes})
    types = [
        InstanceType(f"g{gpus}c{cpu}m{gib}", gpus + 0.03 * cpu + 0.004 * gib, gpus, 1000, cpu, gib)
        for gpus, cpu, gib in kinds
    ]
    return group_documents(types) + [
        stored(
            pod.name,
            {
                "cpu": f"{pod.cpu_milli}m",
                "memory": f"{pod.memory_mib}Mi",
                GPU: pod.gpus,
                "nvidia.com/gpumem": pod.gpu_milli,
            },
        )
        for pod in [pod for pod in pods if pod.gpus][:TRACE_PODS]
    ]


def _plan(objects):
    report = report_of("plan", objects, *OPTIMIZE)
    assert report["isSatisfied"], report["summary"]
    return report


def _saving(name, report):
    search = report["optimization"]
    note = f"over the greedy plan; within {search['gap']:.1%} of the lower bound"
    return Figure(name, 100 * (1 - report["price"] / search["greedyPrice"]), "%", note)


def _large() -> Iterator[Figure]:
    pods = LARGE_PODS_PER_SHAPE, LARGE_PODS_PER_SHAPE
    objects = documents(*fleet(0, types=20, shapes=LARGE_SHAPES, pods=pods, cpu_milli_max=6000))
    command = [sys.executable, "-m", "springtide", "plan", "-", "-o", "json", *OPTIMIZE]
    started_s = time.perf_counter()
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe) as process:
        with process.stdin:
            process.stdin.write(json.dumps(objects).encode())
        report = json.load(process.stdout)
        usage = os.wait4(process.pid, 0)[2]
    note = f"wall time of the whole command; {usage.ru_utime + usage.ru_stime:.1f} s of CPU"
    yield Figure("2,000 pods", time.perf_counter() - started_s, "s", note)
    yield Figure("2,000 pods, memory", usage.ru_maxrss / 1024, "MiB", "peak")
    yield _saving("2,000 pods, saving", report)
