"""The releases whose stored data must open, oldest first."""

from tests.compat.releases import (
    v0_1_0,
    v0_1_0_post1,
    v0_2_0,
    v0_2_0_post1,
    v0_3_0,
    v0_4_0,
    v0_5_0,
    v0_6_0,
    v0_7_0,
    v0_8_0,
)

RELEASES = (
    v0_1_0.RELEASE,
    v0_1_0_post1.RELEASE,
    v0_2_0.RELEASE,
    v0_2_0_post1.RELEASE,
    v0_3_0.RELEASE,
    v0_4_0.RELEASE,
    v0_5_0.RELEASE,
    v0_6_0.RELEASE,
    v0_7_0.RELEASE,
    v0_8_0.RELEASE,
)
