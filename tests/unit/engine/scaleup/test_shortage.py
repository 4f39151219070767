"""Details of insufficient-resource rejections."""

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.shortage import describe_shortage
from springtide.model.rejection import Rejection
from tests.support.builders.records import pod


def refusal(*reasons: str) -> Rejection:
    return Rejection(rule="NodeResourcesFit", reasons=reasons)


def test_a_shortage_says_what_was_asked_and_what_is_free() -> None:
    wanted = PodClassifier({}).classify(pod(cpu="12500m", memory="64Gi"))
    free = {"cpu": 7900, "memory": 31233 << 20}

    text = describe_shortage(refusal("Insufficient cpu", "Insufficient memory"), wanted, free)

    assert text == "12500m cpu requested, 7900m free, 64Gi memory requested, 31233Mi free"


def test_a_resource_that_the_node_lacks_is_free_zero_times() -> None:
    wanted = PodClassifier({}).classify(pod(others={"example.com/dongle": 2}))

    text = describe_shortage(refusal("Insufficient example.com/dongle"), wanted, {})

    assert text == "2 example.com/dongle requested, 0 free"


def test_a_node_full_of_pods_has_no_numbers() -> None:
    wanted = PodClassifier({}).classify(pod())

    assert describe_shortage(refusal("Too many pods"), wanted, {}) == ""
