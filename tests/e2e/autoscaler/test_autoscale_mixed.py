"""A mixed burst beside HAMi's scheduler and Cluster Autoscaler, with default timers and slow cards."""

import time
from collections import Counter

import pytest

from springtide.model.node_labels import INSTANCE_TYPE
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.aks import AGENT_POOL, Pool, running_aks
from tests.e2e.support.autoscaler.t4_cluster import CARDS
from tests.e2e.support.objects import PODS

pytestmark = [pytest.mark.timeout(900), pytest.mark.hami, pytest.mark.cluster_autoscaler]

CARD_DELAY_S = 90
WAVE_S = 40
"""A scan of ours, one of Cluster Autoscaler for each of two pools, and one to spare."""
BESIDE_CARD_MAX_S = 60


@pytest.fixture
def aks(tmp_path):
    with running_aks(tmp_path, CARD_DELAY_S) as cluster:
        yield cluster
        cluster.reset()


def test_two_waves_get_the_cheapest_nodes_soon_and_no_pod_waits_beside_a_card(aks, report):
    aks.start_pools(Pool(), Pool(name="a10", cores=36), Pool(name="a100", cores=24), timers=())
    aks.start_springtide(f"--filename={aks.write_export()}", timers=())
    waits_s, start_s = Counter(), time.monotonic()

    # An A100 holds both large pods and a small one, and a T4 two small ones.
    aks.add_pods(8)
    aks.add_pods(2, mib=36_000)
    first = observe(aks, waits_s, WAVE_S)
    # No card has registered, so Cluster Autoscaler still takes the first nodes for upcoming ones.
    aks.add_pods(4)
    second = observe(aks, waits_s, WAVE_S)
    last = observe(aks, waits_s, CARD_DELAY_S + BESIDE_CARD_MAX_S)

    longest_s = max(waits_s.values(), default=0)
    report(
        f"nodes {first}, then {second}, and {last} after {time.monotonic() - start_s:.0f} s; "
        f"pods pending {len(aks.pending_pods())}, longest wait beside a card {longest_s:.0f} s"
    )
    assert first == {"a100": 1, "t4": 4}
    assert second == last == {"a100": 1, "t4": 6}
    assert longest_s <= BESIDE_CARD_MAX_S
    assert not aks.pending_pods()


def observe(aks, waits_s, timeout_s):
    """While pods are pending, add up their waits beside a card. Return the size of each pool."""
    start_s = sampled_s = time.monotonic()
    while aks.pending_pods() and sampled_s - start_s < timeout_s:
        time.sleep(1)
        previous_s, sampled_s = sampled_s, time.monotonic()
        for name in pods_beside_a_card(aks):
            waits_s[name] += sampled_s - previous_s
    return dict(Counter(aks.node_labels(AGENT_POOL)))


def pods_beside_a_card(aks):
    """Return the unbound pods for which a registered card has memory, whatever their annotations."""
    free_mib, unbound_mib = Counter(), {}
    for name, node in aks.gpu_nodes().items():
        if "nvidia.com/gpu" in node["status"]["allocatable"]:
            free_mib[name] = CARDS[node["metadata"]["labels"][INSTANCE_TYPE]]["memoryMiB"]
    for name, pod in by_name(aks.plane, PODS).items():
        quantity = pod["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpumem"]
        mib = int(quantity.replace("k", "000"))
        if node := pod["spec"].get("nodeName"):
            free_mib[node] -= mib
        else:
            unbound_mib[name] = mib
    return [name for name, mib in unbound_mib.items() if mib <= max(free_mib.values(), default=0)]
