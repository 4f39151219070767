"""Integer resource requests of containers."""

import pytest

from springtide.base.quantity import from_int, parse
from springtide.engine.devices.requests import admit_containers, read_amount, with_amount
from springtide.model.pod import Container, PodSpec
from springtide.model.rejection import Rejection


def requesting(text: str) -> Container:
    return Container(name="main", limits=(("x/mem", parse(text)),))


@pytest.mark.parametrize(("text", "expected"), [("5", 5), ("0", 0), ("1k", 1000), ("2000m", 2)])
def test_a_whole_number_is_read_however_it_is_spelled(text: str, expected: int) -> None:
    assert read_amount(requesting(text), "x/mem", family="X") == expected


@pytest.mark.parametrize("text", ["-1", "500m", "16Gi", "9"])
def test_invalid_amounts_are_rejected(text: str) -> None:
    result = read_amount(requesting(text), "x/mem", family="X", maximum=8)

    assert isinstance(result, Rejection)
    assert result.reasons == (
        f"container main requests x/mem: {text}; expected an integer from 0 to 8",
    )


def test_the_remedy_for_bytes_is_named() -> None:
    result = read_amount(requesting("16Gi"), "x/mem", family="X")

    assert isinstance(result, Rejection)
    assert result.detail == "the unit is MiB; use 16384"


def test_unnamed_or_absent_resource_has_no_amount() -> None:
    assert read_amount(requesting("1"), "", family="X") is None
    assert read_amount(requesting("1"), "x/other", family="X") is None


def test_limit_takes_precedence_over_request() -> None:
    both = Container(
        name="c", limits=(("x", from_int(1)),), requests=(("x", from_int(2)), ("y", from_int(3)))
    )

    assert read_amount(both, "x", family="X") == 1
    assert read_amount(both, "y", family="X") == 3


def test_an_amount_is_set_in_limits_and_requests_alike() -> None:
    container = with_amount(requesting("1"), "x/mem", 7)

    assert container.limits == container.requests == (("x/mem", from_int(7)),)


def test_the_first_denied_container_denies_the_spec() -> None:
    spec = PodSpec(
        containers=(Container(name="app"),),
        init_containers=(Container(name="a"), Container(name="b")),
    )

    def admit(container: Container) -> Container | Rejection:
        is_denied = container.name in {"b", "app"}
        return Rejection(rule="X", reasons=(container.name,)) if is_denied else container

    result = admit_containers(spec, admit)

    assert isinstance(result, Rejection)
    assert result.text == "b"
    assert admit_containers(spec, lambda container: container) is spec
