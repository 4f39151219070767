"""A dry run distinguishes admission verdicts from failures to get one."""

import asyncio
import json

import pytest

from springtide.edge.cluster.errors import ClusterError, ForbiddenError
from springtide.edge.kube.dry_run import dry_run_pod
from springtide.edge.kube.transport import ApiResponse


class Transport:
    def __init__(self, status, message):
        body = json.dumps({"message": message}).encode() if message else b"<html>"
        self.response = ApiResponse(status=status, body=body)

    async def send(self, request):
        assert request.query == (("dryRun", "All"),)
        return self.response


def submit(status, message):
    return asyncio.run(dry_run_pod(Transport(status, message), {"metadata": {"namespace": "ml"}}))


@pytest.mark.parametrize(
    ("status", "message"),
    [
        (403, 'pods "p" is forbidden: exceeded quota'),
        (422, 'Pod "p" is invalid: spec'),
        (500, 'admission webhook "a" denied the request: no'),
    ],
)
def test_rejection_is_returned(status, message):
    assert submit(status, message).rejection == message


@pytest.mark.parametrize(
    ("status", "message", "error"),
    [
        (403, 'User "u" cannot create resource "pods" in API group ""', ForbiddenError),
        (403, "", ForbiddenError),
        (401, "Unauthorized", ForbiddenError),
        (500, 'failed calling webhook "a"', ClusterError),
        (429, "slow down", ClusterError),
        (200, "", ClusterError),
    ],
)
def test_response_without_a_verdict_raises(status, message, error):
    with pytest.raises(error):
        submit(status, message)
