"""The adapter over TLS: authentication, authorization, responses and caching."""

import asyncio
import json
import ssl
import time
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.edge.kube import ApiServerError
from springtide.replicas.apps.adapter.upstream import UpstreamClient, UpstreamConfig
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.fakes.scripted_server import scripted_server
from tests.support.harness.adapter import (
    EXPECTED,
    FRONT,
    HPA,
    ROOT,
    SERVED,
    E,
    FakeAuthApi,
    S,
    running_adapter,
    value_path,
)
from tests.support.harness.extender import run, until
from tests.support.harness.loopback import call

READY: Final = {"type": "Ready", "status": "True"}
TARGET: Final = "labelSelector=hpa_target_name%3D"


def test_front_proxy_request_is_authorized_as_the_forwarded_user(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            response = await adapter.get(value_path(E))

            (item,) = json.loads(response.body)["items"]
            assert response.status == 200
            assert item["value"] == "12"
            assert item["metricLabels"] == {"hpa_target_name": "chat"}
            (review,) = auth_api.requests_to("subjectaccessreviews")
            assert review.body is not None
            assert review.body["spec"] == {
                "user": "hpa",
                "groups": ["system:authenticated"],
                "resourceAttributes": {
                    "verb": "get",
                    "group": "external.metrics.k8s.io",
                    "version": "v1beta1",
                    "resource": E,
                    "namespace": "game",
                },
            }

    with prometheus() as api:
        run(work(api))


def test_rejects_unauthenticated_and_unauthorized_requests(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.tokens["good"] = "somebody"
    auth_api.denied.add("nobody")

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            pki, path = adapter.pki, value_path(E)
            none = await adapter.get(path, tls=pki.anonymous())
            wrong = await adapter.get(path, tls=pki.front_proxy("someone-else"))
            nameless = await adapter.get(path, headers="")
            token = await adapter.get(
                path, headers="Authorization: Bearer good\r\n", tls=pki.anonymous()
            )
            bad = await adapter.get(
                path, headers="Authorization: Bearer bad\r\n", tls=pki.anonymous()
            )
            denied = await adapter.get(path, headers="X-Remote-User: nobody\r\n")

            assert [response.status for response in (none, wrong, nameless, token, bad, denied)] == [
                401, 401, 401, 200, 401, 403,
            ]  # fmt: skip
            assert json.loads(denied.body)["reason"] == "Forbidden"
            other = type(auth_api.front_ca)()
            with pytest.raises(
                (ssl.SSLError, ConnectionError, asyncio.IncompleteReadError, IndexError)
            ):
                await adapter.get(path, tls=pki.front_proxy(FRONT, other))

    with prometheus() as api:
        run(work(api))


def test_failed_authorization_returns_503_except_for_system_masters(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()

    async def work(api: FakePrometheus) -> None:
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            auth_api.is_down = True
            response = await adapter.get(value_path(E))
            master = await adapter.get(
                ROOT, headers="X-Remote-User: a\r\nX-Remote-Group: system:masters\r\n"
            )

            assert response.status == 503
            assert json.loads(response.body)["reason"] == "ServiceUnavailable"
            assert master.status == 200

    with prometheus() as api:
        run(work(api))


def test_startup_fails_if_the_front_proxy_configuration_cannot_be_read(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.is_down = True

    async def work(api: FakePrometheus) -> None:
        with pytest.raises(ApiServerError):
            async with running_adapter(tmp_path, auth_api, api):
                pass

    with prometheus() as api:
        run(work(api))


@pytest.mark.e2e
def test_concurrent_requests_share_one_query(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()

    async def work(api: FakePrometheus) -> None:
        for index in range(20):
            api.put_member(E, index + 1, member=f"w{index}-0", target=f"w{index}")
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            values = await asyncio.gather(
                *(
                    adapter.value(E, query=f"labelSelector=hpa_target_name%3Dw{index % 20}")
                    for index in range(100)
                )
            )

            assert values == [str(index % 20 + 1) for index in range(100)]
            assert len([query for query in api.queries if query.startswith(E)]) == 1
            assert len(auth_api.requests_to("subjectaccessreviews")) == 1

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_stale_cache_queries_one_workload_and_refreshes_all_in_the_background(
    tmp_path: Path,
) -> None:
    served = [replace(entry, metric=replace(entry.metric, refresh_s=0.05)) for entry in SERVED]

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        async with running_adapter(tmp_path, FakeAuthApi(), api, served=served) as adapter:
            first = await adapter.value(E)
            await asyncio.sleep(0.3)
            api.put_member(E, 13, member="chat-0")
            api.queries.clear()
            later = await adapter.value(E)
            await until(lambda: len(api.queries) > 1)

            assert (first, later) == ("12", "13")
            assert {'hpa_target_name="chat"' in query for query in api.queries} == {True, False}

    with prometheus() as api:
        run(work(api))


@pytest.mark.e2e
def test_falls_back_to_per_workload_queries_when_the_bulk_query_is_too_large(
    tmp_path: Path,
) -> None:
    class Slow(FakePrometheus):
        """Times out on queries for all workloads."""

        def reply(self, form: Mapping[str, list[str]]) -> PromReply:
            """Fail the query for all workloads as having too many samples."""
            if '!=""' in form["query"][0]:
                self.queries.append(form["query"][0])
                return PromReply(
                    status=422, body=b'{"status":"error","errorType":"execution","error":"x"}'
                )
            return super().reply(form)

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        async with running_adapter(tmp_path, FakeAuthApi(), api) as adapter:
            await until(lambda: adapter.log.of("query_failed"))
            values = await asyncio.gather(*(adapter.value(E) for _ in range(40)))

            await asyncio.sleep(2.5)
            later = await adapter.value(E)
            bulk = [query for query in api.queries if f'{E}{{k8s_namespace_name!=""' in query]

            assert (values, later) == (["12"] * 40, "12")
            assert len(bulk) <= 2, "what is too much twice is left alone for a while"

    with prometheus(Slow()) as api:
        run(work(api))


@pytest.mark.exhaustive
def test_identical_requests_on_a_stale_cache_share_one_query(tmp_path: Path) -> None:
    served = [replace(entry, metric=replace(entry.metric, refresh_s=0.05)) for entry in SERVED]

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        async with running_adapter(tmp_path, FakeAuthApi(), api, served=served) as adapter:
            await adapter.value(E)
            await asyncio.sleep(0.3)
            api.queries.clear()
            table = partial(adapter.server.samples.table, served[0].metric, ("game", "chat"))
            tables = await asyncio.gather(*(table() for _ in range(100)))

            narrow = [query for query in api.queries if 'hpa_target_name="chat"' in query]
            assert len(narrow) == 1
            assert len({id(result) for result in tables}) == 1

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_requests_do_not_queue_behind_a_hanging_prometheus(tmp_path: Path) -> None:
    class Hanging(FakePrometheus):
        """Times out on every query."""

        def reply(self, form: Mapping[str, list[str]]) -> PromReply:
            self.queries.append(form["query"][0])
            time.sleep(0.2)
            return PromReply(
                status=503, body=b'{"status":"error","errorType":"timeout","error":"x"}'
            )

    async def work(api: FakePrometheus) -> None:
        async with running_adapter(tmp_path, FakeAuthApi(), api) as adapter:
            await until(lambda: adapter.log.of("query_failed"))
            workloads = [("game", f"w{number}") for number in range(60)]
            tables = await asyncio.gather(
                *(adapter.server.samples.table(EXPECTED, workload) for workload in workloads)
            )

            assert tables == [None] * 60
            assert len([query for query in api.queries if 'hpa_target_name="w' in query]) <= 4

    with prometheus(Hanging()) as api:
        run(work(api))


@pytest.mark.exhaustive
def test_ambiguous_series_fail_for_both_bulk_and_per_workload_queries(tmp_path: Path) -> None:
    served = [replace(entry, metric=replace(entry.metric, refresh_s=0.05)) for entry in SERVED]

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 12, member="chat-0")
        api.put_member(f"{E}_count", 3, member="lobby-0", target="lobby")
        async with running_adapter(tmp_path, FakeAuthApi(), api, served=served) as adapter:
            first = await adapter.value(E)
            await asyncio.sleep(0.3)
            later = await adapter.value(E)

            assert (first, later) == ("503 AmbiguousSeries",) * 2

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_index_requires_samples_from_all_members(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.scale("chat", replicas=4, running=4)
    auth_api.scale("lobby", replicas=4, running=4)
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    auth_api.pods = [{"metadata": {"uid": str(number)}, "status": ready} for number in range(3)]

    async def work(api: FakePrometheus) -> None:
        for index in range(3):
            api.put_member(S, index + 1, member=f"chat-{index}")
        api.put_member(S, 1, member="lobby-0", target="lobby")
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            enough = await adapter.value(S)
            missing = await adapter.value(S, query="labelSelector=hpa_target_name%3Dlobby")
            unknown = await adapter.value(S, query="labelSelector=hpa_target_name%3Dnone")

            assert (enough, missing, unknown) == ("3", "503 MembersMissing", "404 NoSamples")

    with prometheus() as api:
        run(work(api))


def test_protection_records_substitute_for_members_without_samples(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    index = replace(SERVED[1], metric=replace(SERVED[1].metric, counts_records=True))
    for name in ("chat", "lobby", "broken"):
        auth_api.scale(name, replicas=4, running=4)
    auth_api.scale("town", replicas=4, running=4, resource="deployments")
    auth_api.pods = [
        {"metadata": {"uid": str(number)}, "status": {"conditions": [READY]}} for number in range(4)
    ]
    auth_api.records["chat"] = {"1": "{}", "4": "no record", "note": "5"}
    auth_api.records["town"] = {"9": "{}"}
    auth_api.records["broken"] = {"1": 4}  # type: ignore[dict-item]

    async def work(api: FakePrometheus) -> None:
        for target in ("chat", "lobby", "broken"):
            api.put_member(S, 2, member=f"{target}-1", target=target)
        api.put(
            S,
            2,
            k8s_namespace_name="game",
            hpa_target_name="town",
            hpa_target_kind="Deployment",
            instance="town-a",
        )
        async with running_adapter(tmp_path, auth_api, api, served=[SERVED[0], index]) as adapter:
            with_records = await adapter.value(S)
            reads = len(auth_api.requests_to("configmaps/chat-hpa-records"))
            await adapter.value(S)
            without_records = await adapter.value(S, query=f"{TARGET}lobby")
            unreadable = await adapter.value(S, query=f"{TARGET}broken")
            other = await adapter.value(S, query=f"{TARGET}town,hpa_target_kind%3DDeployment")

            assert with_records == "4", "what cannot be read still protects its number"
            assert len(auth_api.requests_to("configmaps/chat-hpa-records")) == reads
            assert (without_records, unreadable, other) == ("503 MembersMissing",) * 3
            assert [record["workload"] for record in adapter.log.of("records_unread")] == ["broken"]

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_forbidden_records_are_not_read_on_every_request(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    index = replace(SERVED[1], metric=replace(SERVED[1].metric, counts_records=True))
    auth_api.scale("chat", replicas=1, running=1)
    auth_api.forbidden.add("chat-hpa-records")

    async def work(api: FakePrometheus) -> None:
        api.put_member(S, 1, member="chat-0")
        async with running_adapter(tmp_path, auth_api, api, served=[SERVED[0], index]) as adapter:
            values = [await adapter.value(S) for _ in range(3)]

            assert values == ["1"] * 3
            assert len(auth_api.requests_to("chat-hpa-records")) == 1
            assert len(adapter.log.of("records_unread")) == 1

    with prometheus() as api:
        run(work(api))


def test_selector_can_specify_the_workload_kind(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    auth_api.scale("town", replicas=2, running=2, resource="deployments")

    async def work(api: FakePrometheus) -> None:
        for pod in ("town-a", "town-b"):
            api.put(
                S,
                2,
                k8s_namespace_name="game",
                hpa_target_name="town",
                hpa_target_kind="Deployment",
                instance=pod,
            )
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            name = "labelSelector=hpa_target_name%3Dtown"
            with_kind = await adapter.value(S, query=f"{name},hpa_target_kind%3DDeployment")
            without_kind = await adapter.value(S, query=name)

            assert (with_kind, without_kind) == ("2", "503 WorkloadUnknown")
            assert auth_api.requests_to("/deployments/town/scale")

    with prometheus() as api:
        run(work(api))


def test_prometheus_failure_returns_503_for_the_metric_and_keeps_readiness(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()

    async def work(api: FakePrometheus) -> None:
        api.fails_with = PromReply(
            status=503, body=b'{"status":"error","errorType":"timeout","error":"x"}'
        )
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            values = [await adapter.value(E) for _ in range(3)]
            ready = await call(adapter.probes, "GET", "/readyz")

            assert values == ["503 SourceUnavailable"] * 3
            bulk, narrow = (query for query in api.queries if query.startswith(E))
            assert 'hpa_target_name!=""' in bulk
            assert 'hpa_target_name="chat"' in narrow, "it may be too much for all alone"
            assert ready.status == 200
            (record,) = (entry for entry in adapter.log.of("query_failed") if entry["metric"] == E)
            assert "timeout" in str(record["message"])
            labels = {"metric": E, "outcome": "Refused"}
            registry = adapter.server.registry
            assert registry.get_sample_value("springtide_adapter_queries_total", labels)

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", ["/nothing", f"{ROOT}/namespaces", f"{ROOT}/namespaces/game/no"])
def test_unknown_paths_and_methods_get_a_kubernetes_status(tmp_path: Path, path: str) -> None:
    async def work(api: FakePrometheus) -> None:
        async with running_adapter(tmp_path, FakeAuthApi(), api) as adapter:
            response = await adapter.get(path)
            posted = await call(
                adapter.calls, "POST", f"{ROOT}", b"{}", extra=HPA, tls=adapter.pki.front_proxy()
            )

            assert (response.status, json.loads(response.body)["reason"]) == (404, "NotFound")
            assert (posted.status, json.loads(posted.body)["reason"]) == (405, "MethodNotAllowed")

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_renewed_front_proxy_ca_applies_without_a_restart(
    tmp_path: Path,
) -> None:
    auth_api = FakeAuthApi()

    async def work(api: FakePrometheus) -> None:
        async with running_adapter(tmp_path, auth_api, api) as adapter:
            before = adapter.pki.front_proxy()
            auth_api.front_ca = type(auth_api.front_ca)()
            await adapter.server.authenticator.read_front_proxy(adapter.certificates)

            assert (await adapter.get(ROOT)).status == 200
            with pytest.raises(
                (ssl.SSLError, ConnectionError, asyncio.IncompleteReadError, IndexError)
            ):
                await adapter.get(ROOT, tls=before)

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_other_metrics_are_passed_through(tmp_path: Path) -> None:
    auth_api = FakeAuthApi()
    listed = {"kind": "ExternalMetricValueList", "items": []}

    async def work(api: FakePrometheus, url: str) -> None:
        token = tmp_path / "token"
        token.write_text("ours\n")
        async with (
            UpstreamClient(UpstreamConfig(url=url, token_file=str(token))) as upstream,
            running_adapter(tmp_path, auth_api, api, upstream=upstream) as adapter,
        ):
            response = await adapter.get(value_path("s0-queue", query="labelSelector=a%3Db"))
            own = await adapter.value(E)

            assert json.loads(response.body) == listed
            assert own == "404 NoSamples"

    with prometheus() as api, scripted_server(lambda _path, _body: listed) as other:
        run(work(api, other.url))

        ((path, _),) = other.requests
        assert path == f"{ROOT}/namespaces/game/s0-queue?labelSelector=a%3Db"
        assert other.headers[0]["Authorization"] == "Bearer ours"


def test_unreachable_upstream_returns_503(tmp_path: Path) -> None:
    async def work(api: FakePrometheus) -> None:
        async with (
            UpstreamClient(UpstreamConfig(url="http://127.0.0.1:9")) as upstream,
            running_adapter(tmp_path, FakeAuthApi(), api, upstream=upstream) as adapter,
        ):
            response = await adapter.get(value_path("s0-queue"))

            assert response.status == 503
            assert b"127.0.0.1" not in response.body

    with prometheus() as api:
        run(work(api))


def test_custom_metrics_describe_an_object(tmp_path: Path) -> None:
    root = "/apis/custom.metrics.k8s.io/v1beta2"

    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 7, member="chat-0")
        async with running_adapter(
            tmp_path, FakeAuthApi(), api, served=SERVED, serves_custom_metrics=True
        ) as adapter:
            response = await adapter.get(f"{root}/namespaces/game/statefulsets.apps/chat/{E}")
            other = await adapter.get(f"{root}/namespaces/game/deployments.apps/chat/{E}")

            (item,) = json.loads(response.body)["items"]
            assert (item["value"], item["describedObject"]["kind"]) == ("7", "StatefulSet")
            assert other.status == 404

    with prometheus() as api:
        run(work(api))


@pytest.mark.exhaustive
def test_adapter_metrics_name_only_configured_metrics(tmp_path: Path) -> None:
    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 7, member="chat-0")
        async with running_adapter(tmp_path, FakeAuthApi(), api) as adapter:
            await adapter.value(E)
            await adapter.value("made-up")
            exposition = (await call(adapter.probes, "GET", "/metrics")).body.decode()

            assert (
                f'springtide_adapter_answers_total{{metric="{E}",reason="answered"}} 1.0'
                in exposition
            )
            assert f'hpa_adapter_selfcheck{{metric="{E}"}} 1.0' in exposition
            assert "made-up" not in exposition

    with prometheus() as api:
        run(work(api))


def test_self_check_runs_for_metrics_that_are_never_requested(tmp_path: Path) -> None:
    async def work(api: FakePrometheus) -> None:
        api.put_member(E, 7, member="chat-0")
        api.put_member(f"{E}_count", 7, member="chat-0")
        async with running_adapter(tmp_path, FakeAuthApi(), api) as adapter:
            exposition, failed_check = "", f'hpa_adapter_selfcheck{{metric="{E}"}} 0.0'
            for _ in range(200):
                if failed_check in exposition:
                    break
                await asyncio.sleep(0.02)
                exposition = (await call(adapter.probes, "GET", "/metrics")).body.decode()

            ready = await call(adapter.probes, "GET", "/readyz")
            assert failed_check in exposition
            assert ready.status == 200
            assert E in "".join(api.queries)

    with prometheus() as api:
        run(work(api))
