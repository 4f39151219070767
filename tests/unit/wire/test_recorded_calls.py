"""Decoding of recorded kube-scheduler and kube-apiserver requests."""

from pathlib import Path

import pytest

from springtide.wire.admission import read_creation, read_review
from springtide.wire.extender import read_binding, read_filter_arguments
from springtide.wire.k8s import DecodeCache

CALLS = Path(__file__).parents[2] / "recorded" / "kube-extender-calls"
NODES = ["gpu-1", "gpu-2"]


def body(name: str) -> bytes:
    """Return the body of a recorded call."""
    return (CALLS / f"{name}.json").read_bytes()


@pytest.mark.parametrize("form", ["names", "nodes"])
def test_recorded_filter_call_is_decoded(form: str) -> None:
    candidates = read_filter_arguments(body(f"{form}-filter"), DecodeCache())

    assert candidates.pod.key == f"default/{form}"
    assert sorted(candidates.names) == NODES
    assert (candidates.objects is None) == (form == "names")


def test_recorded_bind_call_is_decoded() -> None:
    arguments = read_binding(body("bind"))

    assert (arguments.namespace, arguments.name) == ("default", "names")
    assert arguments.uid
    assert arguments.node in NODES


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
def test_recorded_review_is_decoded(version: str) -> None:
    review = read_review(body(f"review-{version}"))

    assert review.version == f"admission.k8s.io/{version}"
    assert review.is_creation
    assert read_creation(review, DecodeCache()).pod.key == "default/asking"
