"""The generator, clock and checker of `tools/verify.py --lives`, with made-up answers."""

import json
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tools.verification.lives import checker, clock, recording, waiter
from tools.verification.lives.generator import ARRIVALS, FAULTS, REPORTS, SHAPES, Life, generate

ROOT = Path(__file__).parents[3]
LEADER_READY, RECREATE, OUT_OF_MEMORY, STOPPED_OPERATOR, QUOTA = 9, 21, 2, 50, 23


@cache
def life(number):
    recorded = recording.load(ROOT / f"tests/recorded/lives/life-{number}{recording.SUFFIX}")
    return recorded.life, [moment for moment in checker.moments(recorded) if moment.is_settled]


def answer(exit_code, text="It waits.", verdict="Scheduled", actor=None, outlook="Waiting"):
    job = {"verdict": verdict, "answer": text, "overdue": actor and {"actor": actor}}
    job["outlook"] = outlook
    return checker.Answer([], exit_code, json.dumps({"jobs": [job]}), "")


def broken_rules(number, given, *, only_due=False):
    subject, moments = life(number)
    return {
        violation.rule
        for moment in moments
        if moment.is_due or not only_due
        for violation in checker.check(subject, moment, lambda *_: given)
    }


@pytest.mark.parametrize(
    ("number", "given", "rules"),
    [
        (RECREATE, answer(1), {"working-fails"}),
        (RECREATE, answer(0), {"unstarted-passes", "waiting-passes"}),
        (LEADER_READY, answer(0), {"unstarted-passes", "waiting-passes"}),
        (RECREATE, answer(1, verdict="Never"), {"working-fails", "healthy-never"}),
        (RECREATE, answer(1, "It is stuck."), {"working-fails", "healthy-stuck"}),
        (RECREATE, answer(1, actor="Kueue"), {"working-fails", "healthy-overdue"}),
        (RECREATE, checker.Answer([], 70, "", "Internal error"), {"no-answer"}),
    ],
)
def test_same_answer_throughout_a_healthy_life_breaks_rules(number, given, rules):
    assert broken_rules(number, given) == rules


@pytest.mark.parametrize(
    ("number", "given", "rules"),
    [
        (STOPPED_OPERATOR, answer(1, actor="the LeaderWorkerSet operator"), set()),
        (STOPPED_OPERATOR, answer(0, actor="the LeaderWorkerSet operator"), {"stuck-passes"}),
        (STOPPED_OPERATOR, answer(1), {"actor-not-named"}),
        (STOPPED_OPERATOR, answer(1, "The operator waits.", actor="Kueue"), {"wrong-actor"}),
        (OUT_OF_MEMORY, answer(1, "Its container engine was OOMKilled."), set()),
        (OUT_OF_MEMORY, answer(1, "Its container engine restarts."), {"actor-not-named"}),
        (OUT_OF_MEMORY, answer(1, "engine: OOMKilled", actor="the kubelet"), {"wrong-actor"}),
    ],
)
def test_overdue_fault_must_fail_and_name_only_its_actor(number, given, rules):
    assert broken_rules(number, given, only_due=True) == rules


@pytest.mark.parametrize(
    ("number", "state", "rules"),
    [
        (RECREATE, "Running", {"wait-ends-early"}),
        (RECREATE, "Waiting", {"wait-goes-on"}),
        (RECREATE, "Never", {"wait-gives-up"}),
        (RECREATE, "", {"no-answer"}),
        (STOPPED_OPERATOR, "Failed", {"wait-gives-up"}),
        (QUOTA, "Waiting", {"wait-goes-on", "wait-in-vain"}),
    ],
)
def test_same_state_of_a_wait_throughout_a_life_breaks_rules(number, state, rules):
    subject, moments = life(number)
    checks = (checker.check_wait(subject, moment, checker.Look(state)) for moment in moments)
    assert {violation.rule for check in checks for violation in check} == rules


