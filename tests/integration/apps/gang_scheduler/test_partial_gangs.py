"""Only a gang that never started is released, unless its job asks for more."""

from asyncio import sleep

import pytest

from springtide.edge.cluster import ClusterTimeoutError, ForbiddenError
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
TIMEOUT = "springtide.io/partial-gang-timeout"


def deny(*names):
    async def on_bind(name, bind):
        if name in names:
            raise ForbiddenError("denied by a webhook")
        await bind()

    return on_bind


def deployment(replicas, **options):
    objects = GangCluster()
    objects.add_job("web", replicas, minMember=1, labels={"pod-template-hash": "1"}, **options)
    objects.groups["web"]["metadata"]["ownerReferences"][0]["kind"] = "ReplicaSet"
    return objects


def lose(live, pod, size, **options):
    """Replace a pod, whose node takes no pods any more."""
    live.store.merge(
        RESOURCES["Node"], "", live.placement()[pod], {"spec": {"unschedulable": True}}
    )
    live.remove(pod)
    live.submit("job", size, **options)


@pytest.mark.exhaustive
@pytest.mark.parametrize("restarts", [False, True])
async def test_a_gang_that_cannot_be_completed_is_released(restarts):
    live = LiveGangs(GangCluster("a", "b"))
    live.on_bind = deny("job-1")
    live.submit("job", 2)

    async with live.running():
        assert live.placement() == {"job-0": "a", "job-1": None}
        await sleep(0 if restarts else 65)
    async with live.running():
        await sleep(65 if restarts else 0)

    assert live.placement() == {"job-1": None}


@pytest.mark.exhaustive
async def test_a_gang_is_released_after_a_second_attempt_that_also_falls_short():
    live = LiveGangs(GangCluster("a", "b", "c"))
    live.on_bind = deny("job-1", "job-2")
    live.submit("job", 3)
    async with live.running():
        pass
    live.on_bind = deny("job-2")

    async with live.running():
        assert live.placement() == {"job-0": "a", "job-1": "b", "job-2": None}
        await sleep(65)

    assert live.placement() == {"job-2": None}


@pytest.mark.exhaustive
async def test_a_release_is_finished_after_an_eviction_has_failed():
    live = LiveGangs(GangCluster("a", "b", "c"))
    live.on_bind = deny("job-2")
    live.submit("job", 3)
    live.store.protected.add("job-0")

    async with live.running():
        await sleep(65)
        assert live.placement() == {"job-0": "a", "job-2": None}
        live.store.protected.clear()
        await sleep(5)

    assert live.placement() == {"job-2": None}


async def test_a_partial_gang_is_completed_before_other_jobs_start():
    live = LiveGangs(GangCluster("a", "b"))
    live.on_bind = deny("job-1")
    live.submit("job", 2)
    async with live.running():
        live.on_bind = deny()
    live.submit("early", queue="another", spec={"preemptionPolicy": "Never"})

    async with live.running():
        assert live.placement() == {"job-0": "a", "job-1": "b", "early-0": None}


@pytest.mark.exhaustive
async def test_raising_the_minimum_releases_nothing():
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("job", 2)

    async with live.running():
        live.store.merge(RESOURCES["PodGroup"], "default", "job", {"spec": {"minMember": 3}})
        live.submit("job", 3)
        await sleep(65)

    assert live.placement() == {"job-0": "a", "job-1": "b", "job-2": None}


@pytest.mark.exhaustive
@pytest.mark.parametrize("restarts", [False, True])
async def test_a_deployment_that_cannot_scale_out_keeps_its_replicas(restarts):
    live = LiveGangs(GangCluster(*"abcd"))
    live.create(deployment(4))

    async with live.running():
        live.remove("web-2")
        live.remove("web-3")
        live.store.delete(RESOURCES["Node"], "", "d", {})
        live.create(deployment(4))
        await sleep(0 if restarts else 65)
    async with live.running():
        await sleep(65 if restarts else 0)

    assert live.placement() == {"web-0": "a", "web-1": "b", "web-2": None, "web-3": None}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("annotations", "node"), [({}, "a"), ({TIMEOUT: "2m"}, "released")])
async def test_a_gang_that_loses_a_rank_is_released_only_if_it_asks(annotations, node):
    live = LiveGangs(GangCluster("a", "b"))
    live.submit("job", 2, annotations=annotations)
    async with live.running():
        lose(live, "job-1", 2)

    async with live.running():
        await sleep(100)
        assert live.placement()["job-0"] == "a"
        await sleep(30)

    assert live.placement().get("job-0", "released") == node


@pytest.mark.exhaustive
async def test_a_gang_that_started_without_one_of_its_planned_pods_is_not_released_later():
    live = LiveGangs(GangCluster("a", "b", "c"))

    async def time_out(name, bind):
        if name == "job-2":
            raise ClusterTimeoutError("no response")
        await bind()

    live.on_bind = time_out
    live.submit("job", 3, minMember=2)
    async with live.running():
        live.store.delete(RESOURCES["Node"], "", "c", {})
        lose(live, "job-0", 3)

    async with live.running():
        await sleep(65)

    assert live.placement() == {"job-0": None, "job-1": "b", "job-2": None}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("mark", "labels", "node"),
    [("2", {}, None), ("1", {}, "a"), ("two", {}, "a"), ("2", {"pod-template-hash": "1"}, "a")],
)
async def test_the_mark_of_earlier_versions_releases_a_gang_but_no_deployment(mark, labels, node):
    objects = GangCluster("a")
    objects.add_job("job")
    objects.cycle()
    objects.pods["job-0"]["metadata"]["annotations"]["springtide.io/bound-with-minimum"] = mark
    objects.pods["job-0"]["metadata"].setdefault("labels", {}).update(labels)
    objects.add_job("job", 2)
    live = LiveGangs(objects)

    async with live.running():
        await sleep(65)

    assert live.placement().get("job-0") == node


@pytest.mark.parametrize(
    ("value", "message"), [("soon", "a duration such as"), ("1m", "never released")]
)
async def test_an_unusable_timeout_is_reported(value, message):
    live = LiveGangs(GangCluster("a"))
    live.create(deployment(1, annotations={TIMEOUT: value}))

    async with live.running():
        (condition,) = live.get("web-0")["status"]["conditions"]

    assert (condition["reason"], message in condition["message"]) == ("InvalidJob", True)


@pytest.mark.exhaustive
async def test_a_job_whose_binds_are_denied_neither_blocks_nor_evicts_others():
    objects = GangCluster("a")
    objects.add_job("denied", spec={"priority": 1})
    objects.add_job("other")
    live = LiveGangs(objects)
    live.on_bind = deny("denied-0")

    async with live.running():
        await sleep(200)
        assert live.placement() == {"denied-0": None, "other-0": "a"}
        live.on_bind = deny()
        live.remove("other-0")
        await sleep(70)

    assert live.placement() == {"denied-0": "a"}
