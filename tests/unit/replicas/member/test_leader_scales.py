"""With `scaler: leader`, the members read each other's loads, and the leader sets the count."""

import math

import pytest

from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.wire.pods import COST
from tests.support.fakes.kube_api import ApiReply
from tests.support.harness.serving.pod import NAMESPACE, PODS
from tests.support.harness.serving.timers import LEADER_SHORT
from tests.support.harness.serving.workload import HPAS, SESSIONS_PER_POD, served

pytestmark = pytest.mark.virtual_time

KINDS = pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
SERVICES = ("", "services")
LABELS = {"hpa_scaling_target": "1", "hpa_scaling_ready": "1"}
WINDOW_S = 20


def scaled(kind, replicas, *, timers=LEADER_SHORT, **options):
    return served(kind, replicas, timers=timers, **options)


def end_all_sessions(workload):
    workload.demand = 0
    for pod in workload.pods:
        pod.sessions = []


def follower(workload):
    return next(pod for pod in workload.pods if pod is not workload.leader)


def messages(workload, reason):
    return [event["message"] for event in workload.events(reason)]


def warnings(workload):
    events = workload.objects.list_objects(("", "events"))
    return {event["reason"] for event in events if event["type"] == "Warning"}


async def run_blocked(workload, seconds):
    """The surplus is meant to stay."""
    for _ in range(seconds):
        workload.surplus_law.restart()
        await workload.run(1)


def refuse_scale_writes(workload, code):
    """Return a function that ends the refusal."""
    respond = workload.api.respond

    def refuse(request):
        is_write = request.method == "PATCH" and request.path.endswith("/scale")
        return ApiReply(status=code) if is_write else respond(request)

    workload.api.respond = refuse
    return lambda: setattr(workload.api, "respond", respond)


@KINDS
@pytest.mark.parametrize("skews_s", [(), (-3600, 3600, 200_000)])
async def test_the_count_waits_only_for_the_windows_whatever_the_clocks_say(kind, skews_s):
    async with scaled(kind, 3, skews_s=skews_s) as workload:
        workload.demand = 6 * SESSIONS_PER_POD
        await workload.until(lambda: workload.replicas == 6, timeout_s=17)
        await workload.until(lambda: workload.has_settled_at(6), timeout_s=10)

        end_all_sessions(workload)
        await workload.run(WINDOW_S - 5)
        assert len(workload.endpoints) == 6
        await workload.until(lambda: workload.has_settled_at(1), timeout_s=5 + 20)

        assert workload.counts == [3, 6, 1]
        assert messages(workload, "ScaledUp") == ["Changed the count from 3 to 6."]
        assert messages(workload, "ScaledDown") == ["Changed the count from 6 to 1."]
        decisions = sorted(messages(workload, "DesiredCountChanged"))
        assert [text.partition(".")[0] for text in decisions] == [
            "The desired count is 1, at a load of 0",
            "The desired count is 6, at a load of 24",
        ]
        assert not warnings(workload)


async def test_an_empty_pod_goes_while_another_drains_and_that_is_no_fault():
    async with scaled("Deployment", 3) as workload:
        end_all_sessions(workload)
        busy, staying, _ = workload.pods
        busy.sessions, staying.sessions = [math.inf], [math.inf] * 2

        await workload.run(240)

        assert workload.pods == [busy, staying]
        assert messages(workload, "Draining") == [
            f"The scale-down to 1 waits for the work on {busy.name}."
        ]
        assert not warnings(workload)
        busy.sessions = []
        await workload.until(lambda: workload.replicas == 1, timeout_s=5)


@KINDS
async def test_a_silent_peer_blocks_a_scale_down_until_it_answers(kind):
    async with scaled(kind, 3, unavailable_timeout_ms=600_000) as workload:
        silent = follower(workload)
        silent.peers_cut_until_s = workload.now_s + 150
        end_all_sessions(workload)

        await workload.run(150)

        assert workload.has_settled_at(3)
        (event,) = workload.events("LoadUnknown")
        assert f"cannot reach {silent.name} (no response within 3 s)" in event["message"]
        assert (event["count"], event["involvedObject"]["kind"]) == (2, kind)
        await workload.until(lambda: workload.replicas == 1, timeout_s=20)
        assert len(workload.events("ScalingResumed")) == 1


async def test_a_peer_that_falls_silent_during_the_drain_blocks_the_deletion():
    async with scaled("StatefulSet", 3) as workload:
        end_all_sessions(workload)
        workload.pods[0].sessions = [math.inf] * (SESSIONS_PER_POD + 1)
        await workload.until(lambda: len(workload.endpoints) == 2)
        workload.pods[1].peers_cut_until_s = math.inf

        await workload.run(40)

        assert workload.counts == [3]


