"""Cost limits of CEL selectors."""

import pytest

from springtide.model.resource_slices import DeviceProperties, DeviceSelectorError
from springtide.wire.cel import CelEvaluator

DEVICE = DeviceProperties(driver="a.com", attributes={f"a.com/a{i}": "x" * 64 for i in range(32)})
DOMAIN = 'device.attributes["a.com"]'


def doubled(times: int) -> str:
    """Return an expression that doubles a string this many times."""
    expression = f"t{times}.size() > 0"
    for index in range(times, 0, -1):
        expression = f"cel.bind(t{index}, t{index - 1} + t{index - 1}, {expression})"
    return f'cel.bind(t0, "abcdefgh", {expression})'


def nested(depth: int) -> str:
    """Return an expression that goes through ten numbers for each of ten numbers, and so on."""
    numbers = "[1, 2, 3, 4, 5, 6, 7, 8, 9, 10]"
    expression = "true"
    for index in range(depth):
        expression = f"{numbers}.all(n{index}, {expression})"
    return expression


def test_an_expression_of_ten_kibibytes_is_the_longest() -> None:
    longest = '"' + "a" * (10 * 1024 - 12) + '" != "a"'

    errors = [CelEvaluator().compile_error(longest + " " * extra) for extra in (3, 4)]

    assert errors == [None, "it is longer than 10240 bytes"]


def test_a_text_may_be_doubled_a_few_times() -> None:
    matches = CelEvaluator().matches(doubled(8), DEVICE)

    assert matches


def test_exponential_string_growth_is_too_expensive() -> None:
    error = CelEvaluator().compile_error(doubled(25))

    assert error == ("it is too expensive: it may build more than 10000000 characters")


def test_replacing_again_and_again_is_too_expensive() -> None:
    expression = '"a"' + '.replace("a", "aa")' * 20 + ".size() > 0"

    error = CelEvaluator().compile_error(expression)

    assert error is not None
    assert "too expensive" in error


def test_nested_loops_hit_the_iteration_limit() -> None:
    evaluator = CelEvaluator()

    matches = evaluator.matches(nested(3), DEVICE)
    with pytest.raises(DeviceSelectorError) as caught:
        evaluator.matches(nested(5), DEVICE)

    assert matches
    assert str(caught.value) == "it is too expensive: iteration limit exceeded"


@pytest.mark.parametrize(
    "expression",
    [
        f'{DOMAIN}.all(n, v, n.startsWith("a") && v.size() == 64)',
        f"{DOMAIN}.exists(n, {DOMAIN}.exists(m, n != m))",
        f'{DOMAIN}.map(n, n + "/" + n).join(",").size() > 0',
        f"{DOMAIN}.filter(n, n.size() > 2).map(n, [n, n]).size() > 0",
        "device.attributes.all(d, device.attributes[d].all(n, device.attributes[d][n].size() > 1))",
    ],
)
def test_iterating_over_all_attributes_is_not_too_expensive(expression: str) -> None:
    matches = CelEvaluator().matches(expression, DEVICE)

    assert matches


def test_alternatives_may_be_many() -> None:
    expression = " || ".join(f'device.driver == "{index}.com"' for index in range(200))

    matches = CelEvaluator().matches(expression, DEVICE)

    assert not matches


@pytest.mark.parametrize("expression", ["1" + " + 1" * 60 + " > 0", "(" * 60 + "true" + ")" * 60])
def test_too_deeply_nested_expression_is_rejected(expression: str) -> None:
    error = CelEvaluator().compile_error(expression)

    assert error is not None
    assert "recursion" in error
