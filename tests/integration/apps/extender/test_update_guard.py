"""Only those who may patch nodes may change the allocation of a stored pod."""

import pytest

from springtide.edge.cluster.errors import ForbiddenError
from springtide.wire.delegation import AccessAttributes, AccessDecision, UserInfo
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import FakeCluster, running_extender

ALLOCATED = "hami.io/vgpu-devices-allocated"
HELD = {ALLOCATED: "GPU-a,NVIDIA,1000,0:;"}


async def authorize(user: UserInfo, attributes: AccessAttributes) -> AccessDecision:
    assert attributes == AccessAttributes(verb="patch", resource="nodes")
    if user.name == "unreviewable":
        raise ForbiddenError("no access reviews")
    return AccessDecision(is_allowed="plugins" in user.groups)


def update(before, after, user="tenant", groups=()):
    request = {
        "uid": "1",
        "operation": "UPDATE",
        "kind": {"kind": "Pod"},
        "userInfo": {"username": user, "groups": groups},
        "oldObject": {"metadata": {"annotations": before}},
        "object": {"metadata": {"annotations": after}},
    }
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}


WITHOUT_OLD_POD = update(HELD, {})
del WITHOUT_OLD_POD["request"]["oldObject"]


@pytest.mark.sampled
@pytest.mark.real_time
@pytest.mark.parametrize(
    ("review", "denial"),
    [
        (update(None, HELD), f"annotation {ALLOCATED} is reserved"),
        (update(HELD, None), f"annotation {ALLOCATED} is reserved"),
        (update(HELD, {ALLOCATED: "GPU-a,NVIDIA,9000,0:;"}), f"annotation {ALLOCATED} is reserved"),
        (update({}, {"hami.io/bind-phase": "allocating"}), "hami.io/bind-phase is reserved"),
        (update({}, HELD, "unreviewable"), "no access reviews"),
        (WITHOUT_OLD_POD, "request.oldObject"),
        (update({}, HELD, groups=["plugins"]), ""),
        (update(HELD, {**HELD, "note": "x"}, "unreviewable"), ""),
        (update({"predicate-time": "1"}, {"predicate-time": "2"}), ""),
    ],
)
async def test_update_is_denied_only_if_a_user_changes_the_allocation(review, denial) -> None:
    cluster = MemoryCluster(FakeCluster().store)
    async with running_extender(cluster, authorize=authorize) as extender:
        response = (await extender.post("/webhook", review))["response"]

    assert response["allowed"] is (not denial)
    assert denial in response.get("status", {}).get("message", "")
    assert "patch" not in response