async def test_the_leader_scales_up_on_its_own_load_when_all_peers_are_silent():
    async with scaled("StatefulSet", 3) as workload:
        end_all_sessions(workload)
        workload.leader.peers_cut_until_s = math.inf
        workload.leader.sessions = [math.inf] * 5 * SESSIONS_PER_POD

        await workload.run(30)

        assert workload.replicas >= 5


async def test_single_lost_answers_neither_restart_the_window_nor_warn():
    async with scaled("StatefulSet", 2) as workload:
        end_all_sessions(workload)
        for _ in range(4):
            workload.pods[-1].peers_cut_until_s = workload.now_s + 5
            await workload.run(15)

        assert workload.replicas == 1
        assert not warnings(workload)


@KINDS
async def test_a_session_that_arrives_after_the_labels_have_gone_keeps_its_pod(kind):
    async with scaled(kind, 2) as workload:
        end_all_sessions(workload)
        allow = refuse_scale_writes(workload, 409)
        await workload.run(WINDOW_S + 15)
        (drained,) = (pod for pod in workload.pods if not pod.controller.is_ready())
        drained.sessions = [workload.now_s + 30]
        await workload.run(2)
        allow()

        await workload.run(27)

        assert workload.replicas == 2
        await workload.until(lambda: workload.replicas == 1, timeout_s=10)


@KINDS
@pytest.mark.parametrize("is_deposed", [False, True])
async def test_a_late_write_cannot_delete_a_pod_that_serves_again(kind, is_deposed):
    async with scaled(kind, 3) as workload:
        end_all_sessions(workload)
        workload.holds_next_scale_down = True

        def on_held():
            workload.holds_next_scale_down = True
            workload.demand = 3 * SESSIONS_PER_POD
            if is_deposed and len(workload.held_requests) == 1:
                workload.leader.api_cut_until_s = workload.now_s + 40

        workload.on_held = on_held
        await workload.until(lambda: workload.held_requests)
        await workload.until(lambda: len(workload.endpoints) == 3)

        assert set(await workload.deliver_held_requests()) == {409}
        assert workload.counts == [3]


async def test_a_leader_whose_lease_was_taken_unnoticed_writes_no_count():
    async with scaled("StatefulSet", 2) as workload:
        end_all_sessions(workload)
        respond, taken = workload.api.respond, []

        def take_lease_at_the_last_check(request):
            if request.path.endswith("/pods") and not taken:
                lease = ("coordination.k8s.io", "leases"), NAMESPACE, "chat-hpa-leader"
                taken.append(workload.objects.merge(*lease, {"spec": {"holderIdentity": "other"}}))
            return respond(request)

        await workload.until(lambda: len(workload.endpoints) == 1)
        workload.api.respond = take_lease_at_the_last_check
        await workload.until(lambda: taken)
        await workload.run(10)

        assert workload.counts == [2]


@pytest.mark.parametrize("code", [403, 500])
async def test_a_refused_count_is_reported_and_drained_pods_still_return(code):
    async with scaled("Deployment", 2) as workload:
        allow = refuse_scale_writes(workload, code)
        end_all_sessions(workload)

        await run_blocked(workload, 120)

        assert warnings(workload) == {"FailedScale"}
        workload.demand = 2 * SESSIONS_PER_POD
        await workload.until(lambda: len(workload.endpoints) == 2, timeout_s=60)
        allow()
        end_all_sessions(workload)
        await workload.until(lambda: workload.replicas == 1, timeout_s=60)


@KINDS
async def test_the_leader_yields_to_an_hpa_of_any_name_and_keeps_its_pods_serving(kind):
    async with scaled(kind, 3) as workload:
        workload.create_hpa("keda-hpa-chat")
        workload.create_hpa("chat", target="another-workload")
        workload.demand = 5 * SESSIONS_PER_POD
        await workload.run(30)
        end_all_sessions(workload)

        await run_blocked(workload, 80)

        assert (workload.counts, set(workload.endpoint_counts)) == ([3], {3})
        (message,) = messages(workload, "OtherAutoscaler")
        assert "keda-hpa-chat" in message
        workload.objects.delete(HPAS, NAMESPACE, "keda-hpa-chat", {})
        await workload.until(lambda: workload.replicas == 1, timeout_s=30 + WINDOW_S + 20)


@KINDS
async def test_no_pod_drains_until_the_service_selects_the_labels(kind):
    async with scaled(kind, 2) as workload:
        service = {"metadata": {"name": "web"}, "spec": {"selector": {"app": "chat"}}}
        workload.objects.create(SERVICES, NAMESPACE, service)
        workload.demand = 3 * SESSIONS_PER_POD
        await workload.run(40)
        end_all_sessions(workload)

        await run_blocked(workload, 80)

        assert workload.has_settled_at(3)
        (message,) = messages(workload, "ServiceUnchanged")
        assert "kubectl patch service web" in message
        workload.objects.merge(SERVICES, NAMESPACE, "web", {"spec": {"selector": LABELS}})
        await workload.until(lambda: workload.replicas == 1, timeout_s=30 + WINDOW_S + 20)


