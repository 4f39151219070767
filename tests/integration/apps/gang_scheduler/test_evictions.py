"""What the gang scheduler writes before and after it evicts, so that the victim runs again."""

from asyncio import Event, sleep

import pytest

from springtide.apps.cleanup.objects import MarkRemover
from springtide.apps.gang_scheduler.job_tracking import RECOUNT_S
from springtide.apps.gang_scheduler.suspensions import SUSPENSION_S_MAX
from springtide.base.annotations import SUSPENDED_LABEL, UNTRACKED_LABEL
from springtide.edge.cluster import ForbiddenError
from springtide.state.marks import Server
from springtide.state.shared_taints import ScaledNodes
from springtide.wire.k8s.job_tracking import TRACKING_FINALIZER
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs
from tests.support.harness.victim_owners import IN_QUEUE, job, own, pytorch_job

pytestmark = pytest.mark.virtual_time
RANKS = ["low-0", "low-1", "low-2"]
FAILING = ("FailureTarget", "EvictionEndsJob")
SUSPENDED = {"conditions": [{"type": "Suspended", "status": "True"}]}


class Victims(LiveGangs):
    """A gang of three fills the cluster. `before_eviction` gets the name of each evicted pod."""

    def __init__(self, owner):
        objects = GangCluster("a", "b", "c")
        objects.add_job("low", 3)
        objects.cycle()
        own(objects, "low", owner)
        owner = objects.others.pop("low")
        super().__init__(objects)
        self.kind = owner["kind"]
        self.store.create(RESOURCES[self.kind], "default", owner)
        self.store.is_graceful = True
        self.before_eviction = lambda _name: sleep(0)

    async def evict(self, pod, *, is_dry_run=False):
        if not is_dry_run:
            await self.before_eviction(pod.name)
        await super().evict(pod, is_dry_run=is_dry_run)

    async def discover(self, resource):
        return resource if (resource.group, resource.plural) in self.store.objects else None

    def peak(self):
        self.submit("high", spec={"priority": 1})

    def change(self, name, patch, kind="Pod"):
        self.store.merge(RESOURCES[kind], "default", name, patch)

    def tracked(self):
        return [n for n in RANKS if TRACKING_FINALIZER in self.get(n)["metadata"]["finalizers"]]

    def labeled(self):
        return [n for n in RANKS if UNTRACKED_LABEL in self.get(n)["metadata"]["labels"]]

    def leaving(self):
        return [n for n in RANKS if "deletionTimestamp" in self.get(n)["metadata"]]

    def suspension(self):
        """Return `suspend`, and whether the job has our label."""
        owner = self.get("low", self.kind)
        is_marked = SUSPENDED_LABEL in owner["metadata"].get("labels", {})
        return owner["spec"].get("runPolicy", {}).get("suspend"), is_marked

    def warnings(self):
        return [f["message"] for _, f in self.logged if f.get("reason") == "EvictionEndsJob"]

    async def die_in_an_eviction(self, evicted=()):
        """Run a process that is killed when it has evicted only these pods."""
        self.before_eviction = lambda name: sleep(0) if name in evicted else Event().wait()
        async with self.running():
            self.peak()
            await sleep(3)
        self.before_eviction = lambda _name: sleep(0)


async def test_no_pod_is_evicted_while_its_job_still_counts_another():
    live, tracked = Victims(job(backoffLimit=0)), []
    live.change("low-1", {"metadata": {"finalizers": ["a.io/keep", TRACKING_FINALIZER]}})

    async def note(_name):
        tracked.extend(live.tracked())

    live.before_eviction = note
    async with live.running():
        live.peak()
        await sleep(5)

    assert live.leaving() == RANKS
    assert not tracked
    assert not live.tracked()
    assert live.get("low-1")["metadata"]["finalizers"] == ["a.io/keep"]
    assert not live.warnings()


async def test_a_job_that_may_end_gets_a_warning():
    live = Victims(job(activeDeadlineSeconds=60))

    async with live.running():
        live.peak()
        await sleep(5)

    (warning,) = live.warnings()
    assert warning.startswith("Job/default/low may end for good: its activeDeadlineSeconds")


@pytest.mark.parametrize("completions", [None, 4], ids=["work-queue", "counted"])
async def test_only_a_job_that_replaces_no_pod_fails_and_keeps_counting(completions):
    live, is_queue = Victims(job({"succeeded": 1}, completions=completions)), completions is None

    async with live.running():
        live.peak()
        await sleep(5)

    conditions = live.get("low", "Job")["status"].get("conditions", ())
    assert [(c["type"], c["reason"]) for c in conditions] == [FAILING] * is_queue
    assert live.leaving() == ["low-2"]
    assert ("low-2" in live.tracked()) == is_queue
    assert len(live.warnings()) == is_queue


async def test_a_work_queue_whose_pods_succeed_just_before_their_eviction_does_not_fail():
    live = Victims(job({"succeeded": 1}))
    evict = live.evict

    async def succeed(pod, *, is_dry_run=False):
        live.change(pod.name, {"status": {"phase": "Succeeded"}})
        await evict(pod, is_dry_run=is_dry_run)

    live.evict = succeed
    async with live.running():
        live.peak()
        await sleep(5)

    assert "conditions" not in live.get("low", "Job")["status"]


