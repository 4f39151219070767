"""A rolling update on a full pool evicts a gang only if it must, with the real Deployment controller."""

import pytest

from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.e2e.support.stopping_kubelets import pod_path
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]
EVICTION_S = 7
"""A service waits up to five seconds for further pods before it evicts."""


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    with peak_bed(planes(OPTIONS), tmp_path_factory.mktemp("bed")) as running:
        yield running


def serve(pool, replicas, release, *, gpus=8, **spec):
    template = pool.template("chat", gpus=gpus, name=release)
    spec |= {"replicas": replicas, "selector": {"matchLabels": {"app": "chat"}}}
    pool.apply("Deployment", {"template": template, **spec}, name="chat")


def fill(pool, replicas, *, gpus=8, **spec):
    """Start the replicas beside a gang of two, and return the uids of its ranks."""
    pool.train_job(2)
    pool.add_nodes(replicas * gpus // 8)
    serve(pool, replicas, "old", gpus=gpus, **spec)
    wait_for_release(pool, "old", replicas)
    return pool.uids()


def releases(pool):
    return [pod["spec"]["containers"][0]["name"] for pod in pool.running("chat")]


def wait_for_release(pool, release, replicas):
    def counts():
        status = pool.stored("Deployment")["status"]
        return releases(pool), status.get("replicas"), status.get("availableReplicas")

    eventually(counts, ([release] * replicas, replicas, replicas).__eq__, timeout_s=120)


def evictions(pool):
    events = pool.plane.request("GET", f"/api/v1/namespaces/{pool.name}/events")["items"]
    return [event["message"] for event in events if event["reason"] == "Preempt"]


def begin_slow_update(pool, replicas, **spec):
    """Update to a release whose pods get ready only once the test discards the pool's name."""
    pool.bed.kubelets.loading.add(pool.name)
    serve(pool, replicas, "new", **spec)
    eventually(lambda: "new" in releases(pool))


@pytest.mark.parametrize(
    ("replicas", "spec"),
    [
        (8, {}),
        (4, {"minReadySeconds": 3}),
        (2, {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}),
    ],
)
def test_an_update_that_lets_an_old_pod_go_first_evicts_nothing(pool, replicas, spec):
    ranks = fill(pool, replicas, **spec)

    begin_slow_update(pool, replicas, **spec)
    consistently(pool.uids, ranks.__eq__, for_s=EVICTION_S)
    pool.bed.kubelets.loading.discard(pool.name)

    wait_for_release(pool, "new", replicas)
    assert (pool.uids(), evictions(pool)) == (ranks, [])


@pytest.mark.parametrize(("replicas", "gpus", "needs_surge"), [(2, 8, True), (4, 4, False)])
def test_an_update_that_needs_more_room_evicts_and_ends(pool, replicas, gpus, needs_surge):
    fill(pool, replicas, gpus=gpus)

    serve(pool, replicas, "new")

    wait_for_release(pool, "new", replicas)
    message, *_ = eventually(lambda: evictions(pool))
    assert ("maxSurge" in message) == needs_surge


def test_the_last_old_pod_is_replaced_during_an_update_that_is_stuck(pool):
    spec = {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}
    ranks = fill(pool, 2, **spec)
    pool.add_nodes(1)
    begin_slow_update(pool, 2, **spec)
    eventually(lambda: sorted(releases(pool)), ["new", "new", "old"].__eq__)
    consistently(pool.uids, ranks.__eq__, for_s=1)
    (old,) = (pod for pod in pool.running("chat") if pod["spec"]["containers"][0]["name"] == "old")

    pool.plane.patch(f"/api/v1/nodes/{old['spec']['nodeName']}", {"spec": {"unschedulable": True}})
    pool.plane.request("DELETE", pod_path(old))

    eventually(pool.uids, lambda uids: not uids)
    eventually(lambda: sorted(releases(pool)), ["new", "new", "old"].__eq__)


def test_a_peak_evicts_during_an_update_that_is_stuck(pool):
    ranks = fill(pool, 8)
    begin_slow_update(pool, 8)
    consistently(pool.uids, ranks.__eq__, for_s=EVICTION_S)

    serve(pool, 10, "new")

    # The room goes to the release that has served.
    eventually(lambda: releases(pool).count("old"), lambda count: count == 8)
    assert not pool.uids()
