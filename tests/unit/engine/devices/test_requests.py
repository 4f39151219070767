"""Integer resource requests of containers."""

import pytest

from springtide.base.quantity import from_int, parse
from springtide.engine.devices.requests import admit_containers, read_amount, with_amount
from springtide.model.pod import Container, PodSpec
from springtide.model.rejection import Rejection


def asking(text: str) -> Container:
    return Container(name="main", limits=(("x/mem", parse(text)),))


@pytest.mark.parametrize(("text", "expected"), [("5", 5), ("0", 0), ("1k", 1000), ("2000m", 2)])
def test_a_whole_number_is_read_however_it_is_spelled(text: str, expected: int) -> None:
    assert read_amount(asking(text), "x/mem", family="X") == expected


@pytest.mark.parametrize("text", ["-1", "500m", "16Gi", "9"])
def test_what_makes_no_sense_is_refused(text: str) -> None:
    answer = read_amount(asking(text), "x/mem", family="X", maximum=8)

    assert isinstance(answer, Rejection)
    assert answer.reasons == (
        f"container main requests x/mem: {text}; expected an integer from 0 to 8",
    )


def test_the_remedy_for_bytes_is_named() -> None:
    answer = read_amount(asking("16Gi"), "x/mem", family="X")

    assert isinstance(answer, Rejection)
    assert answer.detail == "the unit is MiB; use 16384"


def test_a_resource_without_a_name_is_never_asked() -> None:
    assert read_amount(asking("1"), "", family="X") is None
    assert read_amount(asking("1"), "x/other", family="X") is None


def test_a_limit_counts_before_a_request() -> None:
    both = Container(
        name="c", limits=(("x", from_int(1)),), requests=(("x", from_int(2)), ("y", from_int(3)))
    )

    assert read_amount(both, "x", family="X") == 1
    assert read_amount(both, "y", family="X") == 3


def test_an_amount_is_set_in_limits_and_requests_alike() -> None:
    container = with_amount(asking("1"), "x/mem", 7)

    assert container.limits == container.requests == (("x/mem", from_int(7)),)


def test_the_first_denied_container_denies_the_spec() -> None:
    spec = PodSpec(
        containers=(Container(name="app"),),
        init_containers=(Container(name="a"), Container(name="b")),
    )

    def denied(container: Container) -> Container | Rejection:
        is_denied = container.name in {"b", "app"}
        return Rejection(rule="X", reasons=(container.name,)) if is_denied else container

    answer = admit_containers(spec, denied)

    assert isinstance(answer, Rejection)
    assert answer.text == "b"
    assert admit_containers(spec, lambda container: container) is spec
