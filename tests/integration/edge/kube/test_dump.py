"""Reading a cluster: TLS, credentials, missing permissions and server errors."""

import json
import ssl
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
import trustme

from springtide.edge.kube import (
    ApiBackoff,
    ApiServerError,
    ClusterDump,
    ClusterUnreachableError,
    ConnectionOptions,
    ForbiddenError,
    KubeconfigError,
    NotServedError,
    dump_cluster,
)
from springtide.edge.kube.dump import PAGES_AHEAD_MAX, PageConsumer
from springtide.edge.kube.request_limit import CONCURRENCY_MAX
from springtide.wire.documents import decode
from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.list_server import (
    PATHS,
    ApiServer,
    ListReply,
    Object,
    api_server,
    kubeconfig,
    status,
)
from tests.support.harness.polling import eventually

OBJECTS: list[Object] = [
    {"kind": "Node", "metadata": {"name": "a"}},
    {"kind": "Pod", "metadata": {"name": "p", "namespace": "t", "uid": "u-1"}},
]


async def no_pause(seconds: float) -> None:
    """Take no time."""


def read(path: str, *, timeout_s: float = 10.0, context: str = "") -> ClusterDump:
    return dump_cluster(
        ConnectionOptions(kubeconfig=path, context=context, timeout_s=timeout_s),
        RESOURCES,
        patience=ApiBackoff(rng=FirstRng(), pause=no_pause),
        progress=lambda name: None,
    )


def read_from(server: ApiServer, tmp_path: Path, **settings: Any) -> ClusterDump:
    return read(kubeconfig(tmp_path / "config", server.url, **settings))


@pytest.mark.exhaustive
def test_list_pages_are_decoded_like_files(tmp_path: Path) -> None:
    broken = {"kind": "Pod", "metadata": {"name": "broken", "labels": 7}}
    with api_server([*OBJECTS, broken], page_size=1) as server:
        dump = read_from(server, tmp_path)

    decoded = decode(dump.sources)
    assert [node.name for node in decoded.nodes] == ["a"]
    assert [pod.key for pod in decoded.pods] == ["t/p"]
    (problem,) = decoded.problems
    assert problem.source == "cluster test, pods"
    assert problem.object == "Pod/default/broken"


def stream(
    server: ApiServer, tmp_path: Path, consume: PageConsumer, preload: Sequence[str] = ()
) -> ClusterDump:
    return dump_cluster(
        ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", server.url)),
        RESOURCES,
        patience=ApiBackoff(rng=FirstRng(), pause=no_pause),
        progress=lambda name: None,
        consume=consume,
        preload=preload,
    )


@pytest.mark.exhaustive
def test_preloading_overlaps_the_requests_and_ends_before_the_first_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    events = []

    def import_slowly(name: str) -> None:
        eventually(lambda: server.count(PATHS["ResourceQuota"]), bool)
        events.append(name)

    monkeypatch.setattr("springtide.edge.kube.dump.import_module", import_slowly)
    with api_server(OBJECTS) as server:
        stream(server, tmp_path, lambda page: events.append(page.name), preload=["engine"])

    assert events == ["engine", "cluster test, nodes", "cluster test, pods"]


def test_a_failed_list_is_raised_only_after_preloading(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    imported = []

    def import_slowly(name: str) -> None:
        eventually(lambda: server.count(PATHS["Pod"]), bool)
        imported.append(name)

    monkeypatch.setattr("springtide.edge.kube.dump.import_module", import_slowly)
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["Pod"]] = [status(403, "forbidden")]
        with pytest.raises(ForbiddenError):
            stream(server, tmp_path, lambda page: None, preload=["engine"])

        assert imported == ["engine"]


