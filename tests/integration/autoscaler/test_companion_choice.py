"""A companion chooses by the owner's priorities, and then by price."""

import pytest

from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_labels import AKS_POOL, GKE_POOL, KARPENTER_POOL
from springtide.wire.catalog.prices import list_price
from springtide.wire.priorities import CONFIG_MAP
from tests.support.builders.pools import GPU, added, gke, node_groups
from tests.support.harness.companion import CONFIG_MAPS, HAMI_PLUGIN, SYSTEM, ScalingGroup
from tests.support.harness.companion_purchases import HAMI, Purchases, pool
from tests.support.harness.reports import Reports

pytestmark = pytest.mark.virtual_time

SIZES = {"t4": "Standard_NC4as_T4_v3", "a100": "Standard_NC24ads_A100_v4"}


def share(mib, **others):
    return {GPU: "1", "nvidia.com/gpumem": str(mib), **others}


def weighted(**spec):
    cheap = pool("g4dn.xlarge", name="cheap", labels=HAMI, weight=1)
    heavy = pool("g5.2xlarge", name="heavy", labels=HAMI, weight=100, **spec)
    cluster = Purchases.beside_karpenter(cheap, heavy)
    cluster.submit(2, share(13_000))
    return cluster


@pytest.mark.parametrize(
    ("spec", "pools"), [({}, ["heavy"] * 2), ({"limits": {"cpu": 8}}, ["cheap", "heavy"])]
)
async def test_heaviest_node_pool_is_used_up_to_its_limit(spec, pools):
    assert await weighted(**spec).purchases(KARPENTER_POOL) == pools


async def test_explicit_expander_ignores_the_weights():
    assert await weighted().purchases(KARPENTER_POOL, expanders=("price",)) == ["cheap"] * 2


@pytest.mark.parametrize(("priority", "chosen"), [(0, "heavy"), (5, "cheap")])
async def test_groups_of_a_file_have_the_weights_unless_it_has_priorities(priority, chosen):
    def group(name, kind):
        selector = {"matchLabels": {KARPENTER_POOL: name}}
        return {"name": name, "maxSize": 9, "instanceType": kind, "nodeSelector": selector}

    cluster, cheap = weighted(), group("cheap", "g4dn.xlarge") | {"priority": priority}
    cluster.documents = [node_groups(cheap, group("heavy", "g5.2xlarge"))]

    assert await cluster.purchases(KARPENTER_POOL) == [chosen] * 2


@pytest.mark.parametrize(
    ("text", "chosen"), [("1: ['.*']\n9: ['^aks-a100-.*-vmss$']", "a100"), ("", "t4"), ("[", "t4")]
)
async def test_cluster_autoscalers_priorities_match_its_own_names_of_the_groups(text, chosen):
    cluster = Purchases.on_aks(HAMI, **SIZES)
    stored = {"metadata": {"name": CONFIG_MAP}, "data": {"priorities": text}}
    cluster.store.create(CONFIG_MAPS, SYSTEM, stored)
    cluster.submit(1, share(13_000))

    assert await cluster.purchases(AKS_POOL) == [chosen]
    assert ("are not followed" in str(cluster.logs)) == (text == "[")


@pytest.mark.parametrize("has_constraint", [False, True])
async def test_cheapest_type_is_bought_and_not_the_one_that_is_filled_best(has_constraint):
    term = {"topologyKey": HOSTNAME_LABEL, "labelSelector": {"matchLabels": {"app": "other"}}}
    rule = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster = Purchases.beside_karpenter(pool("p5.4xlarge", "g4dn.xlarge", labels=HAMI))
    cluster.submit(6, share(13_000), affinity=rule if has_constraint else {})

    assert await cluster.purchases() == ["g4dn.xlarge"] * 6


@pytest.mark.parametrize(("mib", "chosen"), [(13_000, "g4dn.xlarge"), (90_000, "p5e.48xlarge")])
async def test_type_without_a_price_is_bought_for_a_pod_that_needs_it(mib, chosen):
    cluster = Purchases.beside_karpenter(pool("p5e.48xlarge", "g4dn.xlarge", labels=HAMI))
    cluster.submit(1, share(mib))

    assert await cluster.purchases() == [chosen]


async def test_small_pods_fill_the_card_that_a_large_one_needs_anyway(tmp_path, capsys):
    cluster = Purchases.on_aks(HAMI, **SIZES)
    cluster.submit(4, share(7000, cpu="1500m", memory="8Gi"), "a")
    cluster.submit(1, share(36_000), "b")
    seen = [HAMI_PLUGIN, *cluster.objects(), *cluster.documents]

    assert added(Reports(tmp_path, capsys).json("plan", seen)[1]) == {"a100": 1}
    assert await cluster.purchases(AKS_POOL, expanders=("least-waste",)) == ["a100"]


async def test_cheapest_plan_is_not_bought_again_when_the_next_search_has_no_time(monkeypatch):
    cluster = Purchases.on_aks(HAMI, **SIZES)
    for name, count, mib in (("a", 2, 6000), ("b", 4, 4500)):
        cluster.submit(count, share(mib), name)
    assert await cluster.purchases(AKS_POOL) == ["t4"] * 2

    monkeypatch.setattr("springtide.apps.autoscaler.solver.SEARCH_S_MAX", 0)
    cluster.submit(1, {"cpu": "999"})
    await cluster.run(40)

    assert len(cluster.bought) == 2


async def test_group_that_a_file_gives_no_price_is_compared_by_list_prices():
    sizes = {"t4": "Standard_NC64as_T4_v3", "h100": "Standard_NC40ads_H100_v5"}
    cluster = Purchases.on_aks(HAMI, **sizes)
    t4, h100 = (
        {
            "name": name,
            "maxSize": 8,
            "instanceType": size,
            "nodeSelector": {"matchLabels": HAMI | {AKS_POOL: name}},
        }
        for name, size in sizes.items()
    )
    cluster.documents = [node_groups(t4 | {"price": 400}, h100)]
    cluster.submit(4, share(13_000))

    assert await cluster.purchases(AKS_POOL) == ["t4"]


async def test_type_without_a_price_costs_the_dearest_known_rate():
    # At the T4's rate for a core and a GiB, the unlisted machine would cost less than the H100.
    kinds = "g4dn.16xlarge", "p5.48xlarge", "p5e.48xlarge"
    cluster = Purchases.beside_karpenter(pool(*kinds, labels=HAMI))
    cluster.submit(1, share(70_000))

    assert list_price("p5e.48xlarge") is None
    assert await cluster.purchases() == ["p5.48xlarge"]


async def test_priorities_match_the_instance_group_of_an_empty_gke_pool():
    url = "https://example.com/projects/p/zones/a/instanceGroups/gke-prod-{}-1a2b-grp".format
    names = "first", "second"
    cluster = Purchases(*(ScalingGroup(url(n), HAMI | {GKE_POOL: n}, zones=("a",)) for n in names))
    cluster.documents = [
        gke(name=n, config={"labels": HAMI}, instanceGroupUrls=[url(n)]) for n in names
    ]
    stored = {"metadata": {"name": CONFIG_MAP}, "data": {"priorities": "9: [gke-prod-second]"}}
    cluster.store.create(CONFIG_MAPS, SYSTEM, stored)
    cluster.submit(1, share(13_000), tolerations=[{"operator": "Exists"}])

    assert await cluster.purchases(GKE_POOL) == ["second"]
