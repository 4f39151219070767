"""Details of insufficient-resource rejections."""

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.shortage import describe_shortage
from springtide.model.rejection import Rejection
from tests.support.builders.records import pod


def rejection(*reasons: str) -> Rejection:
    return Rejection(rule="NodeResourcesFit", reasons=reasons)


def test_shortage_shows_requested_and_free_amounts() -> None:
    pod_class = PodClassifier({}).classify(pod(cpu="12500m", memory="64Gi"))
    free = {"cpu": 7900, "memory": 31233 << 20}

    text = describe_shortage(rejection("Insufficient cpu", "Insufficient memory"), pod_class, free)

    assert text == "12500m cpu requested, 7900m free, 64Gi memory requested, 31233Mi free"


def test_missing_resource_is_shown_as_0_free() -> None:
    pod_class = PodClassifier({}).classify(pod(others={"example.com/dongle": 2}))

    text = describe_shortage(rejection("Insufficient example.com/dongle"), pod_class, {})

    assert text == "2 example.com/dongle requested, 0 free"


def test_a_node_full_of_pods_has_no_numbers() -> None:
    pod_class = PodClassifier({}).classify(pod())

    assert describe_shortage(rejection("Too many pods"), pod_class, {}) == ""
