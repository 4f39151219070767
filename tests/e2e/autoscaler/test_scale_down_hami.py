"""Which of HAMi's nodes a companion without drains leaves to a stock Cluster Autoscaler.

The nodes have four T4s and advertise their totals, so Cluster Autoscaler believes that the pods of
either node fit on the other. Springtide has the chart's permissions.
"""

import pytest

from springtide.base.taints import DELETION_TAINT
from springtide.edge import cluster as api
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from tests.e2e.support.autoscaler.addons import merge
from tests.e2e.support.autoscaler.aks import SHORT_TIMERS, Pool, running_aks
from tests.e2e.support.autoscaler.history import recording
from tests.e2e.support.autoscaler.sandbox import WAIT_S
from tests.e2e.support.autoscaler.t4_cluster import SETTLE_S, TOTALS_OF_FOUR
from tests.e2e.support.objects import NODES
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.timeout(900), pytest.mark.hami, pytest.mark.cluster_autoscaler]

POOL = Pool(cores=64, full_nodes=2, totals=TOTALS_OF_FOUR)
SOURCE, TARGET = (POOL.node(index)["metadata"]["name"] for index in range(2))
HOLD_S = 45
"""Cluster Autoscaler's shortened timers add up to 8 s."""


@pytest.fixture(scope="module")
def shared_aks(tmp_path_factory):
    with running_aks(tmp_path_factory.mktemp("aks")) as aks:
        yield aks


@pytest.fixture(scope="module")
def plane(shared_aks):
    return shared_aks.plane


@pytest.fixture
def aks(shared_aks, plane):
    yield shared_aks
    shared_aks.reset()


def start_with_seven_pods(aks, largest_mib):
    """The target has a free card, and room for the source's three small pods on another.

    No pod can be evicted until `allow_evictions`.
    """
    aks.create_pools(POOL)
    fill(aks, TARGET, {15_000: 2, 9216: 1}, cordoned=SOURCE)
    fill(aks, SOURCE, {largest_mib: 1, 2000: 3}, cordoned=TARGET)
    aks.limit_evictions(0)
    aks.start_cluster_autoscaler(*SHORT_TIMERS)
    aks.start_springtide()
    eventually(aks.protected_nodes, lambda names: names == {SOURCE, TARGET})


def fill(aks, node, counts_by_mib, *, cordoned):
    merge(aks.plane, f"{NODES}/{node}", {"spec": {"unschedulable": False}})
    merge(aks.plane, f"{NODES}/{cordoned}", {"spec": {"unschedulable": True}})
    for mib, count in counts_by_mib.items():
        aks.fill_nodes(count, mib=mib)
    merge(aks.plane, f"{NODES}/{cordoned}", {"spec": {"unschedulable": False}})


def test_a_node_whose_pods_fit_elsewhere_only_in_one_order_stays(aks):
    # HAMi spreads pods over cards, so a small pod would take the card that the large one needs.
    start_with_seven_pods(aks, largest_mib=14_000)

    with recording(aks.sandbox) as history:
        aks.allow_evictions()

        consistently(
            lambda: (history.evictions(), aks.bought, aks.placeholders, aks.protected_nodes()),
            lambda found: found == ({}, [], {}, {SOURCE, TARGET}),
            for_s=HOLD_S,
        )

        # Only the protection has kept Cluster Autoscaler from evicting.
        aks.remove_springtide()
        eventually(history.evictions, bool, timeout_s=HOLD_S)


def test_cluster_autoscaler_removes_a_node_whose_pods_fit_elsewhere_in_any_order(aks):
    start_with_seven_pods(aks, largest_mib=4000)

    with recording(aks.sandbox) as history:
        aks.allow_evictions()

        eventually(aks.gpu_nodes, lambda nodes: len(nodes) == 1, timeout_s=WAIT_S)
        aks.sandbox.wait_for_pods(7)
        consistently(aks.gpu_nodes, lambda nodes: list(nodes) == [TARGET], for_s=SETTLE_S)

    assert [node for _, node in history.evictions().values()] == [SOURCE] * 4
    assert list(history.first_s(api.NODES, lambda node: DELETION_TAINT in node.taints)) == [SOURCE]
    assert not history.first_s(api.NODES, lambda node: HANDOVER_TAINT in node.taints)
    assert (aks.bought, aks.placeholders) == ([], {})