def test_a_failed_import_is_raised(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server, pytest.raises(ModuleNotFoundError, match="missing"):
        stream(server, tmp_path, lambda page: None, preload=["springtide.missing"])


@pytest.mark.exhaustive
def test_nodes_and_pods_are_consumed_in_order_with_few_pages_waiting(tmp_path: Path) -> None:
    objects = [
        {"kind": kind, "metadata": {"name": f"{kind}-{number}"}}
        for kind in ("Node", "Pod")
        for number in range(12)
    ]
    names, pods_requested = [], []

    def consume(page: InputSource) -> None:
        names.extend(item["metadata"]["name"] for item in json.loads(page.data)["items"])
        pods_requested.append(server.count(PATHS["Pod"]))

    with api_server(objects, page_size=1) as server:
        server.scripted[PATHS["Node"]] = [status(429, "slow down")]
        dump = stream(server, tmp_path, consume)

    assert names == [item["metadata"]["name"] for item in objects]
    assert max(pods_requested[:12]) <= PAGES_AHEAD_MAX + 1
    assert not any(source.name.endswith((", nodes", ", pods")) for source in dump.sources)
    assert {"Node", "Pod"} <= {resource.kind for resource in dump.listed}


def test_error_of_the_consumer_cancels_the_requests(tmp_path: Path) -> None:
    def consume(page: InputSource) -> None:
        raise ValueError(page.name)

    with api_server(OBJECTS) as server:
        server.scripted[PATHS["Pod"]] = [ListReply(hangs=True)]

        with pytest.raises(ValueError, match="cluster test, nodes"):
            stream(server, tmp_path, consume)


@pytest.mark.exhaustive
def test_slow_server_gets_a_bounded_number_of_requests(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        for path in (*server.lists, "/apis"):
            server.scripted[path] = [ListReply(hangs=True)] * len(RESOURCES)

        with pytest.raises(ClusterUnreachableError):
            read(kubeconfig(tmp_path / "config", server.url), timeout_s=0.2)

    assert len(server.requests) <= CONCURRENCY_MAX


def test_server_without_pods_aborts_the_dump(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        del server.lists[PATHS["Pod"]]

        with pytest.raises(NotServedError, match="points to an API server"):
            stream(server, tmp_path, lambda page: None)


@pytest.mark.exhaustive
def test_lists_every_kind_and_no_secrets(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        read_from(server, tmp_path)

    assert {request.path for request in server.requests} >= set(server.lists) - {
        PATHS["Deployment"]
    }
    assert not any("secret" in request.path for request in server.requests)


@pytest.mark.exhaustive
def test_sends_the_bearer_token(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        read_from(server, tmp_path, user={"token": "abc"})

    assert {request.headers["authorization"] for request in server.requests} == {"Bearer abc"}


@pytest.mark.exhaustive
def test_token_comes_from_the_exec_plugin(tmp_path: Path) -> None:
    credential = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "kind": "ExecCredential",
        "status": {"token": "from-plugin"},
    }
    command = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": sys.executable,
        "args": ["-c", f"print({json.dumps(credential)!r})"],
    }
    with api_server(OBJECTS) as server:
        read_from(server, tmp_path, user={"exec": command})

    assert {request.headers["authorization"] for request in server.requests} == {
        "Bearer from-plugin"
    }


def test_failing_exec_plugin_aborts_the_dump(tmp_path: Path) -> None:
    command = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": sys.executable,
        "args": ["-c", "import sys; sys.exit('log in first')"],
    }
    with api_server(OBJECTS) as server, pytest.raises(KubeconfigError, match="log in first"):
        read_from(server, tmp_path, user={"exec": command})

    assert server.requests == []


@pytest.mark.exhaustive
def test_forbidden_and_unserved_kinds_are_reported_and_the_rest_is_read(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["StorageClass"]] = [status(403, "forbidden")]
        del server.lists[PATHS["CSIStorageCapacity"]]

        dump = read_from(server, tmp_path)

    assert [resource.name for resource in dump.denied] == ["storageclasses.storage.k8s.io"]
    assert [resource.name for resource in dump.unserved] == ["csistoragecapacities.storage.k8s.io"]
    assert len(decode(dump.sources).pods) == 1


@pytest.mark.parametrize("kind", ["Node", "Pod"])
def test_forbidden_nodes_or_pods_abort_the_dump(kind: str, tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS[kind]] = [status(403, "forbidden: User x")]

        with pytest.raises(
            ForbiddenError, match=r"forbidden: User x.*request cluster-wide RBAC permission"
        ):
            read_from(server, tmp_path)


def test_unauthorized_response_aborts_the_dump(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["StorageClass"]] = [status(401, "Unauthorized")]

        with pytest.raises(ForbiddenError, match="Log in again"):
            read_from(server, tmp_path)


@pytest.mark.exhaustive
def test_persistent_server_errors_abort_the_dump(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["CSINode"]] = [status(500, "no leader")] * 9

        with pytest.raises(ApiServerError, match="code 500: no leader"):
            read_from(server, tmp_path)


def test_serving_kind_whose_conversion_webhook_is_down_is_left_out(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["DynamoGraphDeployment"]] = [status(500, "conversion failed")] * 9

        dump = read_from(server, tmp_path)

    assert [resource.kind for resource in dump.unserved] == ["DynamoGraphDeployment"]
    assert (dump.denied, len(decode(dump.sources).pods)) == ((), 1)


def test_broken_connection_is_retried(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["Node"]] = [ListReply(aborts=True)]

        dump = read_from(server, tmp_path)

    assert len(decode(dump.sources).nodes) == 1


def test_hanging_request_times_out(tmp_path: Path) -> None:
    with api_server(OBJECTS) as server:
        server.scripted[PATHS["Node"]] = [ListReply(hangs=True)]

        with pytest.raises(ClusterUnreachableError, match=r"within 0\.1 s.*--request-timeout"):
            read(kubeconfig(tmp_path / "config", server.url), timeout_s=0.1)


def test_unreachable_server_is_named_in_the_error(tmp_path: Path) -> None:
    with api_server() as server:
        path = kubeconfig(tmp_path / "config", server.url)

    with pytest.raises(ClusterUnreachableError, match=f"{server.url} cannot be reached"):
        read(path)


@pytest.mark.exhaustive
def test_certificates_are_checked(tmp_path: Path) -> None:
    other_ca, server_ca = trustme.CA(), trustme.CA()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_ca.issue_cert("127.0.0.1").configure_cert(tls)
    server_ca.cert_pem.write_to_path(str(tmp_path / "theirs.pem"))
    other_ca.cert_pem.write_to_path(str(tmp_path / "ours.pem"))

    with api_server(OBJECTS, tls=tls) as server:
        dump = read_from(server, tmp_path, cluster={"certificate-authority": "theirs.pem"})
        with pytest.raises(ClusterUnreachableError, match="certificate verify failed"):
            read_from(server, tmp_path, cluster={"certificate-authority": "ours.pem"})

    assert len(decode(dump.sources).nodes) == 1


@pytest.mark.exhaustive
def test_presents_the_client_certificate(tmp_path: Path) -> None:
    authority = trustme.CA()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.verify_mode = ssl.CERT_REQUIRED
    authority.configure_trust(tls)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    pair = authority.issue_cert("somebody@example.com")
    pair.cert_chain_pems[0].write_to_path(str(tmp_path / "me.pem"))
    pair.private_key_pem.write_to_path(str(tmp_path / "me.key"))
    user = {"client-certificate": "me.pem", "client-key": "me.key"}

    with api_server(OBJECTS, tls=tls) as server:
        dump = read_from(server, tmp_path, user=user, cluster={"certificate-authority": "ca.pem"})

    assert len(decode(dump.sources).nodes) == 1


def test_invalid_certificates_raise_a_kubeconfig_error(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("nothing", encoding="utf-8")
    path = kubeconfig(
        tmp_path / "config", "https://127.0.0.1:1", cluster={"certificate-authority": "ca.pem"}
    )

    with pytest.raises(KubeconfigError, match="certificates of test cannot be used"):
        read(path)


def test_unknown_context_gets_a_suggestion(tmp_path: Path) -> None:
    path = kubeconfig(tmp_path / "config", "https://127.0.0.1:1")

    with pytest.raises(KubeconfigError, match="Did you mean test"):
        read(path, context="tset")