@pytest.mark.parametrize(
    ("given", "outlook", "rules"),
    [
        (answer(0, outlook="Running"), "Running", []),
        (answer(0, verdict="StartsNow"), "Waiting", []),
        (answer(1), "Blocked", ["outlook-differs"]),
        (answer(0), "Waiting", ["exit-code-differs"]),
        (answer(1, outlook="Succeeded"), "Succeeded", ["exit-code-differs"]),
    ],
)
def test_why_must_have_the_outlook_of_the_wait_and_exit_accordingly(given, outlook, rules):
    subject, moments = life(RECREATE)
    look = checker.Look("Waiting", outlook=outlook)
    found = checker.check_agreement(subject, moments[0], lambda *_: given, look)
    assert [violation.rule for violation in found] == rules


def judged(code, start_s, fault="", **flags):
    """Judge a process that prints from second 1 to second 10, and exits a second later."""
    given = checker.Answer([], code, "", "")
    ending = waiter.Ending(answer=given, first_line_s=1, last_line_s=10, exit_s=11, **flags)
    subject = Life(name="life", kind="Job", fault=fault)
    result, problem = waiter.judge(subject, ending, start_s, has_failed=False)
    return result.delay_s, problem and problem[0]


@pytest.mark.parametrize(
    ("code", "start_s", "options", "expected"),
    [
        (0, 9, {}, (2, None)),
        (0, 0, {}, (None, None)),
        (0, 12, {}, (None, "live-wait-ends-early")),
        (0, None, {"fault": "kubelet"}, (None, "live-wait-ends-early")),
        (-9, 9, {}, (None, "live-wait-goes-on")),
        (1, None, {"fault": "kubelet"}, (None, "live-wait-gives-up")),
        (1, None, {"fault": "image"}, (None, None)),
        (70, None, {"fault": "image"}, (None, "live-wait-code")),
        (130, None, {"is_interrupted": True}, (None, None)),
        (-2, None, {"is_interrupted": True}, (None, "live-wait-code")),
        (1, None, {"is_immediate": True}, (None, None)),
        (0, 0, {"is_immediate": True}, (None, "live-wait-code")),
    ],
)
def test_real_wait_is_judged_by_its_exit_code_and_the_start_of_the_job(
    code, start_s, options, expected
):
    assert judged(code, start_s, **options) == expected


def test_live_read_may_differ_from_the_dump_only_in_its_words():
    assert checker.compare("1", b"", answer(1), answer(1, "It still waits.")) is None
    for live in (answer(0), answer(1, verdict="Never"), answer(1, actor="Kueue")):
        assert checker.compare("1", b"", answer(1), live).rule == "live-differs"


def test_jump_moves_later_times_and_keeps_the_length_of_a_grace_period(monkeypatch):
    monkeypatch.setattr(clock, "real_s", lambda: clock.seconds_of("2026-01-01T00:00:10Z"))
    life_clock = clock.Clock()
    life_clock.jump(3600)
    metadata = {
        "creationTimestamp": "2026-01-01T00:00:01Z",
        "deletionTimestamp": "2026-01-01T00:00:39Z",
        "deletionGracePeriodSeconds": 30,
    }
    pod = {"kind": "Pod", "metadata": metadata, "status": {"startTime": "2026-01-01T00:00:10Z"}}

    assert life_clock.translate(pod) == pod | {"status": {"startTime": "2026-01-01T01:00:10Z"}}


def test_hundred_lives_have_every_shape_and_fault():
    lives = [generate(1, number) for number in range(100)]
    assert lives == [generate(1, number) for number in range(100)]
    assert {(life.kind, life.variant) for life in lives if not life.fault} >= set(SHAPES)
    assert {(life.fault, life.stops_at) for life in lives if life.fault} >= {f[:2] for f in FAULTS}


@pytest.mark.parametrize("seed", [1, 4])
def test_forty_lives_have_every_shape_late_object_and_report_of_an_operator(seed):
    lives = [generate(seed, number) for number in range(40)]
    assert {(life.kind, life.variant) for life in lives if not life.fault} >= set(SHAPES)
    assert {life.late for life in lives} >= {late for late, _ in ARRIVALS}
    assert {((life.kind, life.variant), life.fault, life.sequel) for life in lives} >= set(REPORTS)


@pytest.mark.exhaustive
def test_generator_fakes_and_checker_import_nothing_from_the_product():
    names = ("checker", "kubelet", "provisioner", "autoscaler")
    modules = ", ".join(f"tools.verification.lives.{name}" for name in names)
    script = f"import sys, {modules}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, text=True).split()
    assert [name for name in loaded if name.startswith("springtide")] == []
