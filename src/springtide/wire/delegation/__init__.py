"""Delegated authentication and authorization for an aggregated API server.

`front_proxy` handles request header authentication, and `reviews` TokenReview and
SubjectAccessReview. The TLS layer must verify the front proxy's certificate.
"""

from springtide.wire.delegation.front_proxy import (
    CONFIG_MAP_PATH,
    FrontProxy,
    read_front_proxy,
    user_from_headers,
)
from springtide.wire.delegation.reviews import (
    ACCESS_REVIEWS_PATH,
    MASTERS,
    TOKEN_REVIEWS_PATH,
    AccessAttributes,
    AccessDecision,
    UserInfo,
    access_review,
    read_access_review,
    read_token_review,
    token_review,
)

__all__ = [
    "ACCESS_REVIEWS_PATH",
    "CONFIG_MAP_PATH",
    "MASTERS",
    "TOKEN_REVIEWS_PATH",
    "AccessAttributes",
    "AccessDecision",
    "FrontProxy",
    "UserInfo",
    "access_review",
    "read_access_review",
    "read_front_proxy",
    "read_token_review",
    "token_review",
    "user_from_headers",
]
