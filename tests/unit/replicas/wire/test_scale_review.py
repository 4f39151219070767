"""Decoding of AdmissionReviews for scale changes."""

import pytest

from springtide.replicas.wire.scale_review import ScaledWorkloadRef, ScaleReview, read_scale_review
from springtide.wire.admission import MalformedReviewError
from springtide.wire.errors import MalformedObjectError
from tests.support.builders.admission_reviews import hpa_review, review, scale_review

CHAT = ScaledWorkloadRef(kind="StatefulSet", namespace="game", name="chat")


def summary(decoded: ScaleReview) -> tuple[ScaledWorkloadRef | None, int | None, int]:
    return decoded.workload, decoded.before, decoded.after


def test_scale_review_has_the_user_and_replica_counts() -> None:
    decoded = read_scale_review(scale_review(12, 8, user="somebody", groups=("a", "b")))

    assert summary(decoded) == (CHAT, 12, 8)
    assert (decoded.user, decoded.groups, decoded.review.uid) == ("somebody", ("a", "b"), "r1")
    assert decoded.autoscaler == ""


def test_omitted_replicas_are_zero_in_a_scale_and_one_in_a_workload() -> None:
    emptied = read_scale_review(scale_review(12, 0))
    defaulted = read_scale_review(
        review("deployments", name="web", old={"spec": {"replicas": 4}}, new={"spec": {}})
    )

    assert summary(emptied) == (CHAT, 12, 0)
    web = ScaledWorkloadRef(kind="Deployment", namespace="game", name="web")
    assert summary(defaulted) == (web, 4, 1)
    assert web.resource == "deployments"


def test_hpa_review_resolves_to_its_scale_target() -> None:
    lowered = read_scale_review(hpa_review(8, before=40))
    created = read_scale_review(hpa_review(8))
    retargeted = read_scale_review(hpa_review(8, before=40, target="lobby"))

    assert summary(lowered) == (CHAT, 40, 8)
    assert lowered.autoscaler == "scaler"
    assert summary(created) == (CHAT, None, 8)
    assert summary(retargeted) == (
        ScaledWorkloadRef(kind="StatefulSet", namespace="game", name="lobby"),
        None,
        8,
    )


@pytest.mark.parametrize(
    "data",
    [
        review("pods", name="a", old={}, new={}),
        review("statefulsets", name="a", old={"spec": {"replicas": 3}}, new=None, operation="DELETE"),
        review("statefulsets", name="a", old=None, new={"spec": {"replicas": 3}}, operation="CREATE"),
        hpa_review(8, kind="Rollout", version="argoproj.io/v1alpha1"),
        hpa_review(8, version="other.io/v1"),
        hpa_review(8, before=40, subresource="status"),
    ],
    ids=["another resource", "a deletion", "a creation", "another kind", "another group", "a status"],
)  # fmt: skip
def test_unrelated_reviews_have_no_workload(data: bytes) -> None:
    assert read_scale_review(data).workload is None


@pytest.mark.parametrize("data", [b"", b"{}", b"[]", b'{"kind": "AdmissionReview"}', b"\xff"])
def test_malformed_review_is_rejected(data: bytes) -> None:
    with pytest.raises(MalformedReviewError):
        read_scale_review(data)


@pytest.mark.parametrize(
    "data",
    [
        review("statefulsets", name="a", old={"spec": {"replicas": "x"}}, new={"spec": {}}),
        hpa_review(8, target=""),
    ],
)
def test_review_with_a_malformed_object_is_rejected(data: bytes) -> None:
    with pytest.raises(MalformedObjectError):
        read_scale_review(data)
