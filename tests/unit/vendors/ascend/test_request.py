"""Parsing of Ascend requests."""

import pytest

from springtide.engine.devices.score import ScoreWeights
from springtide.model.rejection import Rejection
from springtide.vendors.ascend import FAMILY, Ascend, AscendPodRequest, config_from
from tests.support.builders.ascend import DEVICE_POLICY, SOFT, container, pod, pod_request

Limits = dict[str, str | int]


def test_a_request_has_memory_cores_and_its_chip() -> None:
    parsed = pod_request(pod(container(count=1, memory=20000, core=30), annotations=SOFT))

    (request,) = parsed.all_requests()
    assert (request.count, request.memory_mib, request.cores) == (1, 20000, 30)
    assert request.chip.common_word == "Ascend910B3"
    assert parsed.is_soft


def test_containers_without_chips_keep_their_position() -> None:
    parsed = pod_request(
        pod(container("a"), container("b", count=1), init=[container("i", count=2)])
    )

    assert [len(requests or ()) for requests in parsed.requests] == [1, 0, 1]
    assert parsed.init_count == 1


def test_one_container_may_request_several_chip_types() -> None:
    both = {"huawei.com/Ascend910B3": 1, "huawei.com/Ascend310P": 2}

    parsed = pod_request(pod(container(**both)))

    assert {request.chip.common_word: request.count for request in parsed.all_requests()} == {
        "Ascend910B3": 1,
        "Ascend310P": 2,
    }


@pytest.mark.parametrize("limits", [{}, {"count": 0}, {"memory": 16384}, {"nvidia.com/gpu": 1}])
def test_pod_without_chips_has_no_request(limits: Limits) -> None:
    assert FAMILY.parse_pod_request(pod(container(**limits))) is None


@pytest.mark.parametrize(
    ("limits", "resource"),
    [
        ({"count": "500m"}, "huawei.com/Ascend910B3"),
        ({"count": "-1"}, "huawei.com/Ascend910B3"),
        ({"count": "3000000000"}, "huawei.com/Ascend910B3"),
        ({"count": 1, "memory": "16Gi"}, "huawei.com/Ascend910B3-memory"),
        ({"count": 1, "memory": "1.5"}, "huawei.com/Ascend910B3-memory"),
        ({"count": 1, "core": "2147483648"}, "huawei.com/Ascend910B3-core"),
    ],
)
def test_invalid_quantity_is_rejected(limits: Limits, resource: str) -> None:
    rejection = FAMILY.parse_pod_request(pod(container("odd", **limits), annotations=SOFT))

    assert isinstance(rejection, Rejection)
    assert f"container odd requests {resource}: " in rejection.text
    assert rejection.is_unresolvable


def test_memory_factor_multiplies_the_request() -> None:
    chip = {
        "commonWord": "X",
        "resourceName": "x/n",
        "resourceMemoryName": "x/m",
        "memoryFactor": 4,
    }
    family = Ascend(config_from({"vnpus": {"configs": [chip]}}))

    parsed = family.parse_pod_request(pod(container(**{"x/n": 1, "x/m": 1000})))

    too_much = family.parse_pod_request(pod(container(**{"x/n": 1, "x/m": 2**29})))

    assert isinstance(parsed, AscendPodRequest)
    assert parsed.all_requests()[0].memory_mib == 4000
    assert isinstance(too_much, Rejection)


def test_id_annotations_apply_per_chip_type() -> None:
    annotations = {"hami.io/use-Ascend910B3-uuid": "a, b", "hami.io/no-use-Ascend910A-uuid": "c"}

    (request,) = pod_request(pod(container(count=1), annotations=annotations)).all_requests()

    assert (request.use_ids, request.avoid_ids) == (("a", "b"), None)
    assert pod_request(pod(container(count=1), annotations=annotations)).names_devices
    assert not pod_request(pod(container(count=1))).names_devices


def test_policies_come_from_annotations_over_flags() -> None:
    family = Ascend(node_policy="spread", device_policy="binpack")
    annotations = {
        DEVICE_POLICY: "mutex",
        "hami.io/device-scoring-weights": "slot=1,core=0,memory=3",
    }

    parsed = pod_request(pod(container(count=1), annotations=annotations), family=family)

    assert (parsed.node_policy, parsed.device_policy) == ("spread", "mutex")
    assert parsed.weights == ScoreWeights(slot=1, core=0, memory=3)


def test_invalid_weights_are_rejected() -> None:
    annotations = {"hami.io/device-scoring-weights": "slot=1"}

    rejection = FAMILY.parse_pod_request(pod(container(count=1), annotations=annotations))

    assert isinstance(rejection, Rejection)
    assert "invalid hami.io/device-scoring-weights annotation" in rejection.text


def test_parsed_annotations_are_relevant_to_pod_classes() -> None:
    keys = FAMILY.relevant_annotations()

    assert {"huawei.com/vnpu-mode", "hami.io/use-Ascend910C-uuid", DEVICE_POLICY} <= keys
