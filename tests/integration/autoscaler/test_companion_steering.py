"""A companion sees its plan through, and leaves nothing on the user's pods and nodes."""

import asyncio
from itertools import pairwise

import pytest

from springtide.apps.autoscaler.companion.card_choice import AVOID_S_MAX
from springtide.base.annotations import AVOIDED_CARDS, RETRY_AT
from springtide.edge.cluster import ForbiddenError
from springtide.vendors.nvidia.request import AVOID_TYPES
from tests.support.builders.pools import GPU
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND
from tests.support.harness.companion import HAMI_PLUGIN
from tests.support.harness.companion_purchases import HAMI, Purchases
from tests.support.harness.mixed.cluster import MixedCluster
from tests.support.harness.mixed.workloads import BURST_POOLS, SHAPES
from tests.support.harness.reports import Reports

pytestmark = pytest.mark.virtual_time

T4, A10, A100 = "Standard_NC4as_T4_v3", "Standard_NV36ads_A10_v5", "Standard_NC24ads_A100_v4"


def share(mib):
    return {GPU: "1", "nvidia.com/gpumem": str(mib)}


def waiting(small=T4, **spec):
    """Two pods need a card each, and no node ever comes."""
    cluster = Purchases.on_aks(HAMI, small=small, large=A100)
    cluster.groups.clear()
    cluster.submit(1, share(14_000), "small", **spec)
    cluster.submit(1, share(70_000), "large")
    return cluster


def annotations(cluster, name="small-0"):
    return cluster.store.read(POD_KIND, "ml", name)["metadata"].get("annotations") or {}


def marked(cluster):
    objects = (obj for kind in (NODE_KIND, POD_KIND) for obj in cluster.store.list_objects(kind))
    keys = {key for obj in objects for key in obj["metadata"].get("annotations", ())}
    return keys & {AVOIDED_CARDS, AVOID_TYPES, RETRY_AT}


async def kill(cluster):
    cluster.process.cancel()
    await asyncio.wait([cluster.process])


@pytest.mark.parametrize(
    ("services", "pools"),
    [
        ({"small": (4, SHAPES[3]), "large": (2, SHAPES[6])}, ["a100", *["t4s"] * 4]),
        ({"small": (6, SHAPES[3]), "large": (3, SHAPES[7])}, ["a100"] * 3),
    ],
)
async def test_burst_runs_on_the_first_purchase_also_after_a_crash(services, pools):
    cluster = MixedCluster(BURST_POOLS, seed=8)
    cluster.services = services
    cluster.start()
    await cluster.run(120)
    await kill(cluster)

    cluster.start()
    await cluster.run(200)

    assert sorted(machine.pool.name for machine in cluster.cloud.bought) == pools
    assert (cluster.pending, marked(cluster)) == ([], set())


@pytest.mark.parametrize("own", [{}, {AVOID_TYPES: "V100, L4"}, {AVOID_TYPES: "A100"}])
async def test_owners_choice_is_narrowed_and_restored_by_the_next_process(own):
    cluster = waiting()
    cluster.store.merge(POD_KIND, "ml", "small-0", {"metadata": {"annotations": own}})
    await cluster.purchases()
    assert annotations(cluster)[AVOID_TYPES] == ",".join(dict.fromkeys([*own.values(), "A100"]))

    await kill(cluster)
    cluster.store.delete(POD_KIND, "ml", "large-0", {})
    await cluster.purchases(nominates_pods=False)

    assert annotations(cluster) == own


async def test_avoided_types_expire_although_the_plan_stands():
    cluster = waiting()
    await cluster.purchases()
    mark = f"v1/{int(cluster.wall_clock.unix_s()) - 10 + AVOID_S_MAX}/A100"
    assert annotations(cluster)[AVOIDED_CARDS] == mark

    overdue = {"metadata": {"annotations": {AVOIDED_CARDS: "v1/1/A100"}}}
    cluster.store.merge(POD_KIND, "ml", "small-0", overdue)
    await cluster.run(100)

    assert annotations(cluster) == {}


async def test_avoided_types_go_when_the_autoscaler_pauses():
    cluster = waiting()
    await cluster.purchases(seconds=40)
    assert marked(cluster)

    await cluster.cluster.connect(is_up=False)
    await cluster.run(40)

    assert not marked(cluster)


async def test_pod_does_not_make_way_for_one_of_a_lower_priority():
    cluster = waiting(priority=10)
    await cluster.purchases()

    assert (len(cluster.placeholders), annotations(cluster)) == (2, {})


async def test_pod_of_an_a100_does_not_avoid_the_a10():
    cluster = waiting(small=A10)
    await cluster.purchases()

    assert (annotations(cluster)[AVOID_TYPES], annotations(cluster, "large-0")) == ("A100", {})


async def test_without_the_permission_nodes_are_bought_with_one_warning(monkeypatch):
    cluster = waiting()
    patch = cluster.cluster.patch

    async def refuse_pods(target, *arguments, **options):
        if target.resource.kind == "Pod":
            raise ForbiddenError("pods is forbidden")
        return await patch(target, *arguments, **options)

    monkeypatch.setattr(cluster.cluster, "patch", refuse_pods)
    await cluster.purchases(seconds=100)

    assert (len(cluster.placeholders), cluster.problems) == (2, set())
    assert str(cluster.logs).count("Grant patch on pods") == 1


@pytest.mark.parametrize(("expiry", "stuck"), [(9_000_000_000, 0), (1, 1)])
async def test_report_ignores_avoided_types_until_they_are_overdue(tmp_path, capsys, expiry, stuck):
    cluster = waiting()
    await cluster.purchases(nominates_pods=False)
    ours = {AVOID_TYPES: "A100", AVOIDED_CARDS: f"v1/{expiry}/A100"}
    cluster.store.merge(POD_KIND, "ml", "large-0", {"metadata": {"annotations": ours}})
    seen = [HAMI_PLUGIN, *cluster.objects(), *cluster.documents]

    report = Reports(tmp_path, capsys).json("plan", seen)[1]

    assert ("1 fits nowhere" in report["summary"]) == stuck


@pytest.mark.parametrize(
    ("mib", "pauses"), [(9000, [3, 3, 3, 3, 10, 10, 20, 40, 80]), (90_000, [])]
)
async def test_scheduler_is_woken_at_growing_intervals_while_a_pod_fits(mib, pauses):
    cluster = Purchases.on_aks(HAMI, gpu=A10)
    await cluster.warm()
    cluster.submit(1, share(mib))

    await cluster.purchases(seconds=330, scan_s=10)

    nodes = (change.after for change in cluster.store.log if change.resource == NODE_KIND)
    values = (node["metadata"]["annotations"].get(RETRY_AT) for node in nodes)
    times = sorted({int(value) for value in values if value})
    assert [later - earlier for earlier, later in pairwise(times)] == pauses
    assert not marked(cluster)
