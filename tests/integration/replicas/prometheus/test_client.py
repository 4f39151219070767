"""The Prometheus client against compatible servers, TLS and bad credentials."""

import asyncio
import json
import ssl

import pytest
import trustme
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from springtide.replicas.apps.adapter.upstream import UpstreamClient, UpstreamConfig
from springtide.replicas.executors.webhook import WebhookExecutor, WebhookExecutorConfig
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.replicas.prometheus.client import prometheus_config
from springtide.replicas.prometheus.vector import read_vector
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.prometheus import read_query_result
from springtide.wire.config.sections import ClientTlsEntry
from tests.support.builders.replica_manifests import ORIGIN
from tests.support.fakes.prometheus_api import prometheus

EMPTY = {"status": "success", "data": {"resultType": "vector", "result": []}}


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({"isPartial": True}, 1),
        ({"isPartial": False}, 0),
        ({"warnings": ["PromQL info: metric might not be a counter", "store is down"]}, 1),
    ],
)
def test_only_missing_data_is_a_warning(fields, count):
    body = json.dumps(EMPTY | fields).encode()

    assert len(read_query_result(200, body).warnings) == len(read_vector(body).warnings) == count


def test_clients_use_the_server_name_and_query_parameters(tmp_path):
    authority, context, paths = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
    authority.issue_cert("metrics.test").configure_cert(context)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    tls = ClientTlsEntry(ca_file=str(tmp_path / "ca.pem"), server_name="metrics.test")

    async def respond(request):
        paths.append(request.path_qs)
        return web.json_response(EMPTY if request.method == "POST" else 3)

    async def work():
        server = RawTestServer(respond)
        await server.start_server(ssl=context)
        url = f"https://127.0.0.1:{server.port}"
        entry = PrometheusEntry(url=f"{url}/p?deny_partial_response=1", tls=tls)
        config = prometheus_config(entry, origin=ORIGIN)
        shared = {"url": url, "tls": config.tls, "server_name": tls.server_name}
        async with (
            server,
            PrometheusClient(config) as client,
            UpstreamClient(UpstreamConfig(**shared)) as upstream,
            WebhookExecutor(
                WebhookExecutorConfig(workload="chat", observe_url=url, **shared)
            ) as webhook,
        ):
            assert (await client.query("up")).elements == []
            assert (await upstream.get_metric("game", "queue", [])).status == 200
            assert (await webhook.observe()).replicas == 3

    asyncio.run(work())

    assert paths[0] == "/p/api/v1/query?deny_partial_response=1"


def test_a_token_with_a_line_break_is_not_logged(tmp_path):
    token = tmp_path / "token"
    token.write_text("s3cret\nmore")

    async def work(url):
        async with PrometheusClient(PrometheusConfig(url=url, token_file=str(token))) as client:
            return await client.answer("up")

    with prometheus() as api:
        result = asyncio.run(work(api.url))

    assert "line breaks" in result.why
    assert "s3cret" not in result.why