@KINDS
async def test_a_count_of_zero_stays_even_if_the_leader_outlives_it(kind):
    async with scaled(kind, 2) as workload:
        workload.owner.sync = lambda: None
        workload.demand = 4 * SESSIONS_PER_POD
        workload.scale(0)

        await workload.run(40)

        assert workload.snapshot().status.expect == 4
        assert workload.counts == [2, 0]


async def test_a_load_above_the_maximum_is_noted():
    async with scaled("StatefulSet", 8) as workload:
        workload.demand += 1

        await workload.run(75)

        assert messages(workload, "AtMaximum") == [
            "The load needs more pods than the maximum of 8."
        ]
        assert workload.counts == [8]


async def test_a_fence_that_was_refused_is_made_up_for():
    async with scaled("StatefulSet", 3) as workload:
        end_all_sessions(workload)
        refusals = []
        workload.holds_next_scale_down = True
        workload.on_held = lambda: refusals.append(refuse_scale_writes(workload, 500))
        await workload.until(lambda: refusals)
        workload.demand = 3 * SESSIONS_PER_POD
        await workload.until(lambda: len(workload.endpoints) == 3, timeout_s=90)

        refusals.pop()()
        await workload.run(3)

        assert await workload.deliver_held_requests() == [409]


@KINDS
async def test_a_workload_that_returns_from_zero_gets_no_pods_for_its_former_load(kind):
    async with scaled(kind, 4) as workload:
        end_all_sessions(workload)
        workload.scale(0)
        await workload.until(lambda: not workload.pods)

        workload.scale(1)
        await workload.run(60)

        assert workload.counts == [4, 0, 1]


@KINDS
async def test_a_count_that_is_lowered_by_hand_under_load_is_restored(kind):
    async with scaled(kind, 4) as workload:
        workload.scale(2)

        await workload.until(lambda: workload.replicas == 4, timeout_s=15)


@KINDS
async def test_each_reset_of_the_count_is_reported_also_by_the_next_leader(kind):
    async with scaled(kind, 4) as workload:
        for _ in range(2):
            workload.leader.delete()
            workload.scale(1)
            await workload.run(90)

        events = workload.events("CountReset")
        assert sum(event["count"] for event in events) == 2
        assert warnings(workload) == {"CountReset"}
        assert events[0]["message"].startswith("Something else lowered the count from 4 to 1,")


async def test_work_that_a_reset_cuts_off_does_not_freeze_the_scale_down():
    async with scaled("Deployment", 3, timers=LEADER_SHORT._replace(grace_s=10)) as workload:
        allow = refuse_scale_writes(workload, 409)
        for pod in workload.pods:
            pod.sessions = [math.inf] * SESSIONS_PER_POD
        staying = workload.leader
        workload.objects.merge(
            PODS, NAMESPACE, staying.name, {"metadata": {"annotations": {COST: "2000"}}}
        )
        workload.scale(1)
        await workload.until(lambda: workload.has_lost_state)
        allow()
        await workload.until(lambda: workload.has_settled_at(3))

        end_all_sessions(workload)

        await workload.until(lambda: workload.replicas == 1, timeout_s=WINDOW_S + 20)


@KINDS
async def test_the_pods_of_another_autoscaler_serve_above_the_maximum(kind):
    async with scaled(kind, 2, limits=ReplicaLimits(replicas_max=2)) as workload:
        workload.create_hpa("cpu")
        await workload.run(35)

        workload.scale(4)
        await run_blocked(workload, 60)

        assert workload.has_settled_at(4)


@KINDS
@pytest.mark.parametrize(
    "owner",
    [
        {"kind": "Job", "name": "chat"},
        {"kind": "ReplicaSet", "name": "chat-canary-5d9f"},
        {"kind": "StatefulSet", "name": "chat-cache"},
    ],
    ids=lambda owner: owner["kind"],
)
async def test_another_workload_with_the_same_labels_does_not_block_a_scale_down(kind, owner):
    async with scaled(kind, 2) as workload:
        labels = {"app": "chat", "pod-template-hash": "5d9f"}
        metadata = {"name": "other", "labels": labels, "ownerReferences": [owner]}
        pod = {"metadata": metadata, "status": {"phase": "Running"}}
        workload.objects.create(("", "pods"), NAMESPACE, pod)
        end_all_sessions(workload)

        await workload.until(lambda: workload.replicas == 1, timeout_s=WINDOW_S + 20)


async def test_deleted_victim_stays_drained_while_the_kubelet_is_late_with_its_hook():
    async with scaled("Deployment", 2) as workload:
        pod = follower(workload)
        pod.hook_delay_s = 10
        end_all_sessions(workload)
        await workload.until(lambda: pod.is_terminating)

        await workload.run(5)

        assert workload.snapshot().status.victims == ()
        assert not pod.controller.is_target()
        await workload.until(lambda: workload.has_settled_at(1))
