"""The live page and `why` read one API server, and give the same jobs, verdicts and advice."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest
from anyio.from_thread import start_blocking_portal

from springtide.apps.ui.reports import encode
from springtide.apps.why.report import WhyReport
from springtide.apps.why.wording.advice import pod_advice
from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.edge.kube.server_clock import ServerClock
from springtide.state.present import present_s
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders import applied, lives, manifests
from tests.support.builders.statuses import at
from tests.support.builders.workloads import as_list
from tests.support.fakes import object_store
from tests.support.fakes.kube_api import ApiReply, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.live_page import LivePage
from tests.support.harness.same_answers import assert_same_answers
from tests.support.harness.waiting import FORBIDDEN, GuardedApi

pytestmark = pytest.mark.virtual_time

CLUSTERS = Path(__file__).with_name("clusters")
EVENTS = CLUSTERS / "causes-in-events.json"
SECTIONS = "waiting", "why", "attention"


@pytest.fixture
def live(monkeypatch):
    return LivePage(monkeypatch)


@pytest.fixture
def why_output(live, monkeypatch, capsys, tmp_path):
    monkeypatch.setattr(ServerClock, "unix_s", lambda _: live.now_s)

    def command(arguments):
        api = GuardedApi(live.store)
        api.guard = live.api.guard
        with (
            start_blocking_portal() as portal,
            portal.wrap_async_context_manager(serve_api(api)) as address,
        ):
            run(["why", "-A", "--kubeconfig", kubeconfig(tmp_path / "config", address), *arguments])

    def output(*arguments):
        # The test occupies this thread's event loop.
        with ThreadPoolExecutor(1) as pool:
            pool.submit(command, arguments).result()
        return capsys.readouterr().out

    return output


@pytest.fixture
def why(why_output):
    return lambda: msgspec.json.decode(why_output("-ojson"), type=WhyReport)


def objects_of(path, live):
    live.now_s = present_s(decode([InputSource(path.name, path.read_bytes())]))
    return json.loads(path.read_bytes())["items"]


def assert_agreement(live, report):
    waiting = report.waiting.jobs if report.waiting else ()
    told = {key for item in report.failing for key in item.pods}
    rows = {row["job"]: row for row in live.data["waiting"] if row["verdict"]}
    assert live.data["status"]["stale"] == ""
    assert {
        name: (row["verdict"], row["answer"], row["evidence"], [a["text"] for a in row["advice"]])
        for name, row in rows.items()
    } == {
        job.job: (job.verdict, job.answer, list(job.evidence), [a.text for a in job.advice])
        for job in (*waiting, *(item.why for item in report.failing))
    }
    bound = [item for item in report.pods if item.state in {"Starting", "Running", "Reserved"}]
    stuck = {key: item for item in bound if item.overdue or item.failure for key in item.pods}
    others = [row for row in live.data["waiting"] if not row["verdict"]]
    assert {key for row in others for key in row["pods"]} == stuck.keys() - told
    for row in others:
        item = stuck[row["pods"][0]]
        assert row["answer"] == item.answer
        assert row["remedy"] == next((advice.text for advice in pod_advice(item)), "")
    assert msgspec.convert(live.data["why"], WhyReport).problems == report.problems


def causes(live):
    return {row["job"]: row["cause"] for row in live.data["waiting"]}


@pytest.mark.parametrize("path", sorted(CLUSTERS.iterdir()), ids=lambda path: path.stem)
async def test_page_has_the_answers_of_why(live, why, path):
    live.load(objects_of(path, live))

    async with live.showing(*SECTIONS):
        assert_agreement(live, why())


async def test_causes_that_only_events_show_appear_when_they_are_reported(live, why):
    items = objects_of(EVENTS, live)
    live.load(item for item in items if item["kind"] != "Event")
    async with live.showing(*SECTIONS):
        assert "FailedMount" not in json.dumps(live.data)

        live.load(item for item in items if item["kind"] == "Event")
        await live.computed(2)

        assert_agreement(live, why())
        assert causes(live) == {
            "Job/ml/eval": "Stuck",
            "Pod/ml/load-0": "Stuck",
            "StatefulSet/ml/tune": "Needs new nodes",
        }
        for quoted in "FailedMount", "policy.example.com", "TriggeredScaleUp":
            assert quoted in json.dumps(live.data["waiting"])
        assert "Correct the selector" not in json.dumps(live.data["attention"])


async def test_page_agrees_after_each_deletion(live, why):
    live.load(objects_of(EVENTS, live))
    async with live.showing(*SECTIONS):
        for resource in ("", "events"), ("", "pods"), ("batch", "jobs"):
            for namespace, name in list(live.store.objects[resource]):
                live.store.delete(resource, namespace, name, {})
            live.now_s += 60
            await live.computed()

            assert_agreement(live, why())
        assert causes(live) == {}


async def test_server_fails_after_an_hour_of_loading_until_it_is_gone(live, why):
    live.now_s = parse_timestamp(at(0))
    live.load(
        [*lives.nodes(), lives.pod("chat", None, status=lives.running(at(-5), is_ready=False))]
    )
    async with live.showing(*SECTIONS):
        assert causes(live) == {}

        live.now_s += 3600
        await live.computed(2)

        assert causes(live) == {"Pod/ml/chat": "Failing"}
        assert_agreement(live, why())

        live.store.delete(("", "pods"), "ml", "chat", {})
        await live.computed(2)

        assert causes(live) == {}


async def test_time_alone_makes_a_pod_stuck(live):
    items = objects_of(EVENTS, live)
    live.load(item for item in items if item["kind"] in {"Node", "Pod"})
    live.now_s -= 40 * 60 - 5
    async with live.showing(*SECTIONS):
        assert "Pod/ml/load-0" not in causes(live)

        live.now_s += 3600
        await live.computed(2)

        assert causes(live)["Pod/ml/load-0"] == "Stuck"


@pytest.mark.parametrize(
    ("plural", "said"), [("jobs", "no pods yet are missing"), ("events", "Events were not read")]
)
async def test_what_may_not_be_read_is_reported_as_in_why(live, why, plural, said):
    live.load(objects_of(EVENTS, live))
    live.api.guard = lambda request: FORBIDDEN if request.path.endswith(f"/{plural}") else None

    async with live.showing(*SECTIONS):
        assert_agreement(live, why())
        assert said in json.dumps(live.data["why"])


async def test_manifest_is_listed_beside_the_jobs_of_the_cluster(live):
    live.load(objects_of(EVENTS, live))
    pod = manifests.pod("new", requests={"cpu": "1000"})
    pod = {key: pod[key] for key in ("apiVersion", "kind", "spec")} | {"metadata": {"name": "new"}}

    async with live.showing(*SECTIONS, files=[InputSource("pod.json", json.dumps(pod).encode())]):
        judged = [row["job"] for row in live.data["waiting"] if row["verdict"]]
        assert sorted(judged) == ["Job/ml/eval", "Pod/default/new", "StatefulSet/ml/tune"]


async def test_events_that_may_be_read_only_by_namespace_are_read(live, why):
    live.load(objects_of(EVENTS, live))
    live.api.guard = lambda request: FORBIDDEN if request.path == "/api/v1/events" else None

    async with live.showing(*SECTIONS):
        assert_agreement(live, why())
        assert causes(live)["StatefulSet/ml/tune"] == "Needs new nodes"


@pytest.mark.parametrize("plural", ["events", "jobsets"])
async def test_kind_whose_first_list_fails_is_reported_until_it_is_read(live, why, plural):
    live.load(objects_of(EVENTS, live))
    live.api.guard = lambda request: ApiReply(status=500) if request.path.endswith(plural) else None

    async with live.showing(*SECTIONS):
        assert live.data["status"]["stale"].startswith(plural)

        live.api.guard = lambda _: None
        await live.computed(30)
        assert_agreement(live, why())


@pytest.mark.parametrize("may_list", [True, False])
async def test_what_if_sees_the_deployment_that_a_manifest_updates(
    live, why_output, tmp_path, monkeypatch, may_list
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(object_store.KINDS, ("apps", "deployments"), "Deployment")
    live.load([applied.node("a", 4), *applied.running(applied.service(3), "aaa")])
    if not may_list:
        live.api.guard = lambda request: FORBIDDEN if "/deployments" in request.path else None

    async with live.showing("waitingCount"):
        for replicas in 4, 5:
            file = InputSource("new.json", as_list([applied.service(replicas)]).encode())
            (tmp_path / file.name).write_bytes(file.data)

            page = await live.feed.answer(live.builder.explain_manifests, file)

            table, report = why_output("-f", file.name), why_output("-f", file.name, "-ojson")
            assert_same_answers(json.loads(encode(page)), table, report)
            if may_list:
                assert len(page.jobs[0].pending) == replicas - 3
