"""`usage` reaches a real Prometheus through the API server's proxy."""

import json
import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import urlsplit

import pytest

from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.proxied_service import create_service, host_address
from tests.support.builders.measured_week import HOUR, week_cluster, week_series
from tests.support.harness.polling import eventually
from tests.support.harness.prometheus_history import prometheus_with

RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system"


def allow_proxy(plane, user):
    metadata = {"name": "prometheus"}
    rule = {"apiGroups": [""], "resources": ["services/proxy"], "verbs": ["get"]}
    plane.create(f"{RBAC}/roles", {"metadata": metadata, "rules": [rule]})
    binding = {
        "roleRef": {"kind": "Role", **metadata},
        "subjects": [{"kind": "User", "name": user}],
    }
    plane.create(f"{RBAC}/rolebindings", {"metadata": metadata, **binding})


@pytest.mark.linux
def test_a_service_needs_only_get_on_its_proxy_and_failures_are_explained(
    planes, tmp_path, capsys, monkeypatch
):
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")
    address, plane = host_address(), planes(PlaneOptions())
    dump = tmp_path / "cluster.json"
    dump.write_text(json.dumps(week_cluster()))
    monkeypatch.setenv("KUBECONFIG", plane.kubeconfig("nobody"))

    def usage(*arguments):
        run(
            ["usage", str(dump), "-o", "json", "--prometheus-window=2h", "--prometheus", *arguments]
        )
        return json.loads(capsys.readouterr().out)

    def problem(*arguments):
        return usage(*arguments)["problems"][0]["message"]

    series = week_series(int(MachineWallClock().unix_s()), first=-3 * HOUR)
    with prometheus_with(program, tmp_path, series, host=address) as url:
        port = urlsplit(url).port
        create_service(plane, "prometheus", address, port, {})
        service = f"kube-system/prometheus:{port}"

        assert "Grant the verb get on services/proxy" in problem(service)
        allow_proxy(plane, "nobody")
        report = eventually(lambda: usage(service), lambda report: "measured" in report)

        assert sum(item["kind"] == "Unused" for item in report["waste"]) == 4
        assert "measured" in usage("kube-system/prometheus:http")
        assert 'services "other" not found' in problem("kube-system/other:9090")
        assert "Check the Service's namespace, name and port" in problem("kube-system/prometheus:1")
        assert "parse error" in problem(service, "--prometheus-query", "rate(")


class RefusesTenant(BaseHTTPRequestHandler):
    def do_GET(self):
        is_sent = self.headers.get("X-Scope-OrgID") == "research"
        self.send_response(401)
        self.end_headers()
        self.wfile.write(b"unknown tenant research" if is_sent else b"no org id")

    def log_message(self, *_):
        """Suppress request logging."""


@pytest.mark.linux
def test_headers_reach_a_service_and_its_refusal_is_quoted(planes, tmp_path, capsys, monkeypatch):
    address, plane = host_address(), planes(PlaneOptions())
    (tmp_path / "cluster.json").write_text(json.dumps(week_cluster()))
    monkeypatch.setenv("KUBECONFIG", plane.kubeconfig("reader"))
    monkeypatch.setenv("SPRINGTIDE_PROMETHEUS_HEADERS", "X-Scope-OrgID: research")
    allow_proxy(plane, "reader")

    def problem():
        run(["usage", str(tmp_path), "-o", "json", "--prometheus", "kube-system/mimir:http"])
        return json.loads(capsys.readouterr().out)["problems"][0]["message"]

    with HTTPServer((address, 0), RefusesTenant) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            create_service(plane, "mimir", address, server.server_port, {})
            message = eventually(problem, lambda message: "http_401" in message)
        finally:
            server.shutdown()

    assert '"unknown tenant ***"' in message
