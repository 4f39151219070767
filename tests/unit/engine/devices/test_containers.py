"""A whole pod on one node, container by container."""

from springtide.engine.devices.containers import Grants, place_containers
from springtide.model.device import DeviceGrant
from springtide.model.rejection import Rejection

CAPACITY = 10


class FakeTrial:
    """A trial with one number: how much is left."""

    def __init__(self) -> None:
        self.free = CAPACITY


def fit(trial: FakeTrial, request: int) -> Grants | Rejection:
    if request > trial.free:
        return Rejection(rule="tank", reasons=(f"{request} of {trial.free}",))
    trial.free -= request
    return (DeviceGrant(device_id="tank", type="t", memory_mib=request, cores=0),)


def place(requests: list[int | None], *, init_count: int = 0) -> list[int] | str:
    result = place_containers(requests, init_count=init_count, new_trial=FakeTrial, fit=fit)
    if isinstance(result, Rejection):
        return result.text
    return [sum(grant.memory_mib for grant in grants) for grants in result]


def test_app_containers_fill_one_trial() -> None:
    assert place([6, 4]) == [6, 4]
    assert place([6, 5]) == "5 of 4"


def test_every_init_container_gets_a_fresh_trial() -> None:
    assert place([9, 8, 10], init_count=2) == [9, 8, 10]


def test_app_containers_ignore_init_container_usage() -> None:
    assert place([9, None, 10], init_count=1) == [9, 0, 10]


def test_containers_without_requests_keep_their_position() -> None:
    assert place([None, 3, None]) == [0, 3, 0]


def test_first_rejected_container_rejects_the_pod() -> None:
    assert place([11, 12], init_count=1) == "11 of 10"
