"""Preemption on shared devices: victim choice, disruption budgets and nominations."""

import random
from itertools import combinations
from typing import Any

import pytest
from msgspec.structs import replace

from springtide.base.annotations import RETRY_AT
from springtide.base.selectors import LabelSelector
from springtide.engine.extender import DeviceSchedulerSettings, EvictPod, preemption
from springtide.model.disruption import DisruptionBudget
from springtide.model.pod import GangLink, Owner, Pod
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import (
    SchedulerCluster,
    gpu_node,
    placed_pod,
    server_error,
    stored,
)

GANG = (GangLink(api="scheduling.x-k8s.io", name="gang"),)


def cluster_of(
    *nodes: str, cards: int = 1, evicts: bool = True, leaves_choice: bool = False
) -> SchedulerCluster:
    cluster = SchedulerCluster(
        DeviceSchedulerSettings(evicts=evicts, writes_at_bind=True, leaves_choice=leaves_choice)
    )
    for name in nodes:
        cluster.add(gpu_node(name, *(card(f"{name}-{i}", memory=1000) for i in range(cards))))
    return cluster


def share(name: str, memory: int, priority: int = 100, *, gpu: int = 1) -> Pod:
    return stored(pod(name, gpu=gpu, gpumem=memory, priority=priority))


def start(
    cluster: SchedulerCluster, name: str, memory: int, priority: int = 0, on: str = "n1-0"
) -> None:
    node = on.partition("-")[0]
    placed = placed_pod(share(name, memory, priority), on=node, text=f"{on},NVIDIA,{memory},0:;")
    cluster.create(replace(placed, node_name=node, phase="Running", labels={"app": name[0]}))


def evicted_for(
    cluster: SchedulerCluster, preemptor: Pod, names: list[str] | None = None
) -> set[str]:
    """Filter the pod, let a tick pass, and return all terminating pods."""
    cluster.filter(preemptor, names)
    cluster.wait(1)
    cluster.scheduler.ledger.check()
    assert not cluster.scheduler.ledger.overcommitted()
    return {victim.name for victim in cluster.pods.values() if victim.is_terminating}


def set_budget(
    cluster: SchedulerCluster, allowed: int, name: str = "budget", **labels: str
) -> None:
    selector = LabelSelector(match_labels=tuple(labels.items()))
    budget = DisruptionBudget(namespace="default", name=name, selector=selector, allowed=allowed)
    cluster.scheduler.eviction_policy.budgets.update(budget)


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(20, 32))
def test_as_few_pods_are_evicted_as_an_exhaustive_search_finds(seed: int) -> None:
    rng, cluster = random.Random(seed), cluster_of("n1", cards=3)
    pods = {f"{rng.choice('abb')}{i}": (i % 3, rng.randint(150, 330)) for i in range(9)}
    for name, (index, memory) in pods.items():
        start(cluster, name, memory, rng.randrange(5), f"n1-{index}")
    allowed, count, requested = rng.randrange(3), rng.randint(1, 2), rng.randint(400, 900)
    set_budget(cluster, allowed, app="a")

    def is_enough(victims: tuple[str, ...]) -> bool:
        remaining = [usage for name, usage in pods.items() if name not in victims]
        free = [1000 - sum(memory for index, memory in remaining if index == i) for i in range(3)]
        is_allowed = sum(name[0] == "a" for name in victims) <= allowed
        return is_allowed and sum(free_mib >= requested for free_mib in free) >= count

    solutions = [
        set(s) for size in range(10) for s in combinations(pods, size) if is_enough(s)
    ] or [set()]
    victims = evicted_for(cluster, share("urgent", requested, gpu=count))

    assert victims in solutions
    assert len(victims) == len(solutions[0])


def test_the_lowest_priority_on_a_candidate_node_breaks_ties() -> None:
    cluster = cluster_of("n1", "n2", "n3")
    start(cluster, "a", 1000, 5)
    start(cluster, "b", 600, 7, "n2-0")
    start(cluster, "c", 400, 3, "n2-0")
    start(cluster, "d", 1000, 0, "n3-0")

    assert evicted_for(cluster, share("urgent", 400), ["n1", "n2"]) == {"c"}
    assert "Preempted: Preempted by pod default/urgent on node n2" in cluster.events()


