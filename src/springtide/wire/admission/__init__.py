"""Admission webhooks (`admission.k8s.io`, v1 and v1beta1): reviews of new and changed pods.

`review` decodes the request, `patch` builds the changes to the pod, and `response` encodes the
result. `api_schema` has the body types for the OpenAPI document.
"""

from springtide.wire.admission.patch import JsonPatch, add_environment, patch_resources
from springtide.wire.admission.response import FORBIDDEN, allow_response, deny_response
from springtide.wire.admission.review import (
    MalformedReviewError,
    PodCreation,
    PodReview,
    PodUpdate,
    read_creation,
    read_review,
    read_update,
)

__all__ = [
    "FORBIDDEN",
    "JsonPatch",
    "MalformedReviewError",
    "PodCreation",
    "PodReview",
    "PodUpdate",
    "add_environment",
    "allow_response",
    "deny_response",
    "patch_resources",
    "read_creation",
    "read_review",
    "read_update",
]
