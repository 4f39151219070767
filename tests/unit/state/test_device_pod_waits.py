"""Which waits of pods for a node are timed, and from when."""

from itertools import pairwise

import pytest
from msgspec.structs import replace

from springtide.model.capacity_request import CONSUME_ANNOTATIONS
from springtide.state.devices.waits import DevicePodWaits
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import pod

FAMILIES = families_of(DecodedInput(), PlacementPolicies()).values()
SHARE = pod(gpumem=1000)


def with_spec(**fields):
    return replace(SHARE, spec=replace(SHARE.spec, **fields))


def last_waits(*minutes):
    waits = DevicePodWaits()
    for minute, pods in enumerate(minutes):
        longest_s = waits.observe(pods, FAMILIES, {"ours"}, minute * 60)
    return longest_s


@pytest.mark.parametrize("scheduler", ["ours", "default-scheduler"])
def test_a_share_is_timed_whether_or_not_the_webhook_saw_it(scheduler):
    first = with_spec(scheduler_name=scheduler)

    assert last_waits([first], [first, pod("later", gpu=1)]) == {SHARE.namespace: 60}


@pytest.mark.parametrize(
    "other",
    [
        pod(cpu=1),
        replace(SHARE, node_name="a"),
        replace(SHARE, phase="Failed"),
        replace(SHARE, is_terminating=True),
        replace(SHARE, annotations={CONSUME_ANNOTATIONS[0]: "booking"}),
        with_spec(scheduler_name="volcano"),
        with_spec(priority=-1),
    ],
)
def test_a_pod_that_needs_no_device_now_is_not_timed(other):
    assert last_waits([other], [other]) == {}


def test_a_wait_begins_when_the_gate_opens():
    gated = with_spec(scheduling_gates=("kueue.x-k8s.io/admission",))

    assert last_waits([gated], [gated], [SHARE], [SHARE]) == {SHARE.namespace: 60}


def test_overlapping_short_waits_do_not_add_up():
    pods = [pod(f"job-{index}", gpu=1) for index in range(30)]

    assert last_waits(*pairwise(pods)) == {SHARE.namespace: 60}