@pytest.mark.parametrize(
    "preemptor",
    [
        share("equal", 500, 0),
        share("too-large", 1001),
        replace(share("never", 500), spec=replace(share("never", 500).spec, may_preempt=False)),
        replace(share("gang", 500), gang_links=GANG),
    ],
    ids=lambda preemptor: preemptor.name,
)
def test_ineligible_pods_evict_nothing(preemptor: Pod) -> None:
    cluster = cluster_of("n1")
    start(cluster, "a", 1000)

    assert not evicted_for(cluster, preemptor)


@pytest.mark.parametrize(
    "fields", [{"gang_links": GANG}, {"owner": Owner(kind="DaemonSet", name="d", uid="d")}]
)
def test_gang_members_and_daemons_are_not_victims(fields: dict[str, Any]) -> None:
    cluster = cluster_of("n1")
    start(cluster, "a", 1000)
    cluster.update_pod("default/a", **fields)

    assert not evicted_for(cluster, share("urgent", 500))


@pytest.mark.parametrize("obstacle", ["disabled", "follower", "unknown pod", "two budgets"])
def test_nothing_is_evicted_without_authority(obstacle: str) -> None:
    cluster, urgent = cluster_of("n1", evicts=obstacle != "disabled"), share("urgent", 500)
    start(cluster, "a", 1000)
    cluster.scheduler.is_entitled = obstacle != "follower"
    if obstacle == "unknown pod":
        cluster.pods[urgent.uid] = urgent
    if obstacle == "two budgets":
        set_budget(cluster, 1, "first")
        set_budget(cluster, 1, "second")

    assert not evicted_for(cluster, urgent)


@pytest.mark.parametrize("leaves_choice", [False, True])
def test_only_the_freed_share_is_reserved_for_the_preemptor(*, leaves_choice: bool) -> None:
    cluster, urgent = cluster_of("n1", leaves_choice=leaves_choice), share("urgent", 800)
    start(cluster, "a", 600)
    assert evicted_for(cluster, urgent) == {"a"}

    assert cluster.filter(urgent).refusals
    assert cluster.filter(share("early", 400, 0)).refusals
    cluster.delete("default/a")
    assert cluster.filter(share("equal", 600)).refusals
    assert cluster.bind("default/equal", "n1")
    assert not cluster.filter(share("small", 200, 0)).refusals
    cluster.wait(1)

    assert [p.name for p in cluster.pods.values() if RETRY_AT in p.annotations] == ["urgent"]
    cluster.filter(urgent)
    assert cluster.bind(urgent.uid, "n1") == ""
    assert not cluster.scheduler.nominations.by_uid


def test_retries_and_restarts_evict_no_more_until_the_victim_is_stuck() -> None:
    cluster, urgent = cluster_of("n1", "n2"), share("urgent", 1000)
    start(cluster, "a", 1000)
    start(cluster, "b", 1000, 1, "n2-0")

    assert evicted_for(cluster, urgent) == evicted_for(cluster, urgent) == {"a"}
    cluster.scheduler = cluster.rebuilt()
    assert evicted_for(cluster, urgent) == {"a"}
    cluster.wait(601)
    assert evicted_for(cluster, urgent) == {"a", "b"}


@pytest.mark.parametrize(("memory", "victims"), [(500, {"a"}), (600, {"a", "b"})])
def test_two_preemptors_share_a_victim_only_if_both_fit(memory: int, victims: set[str]) -> None:
    cluster = cluster_of("n1", cards=2)
    start(cluster, "a", 1000)
    start(cluster, "b", 1000, 1, "n1-1")
    cluster.filter(share("first", memory))

    assert evicted_for(cluster, share("second", memory)) == victims


