"""The warning for an update that leaves no pod to serve during the drain."""

import pytest

from springtide.wire.k8s.controllers.fields import merge
from tests.support.builders.charts import CONFIG, autoscaler, server, workload

NO_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
TARGET = {"kind": "StatefulSet", "name": "chat"}


def deployment(**spec):
    return merge(workload(), {"spec": spec})


def stateful_set(**spec):
    return deployment(**spec) | {"kind": "StatefulSet"}


def hpa(minimum):
    return autoscaler(scaleTargetRef=TARGET, minReplicas=minimum, metrics=[{"type": "External"}])


def scaled_object(minimum):
    return autoscaler("ScaledObject", scaleTargetRef=TARGET, minReplicaCount=minimum)


@pytest.mark.parametrize(
    ("alone", "healthy"),
    [
        ([stateful_set()], [deployment()]),
        ([stateful_set(replicas=1)], [stateful_set(replicas=2)]),
        ([stateful_set(), hpa(1)], [stateful_set(), hpa(2)]),
        ([stateful_set(), scaled_object(0)], [stateful_set(), scaled_object(2)]),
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
def test_update_without_another_pod_is_named_with_its_time_and_flag(inject, alone, healthy, option):
    warnings = inject(alone, option).warnings

    assert "no pod is ready for up to 900 s" in warnings
    assert "--drain-timeout=30s" in warnings
    assert "(outage)" not in inject(healthy, option).warnings
    assert "(outage)" not in inject(alone, f"{option} --drain-timeout=30s").warnings


@pytest.mark.parametrize(
    ("args", "option", "time_s"),
    [([], "--drain-timeout=31s", 31), (["--shutdown-timeout=1200"], "", 1200)],
)
def test_time_is_that_of_the_printed_hook(inject, args, option, time_s):
    output = inject([workload(server(args=args), kind="StatefulSet")], f"--server vllm {option}")

    assert f"up to {time_s} s" in output.warnings


@pytest.mark.parametrize("minimum", [1, 2])
def test_full_mode_takes_the_count_from_its_configuration(inject, minimum):
    config = CONFIG | {"replicas": {"min": minimum, "max": 8}}

    assert ("(outage)" in inject([stateful_set()], config=config).warnings) is (minimum == 1)


def test_placeholder_in_the_strategy_is_accepted(inject):
    strategy = {"rollingUpdate": {"maxUnavailable": "${UNAVAILABLE}"}}

    assert inject([deployment(strategy=strategy)]).warnings == ""


def test_full_mode_refuses_a_stateful_set_that_recreates_all_members(inject):
    output = inject([stateful_set(updateStrategy={"type": "Recreate"})], config=CONFIG)

    assert (output.code, output.text) == (2, "")
    assert "no peer can take their state" in output.errors
    assert inject([stateful_set(updateStrategy={"type": "OnDelete"})], config=CONFIG).code == 0