@pytest.mark.parametrize(
    "owner",
    [job(), job({"succeeded": 1}), pytorch_job("Never")],
    ids=["Job", "work-queue", "PyTorchJob"],
)
async def test_a_job_is_left_as_it_is_if_a_budget_refuses_one_pod(owner):
    live = Victims(owner)
    live.store.protected.add("low-2")
    before = [live.get(name) for name in RANKS], live.get("low", live.kind)

    async with live.running():
        live.peak()
        await sleep(20)

    assert ([live.get(name) for name in RANKS], live.get("low", live.kind)) == before


async def test_pods_are_counted_again_if_a_budget_appears_after_the_dry_run():
    live = Victims(job())

    async def protect(name):
        live.store.protected.add(name)

    live.before_eviction = protect
    async with live.running():
        live.peak()
        await sleep(10)

    assert (live.tracked(), live.labeled(), live.leaving()) == (RANKS, [], [])


async def test_a_denied_patch_does_not_keep_the_preemptor_waiting():
    live = Victims(job())

    async def deny(*_):
        raise ForbiddenError("a policy denies it")

    live.patch_object = deny
    async with live.running():
        live.peak()
        await sleep(5)

    assert live.leaving() == RANKS
    assert "a policy denies it" in live.warnings()[0]


@pytest.mark.parametrize("phase", ["Running", "Succeeded"])
async def test_a_new_leader_counts_the_pods_that_are_spared(phase):
    live = Victims(job())
    await live.die_in_an_eviction()
    assert live.labeled() == RANKS
    live.remove("high-0")
    live.change("low-0", {"status": {"phase": phase}})

    async with live.running():
        await sleep(3)

    assert (live.tracked(), live.labeled(), live.leaving()) == (RANKS, [], [])


async def test_the_replacement_of_an_uncounted_success_waits_for_its_job_to_delete_it():
    live = Victims(job())
    await live.die_in_an_eviction()
    live.remove("high-0")
    live.change("low-0", {"status": {"phase": "Succeeded"}})
    again = GangCluster()
    again.add_job("low", 1)
    own(again, "low", job())
    again.pods["low-0"]["metadata"]["name"] = "again"
    live.create(again)

    async with live.running():
        await sleep(RECOUNT_S - 5)
        assert live.placement()["again"] is None
        await sleep(10)

    assert live.placement()["again"]


async def test_a_rank_that_fails_before_any_is_evicted_counts_as_failed():
    live = Victims(job())
    await live.die_in_an_eviction()
    live.remove("high-0")
    live.change("low-0", {"status": {"phase": "Failed"}})

    async with live.running():
        await sleep(3)

    assert "low-0" in live.tracked()


async def test_a_new_leader_finishes_an_eviction_at_once_and_excuses_the_ranks_that_crashed():
    live = Victims(job())
    await live.die_in_an_eviction(evicted={"low-0"})
    live.remove("high-0")
    live.change("low-1", {"status": {"phase": "Failed"}})

    async with live.running():
        assert live.leaving() == ["low-0", "low-2"]
        await sleep(5)

    assert not live.tracked()


async def test_a_suspended_job_is_resumed_when_its_operator_has_stopped_and_its_pods_are_gone():
    live = Victims(pytorch_job("Never"))
    async with live.running():
        live.peak()
        await sleep(5)
    assert live.leaving() == RANKS

    async with live.running():
        live.change("low", {"status": SUSPENDED}, live.kind)
        live.remove("low-0")
        await sleep(5)
        assert live.suspension() == (True, True)
        live.remove("low-1")
        live.remove("low-2")
        await sleep(2)

    assert live.suspension() == (None, False)
    assert not live.warnings()


async def test_a_suspension_ends_by_itself_if_the_operator_is_down():
    live = Victims(pytorch_job("Never"))
    live.store.is_graceful = False

    async with live.running():
        live.peak()
        await sleep(SUSPENSION_S_MAX - 10)
        assert live.suspension() == (True, True)
        await sleep(20)

    assert live.suspension() == (None, False)


@pytest.mark.parametrize(
    ("owner", "suspend"),
    [(pytorch_job("OnFailure", IN_QUEUE), None), (pytorch_job("OnFailure", suspend=True), True)],
    ids=["kueue", "user"],
)
async def test_suspend_is_left_to_kueue_and_to_a_user_who_has_set_it(owner, suspend):
    live = Victims(owner)

    async with live.running():
        live.peak()
        await sleep(5)

    assert live.leaving() == RANKS
    assert live.suspension() == (suspend, False)


async def test_the_label_is_removed_from_the_copy_of_a_suspended_job():
    live = Victims(pytorch_job("Never", {SUSPENDED_LABEL: "v1"}))

    async with live.running():
        await sleep(5)

    assert live.suspension() == (None, False)


@pytest.mark.parametrize("owner", [job(), pytorch_job("Never")], ids=["Job", "PyTorchJob"])
async def test_cleanup_undoes_what_a_dead_scheduler_has_left(owner):
    live = Victims(owner)
    await live.die_in_an_eviction()
    assert live.labeled() or live.suspension() == (True, True)

    remover = MarkRemover(
        cluster=live,
        servers={Server.GANG},
        scheduler_name="volcano",
        scaled=ScaledNodes({}),
        report=print,
    )
    await remover.run()

    assert (live.labeled(), live.suspension(), remover.errors) == ([], (None, False), [])
    assert live.kind != "Job" or live.tracked() == RANKS
