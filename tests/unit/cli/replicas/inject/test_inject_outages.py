"""The drain of a workload whose update leaves no pod to serve."""

import pytest

from springtide.wire.k8s.controllers.fields import merge
from tests.support.builders.charts import CONFIG, autoscaler, server, workload

NO_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
TARGET = {"kind": "StatefulSet", "name": "chat"}


def deployment(**spec):
    return merge(workload(), {"spec": spec})


def stateful_set(**spec):
    return deployment(**spec) | {"kind": "StatefulSet"}


def grace_s(output):
    return output.pod["terminationGracePeriodSeconds"]


def hpa(minimum, maximum=8):
    return autoscaler(
        scaleTargetRef=TARGET,
        minReplicas=minimum,
        maxReplicas=maximum,
        metrics=[{"type": "External"}],
    )


def scaled_object(minimum, maximum=8):
    return autoscaler(
        "ScaledObject", scaleTargetRef=TARGET, minReplicaCount=minimum, maxReplicaCount=maximum
    )


@pytest.mark.parametrize(
    ("alone", "healthy"),
    [
        ([stateful_set()], [deployment()]),
        ([stateful_set(replicas=1)], [stateful_set(replicas=2)]),
        ([stateful_set(), hpa(1, 1)], [stateful_set(), hpa(1)]),
        ([stateful_set(), scaled_object(0, 1)], [stateful_set(), scaled_object(0)]),
        ([deployment(replicas=3, strategy={"type": "Recreate"})], [deployment(replicas=3)]),
        (
            [stateful_set(replicas=3, updateStrategy={"type": "Recreate"})],
            [stateful_set(replicas=3)],
        ),
        ([deployment(strategy=NO_SURGE)], [deployment(replicas=2, strategy=NO_SURGE)]),
        (
            [deployment(replicas=4, strategy={"rollingUpdate": {"maxUnavailable": "100%"}})],
            [deployment(replicas=4, strategy={"rollingUpdate": {"maxUnavailable": "99%"}})],
        ),
    ],
)
@pytest.mark.parametrize("option", ["--server vllm", "--proxy"])
def test_update_without_another_pod_drains_briefly_unless_asked(inject, alone, healthy, option):
    output = inject(alone, option)

    assert grace_s(output) == 30 + 30
    assert "--drain-timeout defaults to 30s" in output.errors
    assert inject(output.text, option).text == output.text
    for other in (inject(healthy, option), inject(alone, f"{option} --drain-timeout=15m")):
        assert grace_s(other) == 900 + 30
        assert "defaults to" not in other.errors


@pytest.mark.parametrize(("strategy", "drain_s"), [("Recreate", 30), ("RollingUpdate", 1200)])
def test_own_timeout_of_the_server_lengthens_no_outage(inject, strategy, drain_s):
    before = workload(server(args=["--shutdown-timeout=1200"]))

    output = inject([merge(before, {"spec": {"strategy": {"type": strategy}}})])

    assert grace_s(output) == drain_s + 30


@pytest.mark.parametrize(("sleep_s", "own_s", "timeout_s"), [(25, 30, 30), (100, 120, 105)])
def test_short_drain_keeps_the_sleep_and_the_time_after_sigterm(inject, sleep_s, own_s, timeout_s):
    sleeper = server(lifecycle={"preStop": {"sleep": {"seconds": sleep_s}}})
    before = workload(sleeper, terminationGracePeriodSeconds=own_s)

    output = inject([merge(before, {"spec": {"strategy": {"type": "Recreate"}}})])

    paths = [c["lifecycle"]["preStop"]["httpGet"]["path"] for c in output.pod["containers"]]
    assert paths == [
        f"/hpa/prestop?timeout={timeout_s}&delay={sleep_s}",
        f"/hpa/prestop?timeout={timeout_s}&own=true&delay={sleep_s}",
    ]
    assert (grace_s(output), output.warnings) == (timeout_s + own_s, "")
    assert inject(output.text).text == output.text


@pytest.mark.parametrize(("strategy", "drain_s"), [("Recreate", 30), ("RollingUpdate", 900)])
def test_strategy_is_that_of_the_patched_workload(inject, strategy, drain_s):
    output = inject([deployment()], patch={"spec": {"strategy": {"type": strategy}}})

    assert grace_s(output) == drain_s + 30


@pytest.mark.parametrize(
    ("maximum", "controller", "stop_grace"),
    [(1, {}, "65s"), (2, {}, "900s"), (1, {"stopGrace": "10m"}, "10m")],
)
def test_full_mode_shortens_the_drain_to_what_its_schedule_needs(
    inject, maximum, controller, stop_grace
):
    config = CONFIG | {"replicas": {"min": 1, "max": maximum}, "controller": controller}

    output = inject([stateful_set()], config=config)

    assert f'"stopGrace": "{stop_grace}"' in output.only("ConfigMap")["data"]["configuration.json"]
    assert "stopGrace" not in output.warnings


@pytest.mark.parametrize("minimum", [1, 2])
def test_workload_that_scales_keeps_the_long_drain_for_its_scale_downs(inject, minimum):
    output = inject([stateful_set(), hpa(minimum)], "--server vllm")

    assert grace_s(output) == 900 + 30
    assert ("At a count of 1" in output.errors) == (minimum == 1)


def test_placeholder_in_the_strategy_is_accepted(inject):
    strategy = {"rollingUpdate": {"maxUnavailable": "${UNAVAILABLE}"}}

    assert inject([deployment(strategy=strategy)]).warnings == ""


def test_full_mode_refuses_a_stateful_set_that_recreates_all_members(inject):
    output = inject([stateful_set(updateStrategy={"type": "Recreate"})], config=CONFIG)

    assert (output.code, output.text) == (2, "")
    assert "no peer can take their state" in output.errors
    assert inject([stateful_set(updateStrategy={"type": "OnDelete"})], config=CONFIG).code == 0
