"""Access control and query limits of the UI server."""

import pytest
from starlette.testclient import TestClient

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import PageStatus, ReportBuilder
from springtide.apps.ui.server import build_application
from springtide.apps.ui.what_if import MANIFEST_BYTES_MAX
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput


@pytest.fixture
def client():
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    feed = ReportFeed(builder, PageStatus(source="test", read_s=0))
    feed.close()
    return TestClient(build_application(feed, "secret"), base_url="http://localhost:8000")


@pytest.mark.parametrize(
    "path", ["/?", "/events?", "/job?name=Job/a/b&", "/what-if?size=cpu=1&count=1&"]
)
def test_every_endpoint_needs_the_token_and_a_loopback_host(client, path):
    assert client.get(f"{path}token=secret").status_code == 200
    assert client.get(path).status_code == 403
    assert client.get(f"{path}token=sécret").status_code == 403
    assert client.get(f"{path}token=secret", headers={"Host": "other.test"}).status_code == 400


@pytest.mark.parametrize("count", ["0", "10001", "many"])
def test_the_number_of_what_if_pods_is_limited(client, count):
    response = client.get(f"/what-if?token=secret&size=cpu=1&count={count}")

    assert response.status_code == 400
    assert "count" in response.text


def test_manifest_needs_the_token_and_has_a_size_limit(client):
    manifest = (
        b"apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: a}]}"
    )
    padded = manifest.ljust(MANIFEST_BYTES_MAX + 1)

    assert client.post("/what-if?token=secret", content=manifest).json()["plan"]["pending"] == 1
    assert client.post("/what-if", content=manifest).status_code == 403
    assert client.post("/what-if?token=secret", content=padded).status_code == 413
    assert client.post("/what-if?token=secret", content=iter([padded])).status_code == 413


def test_unknown_section_is_rejected(client):
    response = client.get("/events?token=secret&sections=usage,plans")

    assert (response.status_code, "'plans' is unknown" in response.text) == (400, True)
