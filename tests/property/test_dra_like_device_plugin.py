"""One cluster gets the same answers whether a device plugin or a DRA driver provides its GPUs."""

import json
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from springtide.cli.main import run
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.sampling import examples

PLUGIN, CLAIMS, BACKED = "device plugin", "claims", "a class that backs nvidia.com/gpu"
MEMORY_MIB = {"L4": 23034, "A100": 81920}
COUNTS = (1, 2, 4)
SHAPES = st.tuples(st.sampled_from((0, 1, *COUNTS)), st.sampled_from((1, 6, 12)))
"""GPUs and CPUs."""


class Pool(NamedTuple):
    product: str
    cards: int
    price: int
    nodes: list


POOLS = st.builds(
    Pool,
    st.sampled_from(sorted(MEMORY_MIB)),
    st.sampled_from((1, 2, 4, 8)),
    st.integers(1, 9),
    st.lists(st.lists(SHAPES, max_size=3), max_size=2),
)


def pod(form, name, shape, **spec):
    gpus, cpus = shape
    if gpus and form == CLAIMS:
        result = dra.claiming_pod(name, f"gpus-{gpus}", {"cpu": cpus}, **spec)
    else:
        result = stored(name, {"cpu": cpus} | ({GPU: gpus} if gpus else {}), **spec)
    owner = f"app-{gpus}-{cpus}"
    reference = {"kind": "ReplicaSet", "name": owner, "uid": owner, "controller": True}
    result["metadata"]["ownerReferences"] = [reference]
    return result


def node_objects(form, name, pool, shapes):
    memory_mib = MEMORY_MIB[pool.product]
    if form == PLUGIN:
        labels = {f"{GPU}.product": pool.product, f"{GPU}.memory": str(memory_mib)}
        yield plain_node(name, {GPU: pool.cards}, labels)
    else:
        cards = [dra.gpu(name, n, pool.product, f"{memory_mib}Mi") for n in range(pool.cards)]
        yield from (plain_node(name), dra.resource_slice(name, cards))
    free, cpus_free = [f"gpu-{index}" for index in range(pool.cards)], 32
    for index, (gpus, cpus) in enumerate(shapes):
        if gpus <= len(free) and cpus <= cpus_free:
            running = pod(form, f"{name}-{index}", (gpus, cpus), nodeName=name)
            if gpus and form != PLUGIN:
                yield dra.allocated_claim(running, free[:gpus])
            free, cpus_free = free[gpus:], cpus_free - cpus
            yield running


def cluster(form, pools, pending):
    groups = {}
    for index, pool in enumerate(pools):
        name = f"pool{index}"
        capacity = {"cpu": 32, "memory": "128Gi", GPU: pool.cards}
        driver = {} if form == PLUGIN else {"draDriver": dra.DRIVER}
        template = {"labels": {"pool": name}, "capacity": capacity, **driver}
        groups[name] = {"price": pool.price, "template": template, "maxSize": 6}
        for number, shapes in enumerate(pool.nodes):
            yield from node_objects(form, f"{name}-{number}", pool, shapes)
    yield node_groups(**groups)
    yield from (pod(form, f"new-{index}", shape) for index, shape in enumerate(pending))
    if form != PLUGIN:
        yield dra.device_class(**({"extendedResourceName": GPU} if form == BACKED else {}))
        yield from (dra.claim_template(f"gpus-{count}", count) for count in COUNTS)


def plan_outcome(report):
    return {
        "sizes": [(group["name"], group["sizeAfter"]) for group in report["groups"]],
        "fitting": report["fitting"],
        "stuck": sorted(name for entry in report["stuck"] for name in entry["pods"]),
    }


def cheapest_outcome(report):
    optimization = report.get("optimization") or {}
    return report.get("price"), optimization.get("lowerBound"), optimization.get("greedyPods")


def headroom_outcome(report):
    return {
        "devices": [pool["devices"] for pool in report["pools"]],
        "more": sorted(
            (a["workloads"], a["device"], a["portion"], a["more"]) for a in report["asks"]
        ),
    }


def removals(report):
    return [
        [(node["name"], node["utilization"], node["reason"], node["moves"]) for node in report[key]]
        for key in ("removable", "kept")
    ]


def compare_forms(tmp_path, capsys, pools, pending, limit):
    def answers(form):
        path = tmp_path / "cluster.json"
        items = list(cluster(form, pools, pending))
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        for outcome, command in (
            (plan_outcome, ["plan", f"--gpu-total=NVIDIA:{limit}"]),
            (cheapest_outcome, ["plan", "--optimize=cost"]),
            (headroom_outcome, ["headroom", "--by=group"]),
            (removals, ["consolidate"]),
        ):
            code = run([*command, str(path), "-ojson"])
            captured = capsys.readouterr()
            assert captured.out, captured.err
            report = json.loads(captured.out)
            scheduling = report.get("scheduling", {})
            # The message states the share, which is compared as a number.
            problems = [p for p in report["problems"] if p["isBlocking"]]
            problems = [p["message"] == scheduling.get("message") or p for p in problems]
            yield (command, code, outcome(report), problems), scheduling

    expected = list(answers(PLUGIN))

    for form in (CLAIMS, BACKED):
        for (actual, own), (with_plugin, other) in zip(answers(form), expected, strict=True):
            assert actual == with_plugin, form
            if own.get("orders") and other.get("orders"):
                # Each form draws its own orders. These are four standard errors at most.
                margin = 2 * (1 / own["orders"] + 1 / other["orders"]) ** 0.5
                assert own["shareHeld"] == pytest.approx(other["shareHeld"], abs=margin), form


@pytest.mark.soak
@pytest.mark.timeout(900)
@settings(
    max_examples=examples(20),
    phases=[Phase.generate],  # Each example runs twelve commands, which is too slow to shrink.
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)
@given(st.lists(POOLS, min_size=1, max_size=3), st.lists(SHAPES, max_size=6), st.integers(4, 40))
def test_plan_headroom_and_removals_are_the_same(tmp_path, capsys, pools, pending, limit):
    compare_forms(tmp_path, capsys, pools, pending, limit)


@pytest.mark.parametrize(
    ("pools", "pending"),
    [
        pytest.param(
            [Pool("L4", 8, 3, [[(2, 1), (1, 6)]])], [(2, 1)], id="pending pod counts as use"
        ),
        pytest.param(
            [Pool("A100", 4, 8, [[]]), Pool("A100", 4, 8, [[(2, 12)]])],
            [(2, 6), (4, 6)],
            id="only the scheduler's order fits",
            marks=pytest.mark.exhaustive,
        ),
        pytest.param(
            # Many orders must fail: each form draws its own, and may miss a rare one.
            [Pool("A100", 4, 5, [])],
            [(4, 6), (1, 6), (1, 6)],
            id="small pods first need a spare node",
            marks=pytest.mark.soak,
        ),
    ],
)
def test_known_hard_clusters_get_the_same_answers(tmp_path, capsys, pools, pending):
    compare_forms(tmp_path, capsys, pools, pending, limit=4)
