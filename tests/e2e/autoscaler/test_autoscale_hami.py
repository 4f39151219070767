"""Companion mode beside HAMi's own scheduler and a stock Cluster Autoscaler, on a stand-in for AKS.

Springtide has the chart's permissions, no DeviceProfile and no hand-written group. No case is quick,
because Cluster Autoscaler does nothing until the oldest pending GPU pod is 30 s old.
"""

import pytest

from tests.e2e.support.autoscaler.aks import AGENT_POOL, Pool, running_aks
from tests.e2e.support.autoscaler.cluster_autoscaler import NAME
from tests.e2e.support.autoscaler.requests import ZONE
from tests.e2e.support.autoscaler.t4_cluster import (
    FOUR_CARDS,
    OVER_HALF_A_CARD_MIB,
    SETTLE_S,
    TOTALS_OF_FOUR,
    WARM,
    ZERO,
    Case,
    pod_spec,
)
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.timeout(900), pytest.mark.hami, pytest.mark.cluster_autoscaler]

REFUSAL = ("NotTriggerScaleUp", NAME)
HOLD_S = 45
"""Long enough for Cluster Autoscaler to add a node for a GPU pod, or to remove one."""
SOON_S = 30
"""Far less than --max-node-provision-time, which would end any placeholder."""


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


def assert_buys_exactly_then_empties(aks, case, report):
    outcome = aks.run_pods(case.pods)
    report(outcome)
    assert (outcome.bought, outcome.pending) == (case.new_nodes, 0)

    aks.scale_to_zero()
    assert len(aks.bought) == case.new_nodes


@pytest.mark.parametrize("case", [*WARM, *ZERO], ids=str)
def test_cluster_autoscaler_alone_buys_no_node(aks, case, report):
    aks.start_pools(Pool(full_nodes=case.full_nodes))

    outcome = aks.add_refused_pods(case.pods, *REFUSAL)

    report(outcome)
    assert (outcome.bought, outcome.pending) == (0, case.pods)


def start_pool_of_four_cards(aks):
    pool = Pool(cores=64, full_nodes=1, totals=TOTALS_OF_FOUR)
    aks.start_pools(pool, pods_per_node=4, mib=OVER_HALF_A_CARD_MIB)


@pytest.mark.parametrize("case", FOUR_CARDS, ids=str)
def test_cluster_autoscaler_alone_buys_a_node_too_few_by_the_totals_of_four_cards(
    aks, case, report
):
    start_pool_of_four_cards(aks)

    aks.add_pods(case.pods, mib=OVER_HALF_A_CARD_MIB)

    outcome = aks.hold_pending(2, aks.retry_pending_pods, for_s=HOLD_S)
    report(outcome)
    assert outcome.bought == case.new_nodes - 1


@pytest.mark.parametrize("case", FOUR_CARDS, ids=str)
def test_a_pool_that_advertises_the_totals_of_four_cards_gets_the_needed_nodes(aks, case, report):
    start_pool_of_four_cards(aks)
    aks.start_springtide()

    aks.add_pods(case.pods, mib=OVER_HALF_A_CARD_MIB)

    outcome = aks.hold_pending(0, aks.pending_pods, for_s=HOLD_S)
    report(outcome)
    assert outcome.bought == case.new_nodes


@pytest.mark.parametrize("case", WARM, ids=str)
def test_a_warm_pool_gets_the_needed_nodes_without_a_file(aks, case, report):
    aks.start_pools(Pool(full_nodes=case.full_nodes))
    aks.start_springtide()

    assert_buys_exactly_then_empties(aks, case, report)


@pytest.mark.parametrize("case", ZERO, ids=str)
def test_an_unseen_pool_gets_the_needed_nodes_with_the_export(aks, case, report):
    aks.start_pools(Pool())
    aks.start_springtide(f"--filename={aks.write_export()}")

    assert_buys_exactly_then_empties(aks, case, report)


@pytest.mark.parametrize("case", ZERO, ids=str)
def test_an_unseen_pool_gets_the_needed_nodes_with_the_output_of_groups(aks, case, report):
    aks.start_pools(Pool())
    aks.start_springtide(f"--filename={aks.write_groups(aks.write_export())}")

    assert_buys_exactly_then_empties(aks, case, report)


@pytest.mark.parametrize("case", ZERO, ids=str)
def test_an_emptied_pool_gets_the_needed_nodes_without_a_file_after_a_restart(aks, case, report):
    aks.start_pools(Pool(full_nodes=1))
    aks.start_springtide()
    wait_for_status(aks)
    aks.scale_to_zero()
    aks.sandbox.kill_autoscaler()
    aks.start_springtide()

    assert_buys_exactly_then_empties(aks, case, report)


