"""The labels and requirements of our NodeClaims."""

import pytest

from springtide.model.node_labels import KARPENTER_CAPACITY_TYPE, ZONE
from springtide.wire.providers.karpenter import claim_object
from tests.support.builders.pools import node_pool


def claim_of(*requirements, labels=()):
    pool = node_pool(*requirements)
    pool["metadata"]["uid"] = "uid"
    pool["spec"]["template"]["metadata"] = {"labels": dict(labels)}
    return claim_object(pool, {})


def test_label_of_the_pool_becomes_a_requirement():
    claim = claim_of(labels={KARPENTER_CAPACITY_TYPE: "on-demand"})

    term = {"key": KARPENTER_CAPACITY_TYPE, "operator": "In", "values": ["on-demand"]}
    assert term in claim["spec"]["requirements"]


@pytest.mark.parametrize(
    ("key", "terms", "value"),
    [
        ("node.kubernetes.io/team", [("In", "a", "b"), ("NotIn", "a")], "b"),
        ("tier", [("Gt", "3"), ("NotIn", "4"), ("Lte", "5")], "5"),
        ("tier", [("Gte", "0")], "0"),
        ("tier", [("Exists",)], "any"),
        ("tier", [("NotIn", "any")], "0"),
        ("tier", [("DoesNotExist",)], None),
        ("tier", [("Gt", "3"), ("Lt", "4")], None),
        (ZONE, [("In", "a", "b")], None),
        ("beta.kubernetes.io/arch", [("Exists",)], None),
    ],
)
def test_only_a_custom_key_gets_a_label_that_meets_all_of_its_requirements(key, terms, value):
    claim = claim_of(*((key, *term) for term in terms))

    assert claim["metadata"]["labels"].get(key) == value
