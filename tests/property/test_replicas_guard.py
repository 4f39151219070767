"""The guard never allows removing stateful replicas, and handles arbitrary input."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.engine.guard import (
    GuardReason,
    ReplicaChange,
    UnknownFloor,
    check_scale_down,
)
from springtide.replicas.wire.scale_review import read_scale_review
from springtide.wire.admission import MalformedReviewError
from springtide.wire.errors import MalformedObjectError
from tests.support.builders.admission_reviews import GROUPS

COUNTS = st.integers(0, 50)
FLOORS = st.one_of(
    COUNTS, st.builds(UnknownFloor, reason=st.just(GuardReason.FLOOR_UNKNOWN), why=st.text())
)
ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=5),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3)
    ),
    max_leaves=5,
)
OBJECTS = ANYTHING | st.fixed_dictionaries(
    {"spec": ANYTHING | st.fixed_dictionaries({}, optional={
        "replicas": ANYTHING,
        "maxReplicas": ANYTHING,
        "scaleTargetRef": ANYTHING | st.fixed_dictionaries({}, optional={
            "kind": st.just("StatefulSet") | ANYTHING,
            "name": ANYTHING,
            "apiVersion": st.just("apps/v1") | ANYTHING,
        }),
    })}
)  # fmt: skip
REQUESTS = st.fixed_dictionaries(
    {"uid": st.just("r1")},
    optional={
        "name": st.text(max_size=5),
        "operation": st.sampled_from(["CREATE", "UPDATE", "DELETE", "CONNECT"]),
        "resource": st.sampled_from(
            [{"group": group, "resource": name} for name, group in GROUPS.items()]
        ),
        "subResource": st.sampled_from(["", "scale", "status"]),
        "userInfo": ANYTHING | st.just({"username": "somebody", "groups": None}),
        "object": OBJECTS,
        "oldObject": OBJECTS,
    },
)


@pytest.mark.exhaustive
@given(before=COUNTS, after=COUNTS, floor=FLOORS)
def test_guard_rejects_only_scale_down_below_the_floor_or_with_unknown_floor(
    before: int, after: int, floor: int | UnknownFloor
) -> None:
    change = ReplicaChange(kind="StatefulSet", namespace="a", name="b", before=before, after=after)

    rejection = check_scale_down(change, floor)

    is_unsafe = after < before and (isinstance(floor, UnknownFloor) or after < floor)
    assert (rejection is not None) == is_unsafe


@given(request=REQUESTS | ANYTHING)
def test_any_review_is_parsed_or_rejected_as_malformed(request: Any) -> None:
    document = {
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "request": request,
    }

    try:
        parsed = read_scale_review(json.dumps(document).encode())
    except MalformedReviewError, MalformedObjectError:
        return

    assert parsed.review.uid
    assert parsed.workload is None or parsed.workload.kind in ("StatefulSet", "Deployment")
