"""Endpoint definitions of the guard."""

from typing import Any, Final

from springtide.edge.serving import OVERLOAD_RESPONSES
from springtide.wire.openapi import Content, Endpoint

VALIDATE: Final = Endpoint(
    method="POST",
    path="/validate",
    summary="Review a replica change",
    description="An AdmissionReview of admission.k8s.io, v1 or v1beta1.",
    body=Content(body_type=dict[str, Any]),
    responses={200: Content(body_type=dict[str, Any]), **OVERLOAD_RESPONSES},
)
