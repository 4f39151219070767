"""Access control and query limits of the UI server."""

import pytest
from starlette.testclient import TestClient

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import PageStatus, ReportBuilder
from springtide.apps.ui.server import MANIFEST_BYTES_MAX, build_application
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from tests.support.builders import applied
from tests.support.builders.workloads import as_list
from tests.support.harness.file_page import page_client

ENDED = {"conditions": [{"type": "Complete", "status": "True"}], "succeeded": 1}
CLUSTER = [
    applied.node("a", 4),
    *applied.running(applied.job(name="train"), ["a"]),
    applied.stored(applied.job(name="done"), ENDED),
]


@pytest.fixture
def client(tmp_path):
    (tmp_path / "cluster.json").write_text(as_list(CLUSTER))
    with page_client(tmp_path / "cluster.json") as client:
        yield client


@pytest.mark.parametrize(
    "path",
    [
        "/?",
        "/events?",
        "/job?name=Job/a/b&",
        "/what-if?size=cpu=1&count=1&",
        "/what-if/plan?size=cpu=1&count=1&",
    ],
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
    assert response.text == "The count of pods must be a whole number from 1 to 10,000."


def test_an_amount_that_is_no_quantity_is_named_with_an_example(client):
    response = client.get("/what-if?token=secret&size=cpu=1,memory=8GB&count=1")

    assert response.status_code == 400
    assert response.text.endswith('"8GB" is not a quantity; use a value such as 500m or 16Gi.')


@pytest.mark.parametrize(
    ("name", "start"),
    [
        ("Job/default/train", "Job default/train has been scheduled"),
        ("default/train.job", "Job default/train has been scheduled"),
        ("default/train", "Job default/train has been scheduled"),
        ("Pod/default/train-0", "Pod default/train-0 "),
        ("Job/default/done", "Job default/done has "),
    ],
)
def test_a_job_that_does_not_wait_gets_its_own_answer(client, name, start):
    (answer,) = client.get("/job", params={"token": "secret", "name": name}).json()["answers"]

    assert answer["headline"].startswith(start)


@pytest.mark.parametrize("name", ["Job/default/gone", "default/gone.job", "Pod/default/gone", "/"])
def test_a_job_that_is_gone_gets_no_answer_on_another(client, name):
    response = client.get("/job", params={"token": "secret", "name": name})

    assert list(response.json()) == ["missing"]


def test_only_the_plan_of_a_what_if_plans_the_cluster(client, monkeypatch):
    manifest = as_list([applied.job(name="new")])
    plan = client.post("/what-if/plan?token=secret", content=manifest).json()
    monkeypatch.delattr(ReportBuilder, "_plan")

    answers = (
        client.post("/what-if?token=secret", content=manifest),
        client.get("/what-if?token=secret&size=gpu=1&count=3"),
    )

    assert [item["pod"] for item in plan["fitting"]] == ["default/new-0"]
    assert [item.json()["jobs"][0]["verdict"] for item in answers] == ["StartsNow"] * 2


def test_a_question_before_the_first_state_gets_no_verdict():
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    feed = ReportFeed(builder, PageStatus(source="test", read_s=0), None)
    client = TestClient(build_application(feed, "secret"), base_url="http://localhost")

    response = client.get("/what-if?token=secret&size=cpu=1&count=1")

    assert (response.status_code, "not been read yet" in response.text) == (400, True)


def test_manifest_needs_the_token_and_has_a_size_limit(client):
    manifest = (
        b"apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: a}]}"
    )
    padded = manifest.ljust(MANIFEST_BYTES_MAX + 1)

    assert client.post("/what-if?token=secret", content=manifest).json()["jobs"][0]["pending"] == [
        "default/a"
    ]
    assert client.post("/what-if", content=manifest).status_code == 403
    assert client.post("/what-if?token=secret", content=padded).status_code == 413
    assert client.post("/what-if?token=secret", content=iter([padded])).status_code == 413


def test_unknown_section_is_rejected(client):
    response = client.get("/events?token=secret&sections=usage,plans")

    assert (response.status_code, "'plans' is unknown" in response.text) == (400, True)
