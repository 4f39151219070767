"""Pods are not evicted before their minimum run time."""

import pytest
from msgspec.structs import replace

from springtide.base.timestamps import format_timestamp
from tests.unit.engine.gang_scheduler.test_fair_share import HIGH, cluster_of, evicted

COOLDOWN = "volcano.sh/cooldown-time"


def contended(min_run_s, claimant, **low):
    cluster = cluster_of(2, urgent={"priority": 1})
    cluster.config = replace(cluster.config, min_run_s=min_run_s)
    cluster.add_job("low", 2, **low)
    cluster.cycle()
    cluster.add_job("high", **claimant)
    return cluster


@pytest.mark.sampled
@pytest.mark.parametrize("claimant", [{"spec": HIGH}, {"queue": "urgent"}])
@pytest.mark.parametrize(
    ("min_run_s", "low"),
    [(60, {}), (0, {"annotations": {COOLDOWN: "1m"}}), (600, {"labels": {COOLDOWN: "60s"}})],
)
def test_a_job_is_evicted_only_after_its_minimum_run_time(min_run_s, low, claimant):
    cluster = contended(min_run_s, claimant, **low)

    early = cluster.decide()
    cluster.now_s += 60

    assert not early.evictions
    assert "minimum run time of default/low" in early.waiting["default/high"].message
    assert evicted(cluster.decide()) == ["low-0", "low-1"]


@pytest.mark.parametrize(("age_s", "victims"), [(30, 0), (60, 2)])
def test_a_new_leader_counts_from_the_start_time_of_the_pods(age_s, victims):
    cluster = contended(60, {"spec": HIGH})
    cluster.scheduler, cluster.now_s = cluster_of(0).scheduler, 1000
    for name in ("low-0", "low-1"):
        cluster.pods[name]["status"]["startTime"] = format_timestamp(1000 - age_s)

    assert len(cluster.decide().evictions) == victims


def test_a_malformed_cooldown_protects_the_pod():
    cluster = contended(0, {"spec": HIGH})
    cluster.pods["low-1"]["metadata"]["annotations"][COOLDOWN] = "10 minutes"
    cluster.decide()
    cluster.now_s += 10**6

    assert not cluster.decide().evictions
