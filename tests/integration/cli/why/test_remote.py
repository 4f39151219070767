"""`springtide why` queries the extender and falls back to reading the cluster."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.fakes.list_server import (
    ApiServer,
    ListReply,
    Object,
    api_server,
    kubeconfig,
    status,
)
from tests.support.harness.extender import FailingCluster, FakeCluster, running_extender
from tests.support.harness.extender import run as run_work

Captured = pytest.CaptureFixture[str]

NODE: Object = {
    "kind": "Node",
    "metadata": {"name": "a"},
    "status": {"allocatable": {"cpu": "4", "pods": "10"}},
}
POD: Object = {
    "kind": "Pod",
    "metadata": {"namespace": "team", "name": "train", "uid": "u"},
    "spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": "9"}}}]},
}
PROXIED = "/api/v1/namespaces/kube-system/services/https:ours:443/proxy/v1/why"
METRICS = "/api/v1/namespaces/kube-system/services/http:ours:9395/proxy/v1/why"
REPORT: Object = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "Why",
    "fits": True,
    "pods": [
        {
            "pods": ["team/train"],
            "state": "Waiting",
            "fits": True,
            "answer": "The extender says so.",
            "chain": "The extender says so.",
        }
    ],
    "notEvaluated": [],
    "problems": [],
    "input": {"objects": 1, "kinds": {}, "nodes": 1, "pods": 1, "skipped": 0, "notes": []},
}


def service(*ports: int) -> Object:
    named_ports = [{"name": {443: "https"}.get(port, "metrics"), "port": port} for port in ports]
    return {
        "kind": "Service",
        "metadata": {"namespace": "kube-system", "name": "ours"},
        "spec": {"ports": named_ports},
    }


def json_reply(body: object, code: int = 200) -> ListReply:
    return ListReply(status=code, body=json.dumps(body).encode())


def run_why(
    tmp_path: Path, *arguments: str, script: Callable[[ApiServer], None], ports: tuple[int, ...]
) -> tuple[int, ApiServer]:
    """Run `why` on a cluster; return the exit code and the API server."""
    objects = [NODE, POD, *([service(*ports)] if ports else [])]
    with api_server(objects) as server:
        script(server)
        path = kubeconfig(tmp_path / "config", server.url)
        code = run(["why", *arguments, "--kubeconfig", path])
    return code, server


def respond_with(reply: ListReply, *, at: str = PROXIED) -> Callable[[ApiServer], None]:
    return lambda server: server.scripted[at].append(reply)


def test_queries_the_extender_of_the_cluster_and_lists_no_pods_or_nodes(
    tmp_path: Path, capsys: Captured
) -> None:
    code, server = run_why(
        tmp_path,
        "pod/train",
        "-n",
        "team",
        script=respond_with(json_reply(REPORT)),
        ports=(443, 9395),
    )

    assert code == 0
    assert "The extender says so." in capsys.readouterr().out
    assert [request.path for request in server.requests] == ["/api/v1/services", PROXIED]
    assert server.requests[0].query["labelSelector"] == "app.kubernetes.io/component=hami-scheduler"
    assert server.requests[1].query == {"pod": "pod/train", "namespace": "team"}


def test_service_without_tls_is_queried_over_http(tmp_path: Path, capsys: Captured) -> None:
    script = respond_with(json_reply(REPORT), at=METRICS)

    code, _ = run_why(tmp_path, "team/train", "--all-nodes", script=script, ports=(9395,))

    assert code == 0
    assert "The extender says so." in capsys.readouterr().out


def test_a_name_unknown_to_the_extender_is_looked_up_in_the_cluster(
    tmp_path: Path, capsys: Captured
) -> None:
    message = "There is no pod team/tran in the input. Did you mean team/train?"

    code, server = run_why(
        tmp_path,
        "team/tran",
        script=respond_with(json_reply({"error": message}, 404)),
        ports=(443,),
    )

    assert code == 2
    assert message in capsys.readouterr().err
    assert server.count("/api/v1/namespaces/team/pods")


@pytest.mark.parametrize(
    "reply",
    [
        ListReply(status=404, body=b"404 page not found\n"),
        status(404, 'services "ours" not found'),
        status(503, "no endpoints available for service"),
        json_reply({"error": "the scheduler's node and pod caches have not synced yet"}, 503),
        json_reply({"kind": "Other"}),
        json_reply(
            REPORT
            | {
                "problems": [
                    dict.fromkeys(("source", "object", "field", "message"), "")
                    | {"isBlocking": True}
                ]
            }
        ),
        ListReply(body=b"\xff"),
    ],
)
@pytest.mark.exhaustive
def test_falls_back_to_the_cluster_without_a_usable_extender_response(
    reply: ListReply, tmp_path: Path, capsys: Captured
) -> None:
    code, server = run_why(tmp_path, "team/train", script=respond_with(reply), ports=(443,))

    assert code == 1
    assert "a pod needs 9 CPUs" in capsys.readouterr().out
    assert server.count("/api/v1/pods") == 1


@pytest.mark.exhaustive
def test_falls_back_to_the_cluster_when_listing_services_is_forbidden(
    tmp_path: Path, capsys: Captured
) -> None:
    script = respond_with(status(403, "forbidden"), at="/api/v1/services")

    code, _ = run_why(tmp_path, "team/train", script=script, ports=(443,))

    assert code == 1
    assert "a pod needs 9 CPUs" in capsys.readouterr().out


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "options", [["-A"], ["--node-policy", "binpack"], ["--strict-hami"], ["--device-policy=spread"]]
)
def test_policy_and_scope_options_bypass_the_extender(
    options: list[str], tmp_path: Path, capsys: Captured
) -> None:
    code, server = run_why(
        tmp_path, "team/train", *options, script=respond_with(json_reply(REPORT)), ports=(443,)
    )

    assert code == 1
    assert PROXIED not in [request.path for request in server.requests]
    assert capsys.readouterr().out


@pytest.mark.exhaustive
def test_server_option_queries_the_extender_directly(capsys: Captured) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("big", gpu=1, gpumem=90000)

    async def work() -> int:
        async with running_extender(FailingCluster(cluster.store)) as extender:
            url = f"http://{extender.calls.host}:{extender.calls.port}/"
            arguments = ["why", "pod/big", "-n", "team", "--server", url, "-o", "json"]
            return await asyncio.to_thread(run, arguments)

    code = run_work(work())

    report = json.loads(capsys.readouterr().out)
    assert code == 1
    assert report["pods"][0]["verdicts"][0]["reason"] == "2/2 CardInsufficientMemory"
    assert "running extender" in report["input"]["notes"][0]


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["--server", "http://127.0.0.1:9"], 2, "requires at least one pod name"),
        (["a/b", "-A", "--server", "http://127.0.0.1:9"], 2, "cannot be combined with -f"),
        (
            ["a/b", "-f", "x.yaml", "--server", "http://127.0.0.1:9"],
            2,
            "cannot be combined with -f",
        ),
        (
            ["a/b", "--server", "http://127.0.0.1:9"],
            3,
            "Check the address and that the extender is running",
        ),
        (["a/b", "--server", "127.0.0.1:9"], 2, "is not a valid URL"),
    ],
)
def test_reports_an_unusable_server_option(
    arguments: list[str], code: int, message: str, capsys: Captured
) -> None:
    assert run(["why", *arguments]) == code
    assert message in capsys.readouterr().err


def test_service_of_the_leader_is_queried_first(tmp_path: Path) -> None:
    leader = service(443)
    leader["metadata"]["name"] = "ours-leader"
    leader["spec"]["selector"] = {"hami.io/scheduler-role": "leader"}
    proxied = PROXIED.replace("ours", "ours-leader")

    with api_server([service(443), leader]) as server:
        server.scripted[proxied].append(json_reply(REPORT))
        run(["why", "team/train", "--kubeconfig", kubeconfig(tmp_path / "config", server.url)])

    assert [request.path for request in server.requests] == ["/api/v1/services", proxied]
