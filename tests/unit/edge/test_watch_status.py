"""What a watch's status logs."""

from springtide.edge.cluster import (
    ClusterUnreachableError,
    ForbiddenError,
    Interrupted,
    Resumed,
    WatchStatus,
)


def test_an_outage_is_logged_once_for_each_kind_of_failure():
    logged = []
    status = WatchStatus(
        "pods", log=lambda event, **fields: logged.append(fields.get("message", event))
    )
    cut, denied = ClusterUnreachableError("cut"), ForbiddenError("denied")

    for failures, error in enumerate([cut, cut, denied, denied], start=1):
        status.update(Interrupted(error, failures))
    status.update(Resumed())
    status.update(Interrupted(denied, 1))

    assert logged == ["cut", "denied", "resumed", "denied"]
