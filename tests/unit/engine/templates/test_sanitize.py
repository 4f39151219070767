"""Removal of node-specific state from templates."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.templates.sanitize import REMOVED_TAINTS, sanitize_node
from tests.support.builders.records import cards, node


@pytest.mark.parametrize(
    "key",
    [
        *sorted(REMOVED_TAINTS),
        "startup-taint.cluster-autoscaler.kubernetes.io/cni",
        "status-taint.cluster-autoscaler.kubernetes.io/draining",
        "ignore-taint.cluster-autoscaler.kubernetes.io/old",
    ],
)
def test_transient_taints_are_removed(key: str) -> None:
    origin = node(taints=[Taint(key=key), Taint(key="gpu", value="a10")])

    assert sanitize_node(origin, "new").taints == (Taint(key="gpu", value="a10"),)


@pytest.mark.parametrize(
    "key", ["gpu", "node.kubernetes.io/out-of-service", "my.startup-taint.example.com/x"]
)
def test_permanent_taints_are_kept(key: str) -> None:
    origin = node(taints=[Taint(key=key, effect="NoExecute")])

    assert sanitize_node(origin, "new").taints == origin.taints


def test_ignored_taints_are_removed() -> None:
    origin = node(taints=[Taint(key="recycle"), Taint(key="recycle/x")])

    assert sanitize_node(origin, "new", ignored_taints=("recycle",)).taints == (
        Taint(key="recycle/x"),
    )


def test_labels_stay_but_for_the_hostname() -> None:
    origin = node("old", labels={"kubernetes.io/hostname": "old", "zone": "a"})

    assert sanitize_node(origin, "new").labels == {
        "kubernetes.io/hostname": "new",
        "zone": "a",
        "cluster-autoscaler.kubernetes.io/template-node": "true",
    }


def test_new_node_has_no_identity_and_is_ready() -> None:
    origin = node("old", provider_id="cloud://old", is_ready=False, is_unschedulable=True)

    fresh = sanitize_node(origin, "new")

    assert (fresh.name, fresh.uid, fresh.provider_id, fresh.created) == ("new", "", "", "")
    assert fresh.is_ready
    assert not fresh.is_unschedulable


def test_capacity_and_annotations_are_kept_as_they_are() -> None:
    origin = node(others={"example.com/x": 3}, cards=cards(1), annotations={"a": "b"})

    fresh = sanitize_node(origin, "new")

    assert (fresh.capacity, fresh.allocatable) == (origin.capacity, origin.allocatable)
    assert fresh.annotations == origin.annotations
