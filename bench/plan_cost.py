"""`plan --optimize cost`: distance from the optimum, saving on a public trace, time and memory.

Prices are illustrative. The exact optimum comes from a program that shares no code with the product.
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
from springtide.wire.trace.openb import read_nodes, read_pods
from tests.support.builders.fleets import SLOTS, InstanceType, Shape, group_documents, pending_pods
from tests.support.builders.gpu_clusters import GPU, stored
from tests.support.builders.scale_down import report_of

FLEETS = 12
OPTIMIZE = ("--optimize", "cost")
TRACE = Path(__file__).parents[1] / "tests" / "recorded" / "openb"
CARD_PRICES = {15360: 0.5, 23028: 0.9, 40960: 2.0, 46068: 1.9, 81920: 3.6}


def measure() -> Iterator[Figure]:
    fleets = [fleet(seed) for seed in range(FLEETS)]
    pairs = [(_plan(documents(*inputs)), optimum(*inputs)) for inputs in fleets]
    excess = [100 * (report["price"] / best - 1) for report, best in pairs]
    greedy = [100 * (report["optimization"]["greedyPrice"] / best - 1) for report, best in pairs]
    assert all(report["optimization"]["lowerBound"] <= best + 1e-6 for report, best in pairs)
    note = f"{FLEETS} fleets of 8 types and 5 shapes"
    yield Figure("above optimum, mean", mean(excess), "%", f"{note}; greedy {mean(greedy):.1f}%")
    yield Figure("above optimum, worst", max(excess), "%", f"greedy {max(greedy):.1f}%")
    tight = (_plan(documents(*fleet(seed, cpu_milli_max=6000))) for seed in range(FLEETS))
    gaps = [100 * report["optimization"]["gap"] for report in tight]
    yield Figure("gap when CPU binds, mean", mean(gaps), "%", f"worst {max(gaps):.1f}%")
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
        for pod in [pod for pod in pods if pod.gpus][:1000]
    ]


def _plan(objects):
    report = report_of("plan", objects, *OPTIMIZE)
    assert report["isSatisfied"], report["summary"]
    return report


def _saving(name, report):
    search = report["optimization"]
    note = f"{report['pending']:,} pods; gap {search['gap']:.1%}"
    return Figure(name, 100 * (1 - report["price"] / search["greedyPrice"]), "%", note)


def _large() -> Iterator[Figure]:
    objects = documents(*fleet(0, types=20, shapes=40, pods=(50, 50), cpu_milli_max=6000))
    command = [sys.executable, "-m", "springtide", "plan", "-", "-o", "json", *OPTIMIZE]
    started_s = time.perf_counter()
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe) as process:
        with process.stdin:
            process.stdin.write(json.dumps(objects).encode())
        report = json.load(process.stdout)
        usage = os.wait4(process.pid, 0)[2]
    note = (
        f"the whole command, 40 shapes on 20 groups; {usage.ru_utime + usage.ru_stime:.1f} s of CPU"
    )
    yield Figure("2,000 pods", time.perf_counter() - started_s, "s", note)
    yield Figure("2,000 pods, memory", usage.ru_maxrss / 1024, "MiB", "peak resident set")
    yield _saving("2,000 pods, saving", report)
