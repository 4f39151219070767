"""Toleration matching."""

import pytest

from springtide.base.taints import Taint, Toleration, first_untolerated, tolerates

USER1 = Taint(key="dedicated", value="user1")
USER2 = Taint(key="dedicated", value="user2")
FOO = Taint(key="foo", value="bar")
SLA = Taint(key="sla", value="950")


def tolerating(
    key: str = "", operator: str = "", value: str = "", effect: str = "NoSchedule"
) -> Toleration:
    return Toleration(key=key, operator=operator, value=value, effect=effect)


TOLERATES_USER1 = tolerating("dedicated", "Equal", "user1")
TOLERATES_USER2 = tolerating("dedicated", "Equal", "user2")
TOLERATES_FOO = tolerating("foo", "Exists")

VECTORS = {
    "no toleration": ([USER1], [], None, 0),
    "equal value": ([USER1], [TOLERATES_USER1], None, None),
    "different value": ([USER2], [TOLERATES_USER1], None, 0),
    "Exists with the key": ([FOO], [TOLERATES_FOO], None, None),
    "both taints tolerated": ([USER2, FOO], [TOLERATES_USER2, TOLERATES_FOO], None, None),
    "different effect": ([FOO], [tolerating("foo", "Equal", "bar", "PreferNoSchedule")], None, 0),
    "toleration without an effect": ([FOO], [tolerating("foo", "Equal", "bar", "")], None, None),
    "PreferNoSchedule taint": (
        [Taint(key="dedicated", value="user1", effect="PreferNoSchedule")],
        [],
        None,
        None,
    ),
    "Exists without a key": (
        [Taint(key="x", value="1", effect="NoExecute")],
        [Toleration(operator="Exists")],
        None,
        None,
    ),
    "Gt with a greater taint value": ([SLA], [tolerating("sla", "Gt", "900")], True, None),
    "Lt with a greater taint value": ([SLA], [tolerating("sla", "Lt", "900")], True, 0),
    "Gt without the feature gate": ([SLA], [tolerating("sla", "Gt", "900")], False, 0),
    "Gt with a leading zero": (
        [Taint(key="sla", value="0950")],
        [tolerating("sla", "Gt", "900")],
        True,
        0,
    ),
    "second taint not tolerated": ([USER1, FOO], [TOLERATES_USER1], None, 1),
}


@pytest.mark.parametrize("name", VECTORS)
def test_the_first_untolerated_taint_is_found(name: str) -> None:
    taints, tolerations, numeric, expected = VECTORS[name]

    index = first_untolerated(taints, tolerations, numeric=bool(numeric))

    assert index == expected


@pytest.mark.parametrize(
    "value", ["+900", "0900", " 900", "900 ", "", "9e2", "-0", "9223372036854775808", "٩"]
)
def test_a_number_that_is_not_canonical_tolerates_nothing(value: str) -> None:
    toleration = tolerating("sla", "Gt", value)

    assert not tolerates(toleration, SLA, numeric=True)


@pytest.mark.parametrize(
    ("operator", "value", "expected"),
    [("Gt", "-1", True), ("Lt", "-1", False), ("Lt", "951", True), ("Gt", "950", False)],
)
def test_taint_value_is_the_left_operand(
    operator: str,
    value: str,
    expected: bool,  # noqa: FBT001 - a column of the table above
) -> None:
    toleration = tolerating("sla", operator, value)

    assert tolerates(toleration, SLA, numeric=True) is expected


def test_an_unknown_operator_tolerates_nothing() -> None:
    toleration = tolerating("foo", "exists")

    assert not tolerates(toleration, FOO)
