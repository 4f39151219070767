"""TaintToleration and NodeUnschedulable cases.

Gt and Lt need a feature gate that is off, so tests/unit/base/test_taints.py tests their matching.
The message names no taint, as in 1.37; releases up to 1.34 named the first.
"""

from collections.abc import Sequence

import pytest

from springtide.base.taints import Taint, Toleration
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection
from tests.support.harness.filter_plugins import CAPACITY, filter_node, unresolvable

UNTOLERATED = unresolvable("TaintToleration", "node(s) had untolerated taint(s)")
CORDONED = unresolvable("NodeUnschedulable", "node(s) were unschedulable")


def taint(text: str) -> Taint:
    """Return a taint from `key=value:Effect`."""
    pair, effect = text.split(":")
    key, value = pair.split("=")
    return Taint(key=key, value=value, effect=effect)


def tolerate(key: str, operator: str = "Equal", value: str = "", effect: str = "") -> Toleration:
    return Toleration(key=key, operator=operator, value=value, effect=effect)


@pytest.mark.parametrize(
    ("taints", "tolerations", "expected"),
    [
        pytest.param(["dedicated=user1:NoSchedule"], [], UNTOLERATED, id="no toleration"),
        pytest.param(
            ["dedicated=user1:NoSchedule"],
            [tolerate("dedicated", "Equal", "user1", "NoSchedule")],
            None,
            id="equal value",
        ),
        pytest.param(
            ["dedicated=user2:NoSchedule"],
            [tolerate("dedicated", "Equal", "user1", "NoSchedule")],
            UNTOLERATED,
            id="different value",
        ),
        pytest.param(
            ["foo=bar:NoSchedule"],
            [tolerate("foo", "Exists", "", "NoSchedule")],
            None,
            id="Exists with the key",
        ),
        pytest.param(
            ["dedicated=user2:NoSchedule", "foo=bar:NoSchedule"],
            [tolerate("dedicated", "Equal", "user2"), tolerate("foo", "Exists")],
            None,
            id="both taints tolerated",
        ),
        pytest.param(
            ["foo=bar:NoSchedule"],
            [tolerate("foo", "Equal", "bar", "PreferNoSchedule")],
            UNTOLERATED,
            id="different effect",
        ),
        pytest.param(
            ["foo=bar:NoSchedule"],
            [tolerate("foo", "Equal", "bar")],
            None,
            id="toleration without an effect",
        ),
        pytest.param(["dedicated=user1:PreferNoSchedule"], [], None, id="PreferNoSchedule taint"),
        pytest.param(["x=1:NoExecute"], [tolerate("", "Exists")], None, id="Exists without a key"),
        pytest.param(
            ["sla=950:NoSchedule"],
            [tolerate("sla", "Gt", "900")],
            UNTOLERATED,
            id="Gt without the feature gate",
        ),
        pytest.param(
            ["a=1:NoSchedule", "b=1:NoExecute"],
            [tolerate("a", "Exists")],
            UNTOLERATED,
            id="second taint not tolerated",
        ),
        pytest.param(
            ["a=1:NoSchedule"],
            [tolerate("", "Exists", effect="NoExecute"), tolerate("a", "Exists")],
            None,
            id="a key beside none",
        ),
    ],
)
def test_hard_taints_must_all_be_tolerated(
    taints: Sequence[str], tolerations: Sequence[Toleration], expected: Rejection | None
) -> None:
    node = Node(name="node", taints=tuple(map(taint, taints)), allocatable=CAPACITY)

    assert filter_node(PodSpec(tolerations=tuple(tolerations)), node) == expected


@pytest.mark.parametrize(
    ("tolerations", "expected"),
    [
        pytest.param([], CORDONED, id="none"),
        pytest.param(
            [tolerate("node.kubernetes.io/unschedulable", "Exists")],
            None,
            id="of the unschedulable taint",
        ),
        pytest.param([tolerate("", "Exists")], None, id="of everything"),
        pytest.param(
            [tolerate("node.kubernetes.io/unschedulable", "Exists", effect="NoExecute")],
            CORDONED,
            id="of another effect",
        ),
    ],
)
def test_a_cordoned_node_takes_pods_that_tolerate_it(
    tolerations: Sequence[Toleration], expected: Rejection | None
) -> None:
    node = Node(name="node", is_unschedulable=True, allocatable=CAPACITY)

    assert filter_node(PodSpec(tolerations=tuple(tolerations)), node) == expected
