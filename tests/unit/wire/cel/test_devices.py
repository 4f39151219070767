"""Device representation and caching in CEL selectors."""

import subprocess
import sys

import pytest

from springtide.base.quantity import parse
from springtide.model.resource_slices import DeviceProperties, DeviceSelectorError, VersionAttribute
from springtide.wire.cel import CelEvaluator

PLAIN = DeviceProperties(driver="a.com")


def device(**attributes: bool | int | str | VersionAttribute) -> DeviceProperties:
    return DeviceProperties(
        driver="a.com", attributes={f"a.com/{name}": value for name, value in attributes.items()}
    )


def test_one_expression_is_evaluated_per_device() -> None:
    evaluator = CelEvaluator()
    expression = 'device.attributes["a.com"].index == 1'

    results = [evaluator.matches(expression, device(index=index)) for index in (1, 2, 1)]

    assert results == [True, False, True]


def test_several_expressions_are_evaluated_on_one_device() -> None:
    evaluator, properties = CelEvaluator(), device(index=1)

    results = [
        evaluator.matches(f'device.attributes["a.com"].index == {index}', properties)
        for index in (1, 2, 1)
    ]

    assert results == [True, False, True]


def test_a_device_without_attributes_has_empty_domains() -> None:
    expression = 'device.attributes["a.com"].size() == 0 && device.capacity["a.com"].size() == 0'

    matches = CelEvaluator().matches(expression, PLAIN)

    assert matches


def test_allow_multiple_allocations_defaults_to_false() -> None:
    matches = CelEvaluator().matches("device.allowMultipleAllocations", PLAIN)

    assert not matches


def test_attributes_with_one_name_in_two_domains_are_distinct() -> None:
    properties = DeviceProperties(driver="a.com", attributes={"a.com/id": "x", "b.com/id": "y"})
    expression = 'device.attributes["a.com"].id == "x" && device.attributes["b.com"].id == "y"'

    matches = CelEvaluator().matches(expression, properties)

    assert matches


def test_a_capacity_is_compared_by_its_value() -> None:
    properties = DeviceProperties(driver="a.com", capacity={"a.com/memory": parse("40960Mi")})
    expression = 'device.capacity["a.com"].memory == quantity("40Gi")'

    matches = CelEvaluator().matches(expression, properties)

    assert matches


def test_whether_a_quantity_is_an_integer_depends_on_how_it_is_written() -> None:
    texts = ["1", "1000m", "1.5", "10e18", "-3"]

    results = [CelEvaluator().matches(f'quantity("{text}").isInteger()', PLAIN) for text in texts]

    assert results == [True, False, False, False, True]


def test_invalid_version_error_names_the_attribute() -> None:
    with pytest.raises(DeviceSelectorError) as caught:
        CelEvaluator().matches("true", device(firmware=VersionAttribute("1.0")))

    assert (
        str(caught.value)
        == 'attribute a.com/firmware: "1.0" is not a semantic version, such as 1.2.3'
    )


@pytest.mark.parametrize("text", ["a\0b", "\ud800"])
def test_nul_or_surrogate_error_names_the_attribute(text: str) -> None:
    with pytest.raises(DeviceSelectorError, match=r"attribute a\.com/model: "):
        CelEvaluator().matches("true", device(model=text))


@pytest.mark.parametrize("expression", ['"\ud800" == "a"', "", " ", "\0"])
def test_blank_or_unencodable_expression_is_rejected(expression: str) -> None:
    error = CelEvaluator().compile_error(expression)

    assert error is not None


def test_error_on_one_device_does_not_affect_the_next() -> None:
    evaluator = CelEvaluator()
    expression = 'device.attributes["a.com"].index == 1'
    with pytest.raises(DeviceSelectorError):
        evaluator.matches(expression, PLAIN)

    matches = evaluator.matches(expression, device(index=1))

    assert matches


@pytest.mark.exhaustive
def test_the_library_is_not_loaded_before_the_first_expression() -> None:
    script = (
        "import sys; from springtide.wire.cel import CelEvaluator; CelEvaluator();"
        "print('cel_expr_python' in sys.modules)"
    )

    process = subprocess.run([sys.executable, "-c", script], capture_output=True, check=True)

    assert process.stdout.decode().strip() == "False"


@pytest.mark.exhaustive
def test_invalid_pattern_writes_nothing_to_stderr() -> None:
    script = (
        "from springtide.wire.cel import CelEvaluator;"
        "print(CelEvaluator().compile_error('device.driver.matches(\"(\")'))"
    )

    process = subprocess.run([sys.executable, "-c", script], capture_output=True, check=True)

    assert "invalid matches argument" in process.stdout.decode()
    assert process.stderr == b""