def test_a_preemptor_searches_again_if_a_higher_priority_takes_its_share() -> None:
    cluster, urgent = cluster_of("n1", "n2"), share("urgent", 1000)
    start(cluster, "a", 1000)
    start(cluster, "b", 1000, 1, "n2-0")
    evicted_for(cluster, urgent)
    cluster.delete("default/a")

    assert cluster.filter(share("critical", 1000, 200)).node == "n1"
    cluster.wait(1)
    assert RETRY_AT in cluster.pods[urgent.uid].annotations
    assert evicted_for(cluster, urgent) == {"b"}


def test_a_deleted_preemptor_releases_its_nomination() -> None:
    cluster = cluster_of("n1")
    start(cluster, "a", 1000)
    evicted_for(cluster, share("urgent", 1000))
    cluster.delete("default/a")
    cluster.delete("default/urgent")

    assert cluster.filter(share("next", 1000, 0)).node == "n1"


def test_a_failed_eviction_spares_the_rest_and_other_victims_are_tried() -> None:
    cluster, urgent = cluster_of("n1", cards=2), share("urgent", 1000)
    for index, name in enumerate("abcd"):
        start(cluster, name, 500, index, f"n1-{index // 2}")
    cluster.failures[EvictPod] = [server_error("denied")]

    assert not evicted_for(cluster, urgent)
    assert "PreemptionFailed: Could not free devices on node n1: denied" in cluster.events()
    assert evicted_for(cluster, urgent) == {"c", "d"}


def test_a_pod_blocked_by_a_budget_is_retried() -> None:
    cluster, urgent = cluster_of("n1"), share("urgent", 1000)
    start(cluster, "a", 1000)
    set_budget(cluster, 0)
    assert not evicted_for(cluster, urgent)

    cluster.scheduler.eviction_policy.budgets.remove("default", "budget")
    cluster.wait(30)

    assert RETRY_AT in cluster.pods[urgent.uid].annotations
    assert evicted_for(cluster, urgent) == {"a"}


def test_a_long_search_continues_across_ticks_and_filter_calls(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(preemption, "STEPS_PER_TICK", 1)
    cluster, urgent = cluster_of("n1", "n2"), share("urgent", 1000)
    start(cluster, "a", 500)
    start(cluster, "b", 500, 1000)
    start(cluster, "c", 500, 0, "n2-0")

    assert [evicted_for(cluster, urgent) for _ in range(2)] == [set(), {"c"}]


@pytest.mark.parametrize(("evicts", "expected"), [(False, ["n1"]), (True, ["n1", "n2"])])
def test_the_scheduler_preempts_only_where_devices_would_fit(
    *, evicts: bool, expected: list[str]
) -> None:
    cluster = cluster_of("n1", "n2", evicts=evicts)
    start(cluster, "a", 1000)
    start(cluster, "b", 1000, 0, "n2-0")
    victims = {"n1": ["default/a"], "n2": ["cpu-only"], "no-gpus": ["cpu-only"]}

    assert cluster.scheduler.preempt(share("urgent", 500), victims, now_s=cluster.now_s) == expected
    assert cluster.scheduler.preempt(pod("plain"), victims, now_s=cluster.now_s) == list(victims)


def test_the_scheduler_and_the_extender_do_not_preempt_for_one_pod_at_once() -> None:
    cluster, urgent = cluster_of("n1", "n2"), share("urgent", 1000)
    start(cluster, "a", 1000)
    cluster.filter(urgent, ["n1"])
    victims = {"n2": ["cpu-only"]}

    assert cluster.scheduler.preempt(urgent, victims, now_s=cluster.now_s) == ["n2"]
    assert not evicted_for(cluster, urgent, ["n1"])
    cluster.wait(120)
    assert evicted_for(cluster, urgent, ["n1"]) == {"a"}
    assert cluster.scheduler.preempt(urgent, victims, now_s=cluster.now_s) == []


def test_a_node_that_the_scheduler_offers_without_victims_does_not_delay_an_eviction() -> None:
    cluster, urgent = cluster_of("n1"), share("urgent", 1000)
    start(cluster, "a", 1000)
    cluster.filter(urgent)

    assert cluster.scheduler.preempt(urgent, {"n1": []}, now_s=cluster.now_s) == []
    assert evicted_for(cluster, urgent) == {"a"}
