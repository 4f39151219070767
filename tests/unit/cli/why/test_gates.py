"""A scheduling gate that has held pods for long is named, and is blamed only without a good reason."""

import pytest

from tests.support.builders import kueue
from tests.support.builders import lives as life
from tests.support.builders.statuses import at
from tests.support.builders.waits import with_spec
from tests.support.harness.reports import Reports

GATE = "grove.io/podgang-pending-creation"
JOB = life.job(status={"active": 1})
CLIQUE = life.stored("grove.io/v1alpha1", "PodClique", "leader", {})
GANG = {"grove.io/podgang": "chat-0"}
QUESTIONS = [(), ("pod/w-0",), ("job/w",)]


@pytest.fixture
def why(tmp_path, capsys):
    def execute(objects, *names, nodes=2):
        cluster = [*life.nodes(nodes), JOB, *objects]
        code, text = Reports(tmp_path, capsys).text("why", cluster, "-n", "ml", *names)
        return code, " ".join(text.split())

    return execute


def gated(minutes=180, *, name="w-0", owner=JOB, gates=(GATE,), labels=GANG):
    condition = life.condition("PodScheduled", "False", at(-minutes), "SchedulingGated", "gated")
    status = {"phase": "Pending", "conditions": [condition]}
    pod = life.pod(name, owner, at(-minutes), node="", status=status, labels=labels)
    return with_spec(pod, schedulingGates=[{"name": gate} for gate in gates])


@pytest.mark.parametrize("names", QUESTIONS)
def test_first_sentence_names_the_gate_its_controller_and_the_time(why, names):
    code, text = why([gated(), gated(name="other", owner=CLIQUE)], *names)

    assert code == 1
    assert (
        "controller of grove.io has not released it in 3 hours; it has room, but is held by the "
        f"scheduling gate {GATE}."
    ) in text
    assert "cannot be evaluated" not in text


@pytest.mark.parametrize("names", QUESTIONS[1:])
def test_advice_leads_to_the_controller_and_the_owner(why, names):
    advice = "Check that the controller of grove.io runs, and read its log and the status of Job w."

    assert advice in why([gated()], *names)[1]


@pytest.mark.parametrize("names", QUESTIONS)
@pytest.mark.parametrize(("seconds", "is_stuck"), [(899, False), (901, True)])
def test_gate_is_overdue_after_15_minutes(why, names, seconds, is_stuck):
    _, text = why([gated(seconds / 60)], *names)

    assert (GATE in text, "has not released" in text) == (True, is_stuck)


def test_gate_without_a_domain_gets_no_invented_controller(why):
    assert "stuck: the gate's controller has not" in why([gated(gates=["hold"])], "job/w")[1]


@pytest.mark.parametrize("names", QUESTIONS)
def test_gang_that_does_not_fit_is_not_stuck(why, names):
    _, text = why([gated(), gated(name="other", owner=CLIQUE)], *names, nodes=1)

    assert (GATE in text, "has not released" in text) == (True, False)


def test_gang_that_does_not_fit_gets_the_facts(why):
    _, text = why([gated(), gated(name="other", owner=CLIQUE)], "job/w", nodes=1)

    assert (
        f"held for 3 hours by the scheduling gate {GATE}, perhaps because there is room for" in text
    )


def test_no_room_is_claimed_for_a_share_that_is_not_modelled(why):
    pod = gated()
    pod["metadata"]["annotations"] = {"gpu-fraction": "0.5"}

    assert "perhaps because of devices that were not evaluated" in why([pod], "job/w")[1]


def test_unrelated_pods_behind_the_same_gate_excuse_nothing(why):
    others = [gated(name="other", owner=CLIQUE, labels={}), life.pod("busy", None)]

    assert "is stuck" in why([gated(), *others], "job/w")[1]


@pytest.mark.parametrize(
    ("owner", "status", "expected"),
    [
        (CLIQUE, life.running(at(-180), is_ready=False), "because pod first is not ready"),
        (None, life.running(at(-180)), "because pod first still runs"),
        (CLIQUE, life.running(at(-180), ready_since=at(-14)), "has been held for 3 hours by"),
        (None, life.finished(at(-180), at(-14), 0), "has been held for 3 hours by"),
        (CLIQUE, life.running(at(-180), ready_since=at(-16)), "has not released it in 16 minutes"),
    ],
)
def test_ordered_start_is_stuck_only_once_its_turn_has_long_come(why, owner, status, expected):
    first = life.pod("first", owner, at(-180), status=status, labels=GANG)

    assert expected in why([gated(), first], "job/w")[1]


def test_gate_may_wait_for_a_related_pod_to_terminate(why):
    old = life.pod("old", CLIQUE, at(-300), status=life.running(at(-300)), labels=GANG)
    old["metadata"]["deletionTimestamp"] = at(30)

    assert "perhaps because pod old is still terminating" in why([gated(), old], "job/w")[1]


@pytest.mark.parametrize(("minutes", "is_stuck"), [(30, False), (74, False), (76, True)])
def test_new_leader_is_stuck_only_long_after_the_old_group_must_have_ended(why, minutes, is_stuck):
    leader = gated(minutes, gates=["leaderworkerset.sigs.k8s.io/group-replacement"])
    leader = with_spec(leader, terminationGracePeriodSeconds=3600)

    assert ("is stuck" in why([leader], "job/w")[1]) == is_stuck


@pytest.mark.parametrize(("minutes", "is_stuck"), [(14, False), (16, True)])
def test_room_that_has_just_come_restarts_the_clock(why, minutes, is_stuck):
    holder = life.pod("holder", None, status=life.finished(at(-300), at(-minutes), 0))

    assert ("is stuck" in why([gated(), holder], "job/w", nodes=1)[1]) == is_stuck


@pytest.mark.parametrize(
    "gates",
    [
        ["kueue.x-k8s.io/admission"],
        ["kueue.x-k8s.io/topology", GATE],
        ["scheduling.volcano.sh/queue-allocation-gate"],
    ],
)
def test_gates_of_known_queues_are_left_to_their_rules(why, gates):
    _, text = why([gated(gates=gates)], "job/w")

    assert ("has not released" in text, "has been held" in text) == (False, False)


def test_kueue_is_not_blamed_for_the_gate_of_another_controller(why):
    admitted = kueue.running("w", "q", "gpu", 1, 8)
    for condition in admitted["status"]["conditions"]:
        condition["lastTransitionTime"] = at(-60)
    queued = life.job(status={"active": 1}, labels={"kueue.x-k8s.io/queue-name": "q"})
    objects = [kueue.flavor("gpu"), *kueue.queue("q", {"gpu": 8}), admitted, queued, gated()]

    assert (
        "the controller of grove.io has not released it in 60 minutes" in why(objects, "job/w")[1]
    )


@pytest.mark.parametrize(
    ("scheduler", "has_pod", "is_doubted"),
    [("kai-scheduler", False, False), ("mine", True, False), ("mine", False, True)],
)
def test_only_the_name_of_a_scheduler_without_a_trace_is_doubted(
    why, scheduler, has_pod, is_doubted
):
    pod = with_spec(gated(), schedulerName=scheduler)
    own = [life.pod("mine-5d8f", None)] if has_pod else []

    _, text = why([pod, *own], "job/w")

    assert ("are not known" in text, "Check the name" in text) == (True, is_doubted)
