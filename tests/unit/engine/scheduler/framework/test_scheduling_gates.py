"""SchedulingGates reports gates in spec order."""

from springtide.engine.scheduler.framework.scheduling_gates import pre_enqueue
from springtide.model.pod import PodSpec
from tests.support.harness.filter_plugins import unresolvable


def test_a_pod_with_gates_is_kept_out_of_the_queue() -> None:
    gated = pre_enqueue(PodSpec(scheduling_gates=("wait", "example.com/quota")))

    reason = "waiting for scheduling gates: [wait example.com/quota]"
    assert gated == unresolvable("SchedulingGates", reason)


def test_pod_without_gates_is_enqueued() -> None:
    assert pre_enqueue(PodSpec()) is None