@pytest.mark.parametrize(
    ("case", "source"),
    [(Case(3, 6, 3), "nodes"), (Case(3, 6, 3), "groups"), (Case(0, 6, 3), "export")],
    ids=str,
)
def test_a_pool_of_three_zones_buys_three_nodes_for_six_pods(aks, case, source, report):
    aks.start_pools(Pool(full_nodes=case.full_nodes, zones=("1", "2", "3")))
    if source == "nodes":
        aks.start_springtide()
    elif source == "groups":
        aks.start_springtide(f"--filename={aks.write_groups(aks.write_export())}")
    else:
        aks.start_springtide(f"--filename={aks.write_export()}")

    report(aks.run_pods(case.pods))

    assert set(aks.node_labels(ZONE)) == {"eastus-1", "eastus-2", "eastus-3"}
    aks.scale_to_zero()
    assert len(aks.bought) == case.new_nodes


def test_a_second_pool_is_used_when_cluster_autoscaler_has_a_lower_maximum_than_the_file(aks):
    aks.start_pools(Pool(max_count=1), Pool(name="large", cores=16))
    aks.start_springtide(f"--filename={aks.write_export()}")

    outcome = aks.run_pods(6)

    assert outcome.bought == 3
    assert aks.node_labels(AGENT_POOL) == ["large", "large", "t4"]
    assert sorted(aks.placeholders.values()) == ["large", "large", "t4"]


def test_a_refused_placeholder_is_deleted_and_a_second_pool_is_used(aks):
    # The pods need one large node or two small ones. Beside the system node, 8 cores are allowed.
    aks.start_pools(Pool(), Pool(name="large", cores=16), flags=["--cores-total=0:12"])
    aks.add_pods(2, cpu="3")
    eventually(lambda: aks.events(*REFUSAL), lambda events: len(events) == 2)

    aks.start_springtide(f"--filename={aks.write_export()}", "--expander=least-nodes")

    refused = eventually(lambda: list(aks.placeholders), bool)[0]
    assert aks.placeholders[refused] == "large"
    eventually(lambda: aks.events(*REFUSAL), lambda events: "cpu" in events.get(refused, ""))
    eventually(aks.requests, lambda names: refused not in names, timeout_s=SOON_S)
    eventually(
        lambda: list(aks.placeholders.values()), lambda groups: "t4" in groups, timeout_s=SOON_S
    )
    aks.sandbox.wait_for_pods(2)
    assert aks.node_labels(AGENT_POOL) == ["t4", "t4"]
    assert sorted(aks.placeholders.values()) == ["large", "t4", "t4"]


def test_pending_placeholders_are_deleted_after_the_pods_that_needed_them(aks):
    aks.start_pools(Pool())
    aks.start_springtide(f"--filename={aks.write_export()}")
    # Now nothing serves or refuses a placeholder.
    aks.kill_cluster_autoscaler()
    aks.add_pods(4)
    pending = eventually(aks.requests, lambda names: len(names) == 2)
    consistently(aks.requests, lambda names: names == pending, for_s=SETTLE_S)

    aks.end_pods()

    eventually(aks.requests, lambda names: not names, timeout_s=SOON_S)
    consistently(aks.requests, lambda names: not names, for_s=SETTLE_S)


def test_why_fails_and_names_companion_mode_until_the_companion_runs(aks):
    aks.start_pools(Pool(full_nodes=1))
    spec = {"template": {"spec": pod_spec() | {"restartPolicy": "Never"}}, "parallelism": 2}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "new"}, "spec": spec}
    manifest = f"--filename={aks.sandbox.write('job.yaml', job)}"
    before_submitting = aks.springtide("why", manifest, "--allow-scale-up")
    aks.add_refused_pods(1, *REFUSAL)
    (pod,) = aks.pending_pods()
    while_pending = aks.springtide("why", f"pod/{pod}", "--allow-scale-up")

    for result in (before_submitting, while_pending):
        assert result.returncode == 1, result.stdout + result.stderr
        assert "companion mode" in " ".join(result.stdout.split())

    aks.start_springtide()
    wait_for_status(aks)
    aks.sandbox.wait_for_pods(3)

    result = aks.springtide("why", manifest, "--allow-scale-up")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "adding 1 node" in " ".join(result.stdout.split())


def wait_for_status(aks):
    eventually(lambda: aks.status("springtide-autoscaler-status"), lambda text: "t4" in text)
