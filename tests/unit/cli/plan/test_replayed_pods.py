"""Which pods `plan` replays, and in how many orders."""

import pytest

from tests.support.builders.gpu_clusters import hami_node
from tests.support.builders.manifests import scheduler_config
from tests.support.builders.plain_pods import (
    HOSTNAME,
    Json,
    gpu_group,
    gpu_node,
    gpu_pod,
    node_groups,
)
from tests.support.builders.scale_down import report_of

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
TAINT = {"key": "shared", "effect": "NoSchedule"}


def jobs(count: int, owners: int, **spec: object) -> list[Json]:
    """Return pending pods of three sizes, of so many Jobs, and a group of 8-GPU nodes."""
    pods = []
    for number in range(count):
        pod, job = gpu_pod(f"p{number}", (1, 2, 4)[number % 3], **spec), f"job-{number % owners}"
        owner = {
            "apiVersion": "batch/v1",
            "kind": "Job",
            "name": job,
            "uid": job,
            "controller": True,
        }
        pod["metadata"] |= {"labels": {"app": job}, "ownerReferences": [owner]}
        pods.append(pod)
    term = {"labelSelector": {"matchLabels": {"app": "other"}}, "topologyKey": HOSTNAME}
    rule = {"podAntiAffinity": {REQUIRED: [term]}}
    full = [gpu_node("full", 8), gpu_pod("user", 8, nodeName="full", affinity=rule)]
    return [*full, *pods, node_groups(gpu_group("gpu", 8, max_size=1000))]


def tainted_hami_node() -> Json:
    node = hami_node("shared-0", 1)
    node["spec"] = {"taints": [TAINT]}
    return node


def outcome(objects: list[Json]) -> tuple[float, Json]:
    report = report_of("plan", objects)
    return report["price"], report.get("scheduling", {})


def test_whole_gpu_pods_that_cannot_reach_a_hami_node_are_replayed_as_without_it() -> None:
    price, scheduling = outcome([*jobs(12, 3), tainted_hami_node()])

    assert scheduling["pods"] == 12
    assert scheduling["spareNodes"] > 0
    assert (price, scheduling) == outcome(jobs(12, 3))


def test_whole_gpu_pods_that_may_go_to_a_hami_node_are_not_replayed() -> None:
    objects = [*jobs(12, 3, tolerations=[TAINT | {"operator": "Exists"}]), tainted_hami_node()]

    _, scheduling = outcome(objects)

    assert scheduling == {}


@pytest.mark.parametrize(("max_size", "replayed"), [(5, 0), (0, 12)])
def test_a_hami_group_is_within_reach_only_if_it_can_grow(max_size: int, replayed: int) -> None:
    *objects, groups = jobs(12, 3)
    shared = gpu_group("shared", 8, max_size=max_size, price=100)
    shared["template"]["annotations"] = hami_node("template", 8)["metadata"]["annotations"]

    _, scheduling = outcome([*objects, node_groups(*groups["groups"], shared)])

    assert scheduling.get("pods", 0) == replayed


def test_a_job_for_each_pod_gets_the_plan_and_the_orders_of_a_job_for_each_size() -> None:
    assert outcome(jobs(30, 30)) == outcome(jobs(30, 3))


def test_a_pod_of_a_second_profile_leaves_as_many_orders() -> None:
    objects = jobs(60, 3)
    objects[-2]["spec"]["schedulerName"] = "packing"
    packing = {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}
    profiles = [
        {"schedulerName": "default-scheduler"},
        {"schedulerName": "packing", "pluginConfig": [packing]},
    ]

    _, scheduling = outcome([*objects, scheduler_config(profiles=profiles)])

    assert scheduling["isReliable"]
    assert scheduling["orders"] >= 320


@pytest.mark.exhaustive
def test_a_search_that_doubles_its_steps_ends_near_the_plan_of_single_steps(monkeypatch) -> None:
    price, scheduling = outcome(jobs(1110, 1110))
    monkeypatch.setattr("springtide.engine.scaleup.verification.MANY_PODS", 10_000)
    stepwise_price, _ = outcome(jobs(1110, 1110))

    assert scheduling["isReliable"]
    assert scheduling["orders"] >= 320
    assert price <= 1.01 * stepwise_price
