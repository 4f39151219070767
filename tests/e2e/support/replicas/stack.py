"""The full replicas stack on one machine: members, Prometheus, adapter, guard and HPAs.

The output of `springtide replicas manifest` is applied unchanged, except that monitoring resources
are translated to scrape configuration.
"""

import json
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from tests.e2e.conftest import Planes
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.rbac import ROOT, grant
from tests.e2e.support.replicas.autoscaling import (
    ACCOUNT,
    DEPLOY,
    FAST,
    E,
    S,
    ServerProcess,
    register,
    serve,
)
from tests.e2e.support.replicas.guard_webhook import HOOKS, registration
from tests.e2e.support.replicas.pod_watch import watching
from tests.e2e.support.replicas.process_kubelet import ProcessKubelet
from tests.e2e.support.replicas.stack_base import StackBase
from tests.e2e.support.replicas.stack_manifests import StackIdentity
from tests.e2e.support.replicas.stack_workload import StackWorkload
from tests.support.fakes.tcp_proxy import ProxyMode, TcpProxy, tcp_proxy
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

SILENCE_S: Final = 3600
"""Our node has no heartbeat."""
GUARD: Final = "system:serviceaccount:kube-system:springtide-replicas-guard"


class FullStack(StackBase):
    def __init__(self, plane: ControlPlane, folder: Path) -> None:
        super().__init__(plane, folder)
        self.companies: dict[str, StackWorkload] = {}
        self.adapter: ServerProcess
        self._aside: BackgroundLoop
        self._line: TcpProxy

    def cut(self, *, is_cut: bool) -> None:
        """Partition only the members from the API server, or reconnect them."""
        mode = ProxyMode.REFUSE if is_cut else ProxyMode.PASS
        self._aside.loop.call_soon_threadsafe(self._line.turn, mode)

    def says(self, pod: str) -> str:
        """Return the load metrics of a pod's application."""
        return self.companies[pod.partition("-")[0]].says(pod)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run all components except the workloads."""
        with ExitStack() as stack:
            self._aside = stack.enter_context(BackgroundLoop())
            opened = tcp_proxy(self.plane.site.ports.api)
            self._line = self._aside.done(opened.__aenter__())
            stack.callback(lambda: self._aside.done(opened.__aexit__(None, None, None)))
            houses = {name: each.house for name, each in self.companies.items()}
            url = f"https://127.0.0.1:{self._line.port}"
            self.kubelet = ProcessKubelet(self.plane, url, houses, self.says)
            self.kubelet.register()
            stack.callback(self.kubelet.close)
            self._start_prometheus()
            self._start_adapter()
            self._start_guard()
            self.watch = stack.enter_context(watching(self.plane))
            self.watch.hears.append(self.kubelet.hear)
            yield

    def _start_prometheus(self) -> None:
        program = shutil.which("prometheus")
        assert program is not None
        scrapes = [each for company in self.companies.values() for each in company.scrapes()]
        file = self.folder / "prometheus.json"
        file.write_text(json.dumps({"scrape_configs": scrapes}))
        options = [
            f"--config.file={file}",
            f"--storage.tsdb.path={self.folder / 'samples'}",
            f"--web.listen-address={self.prometheus.removeprefix('http://')}",
        ]
        self.plane.processes.start("prometheus", [program, *options])

    def _start_adapter(self) -> None:
        own = {"refresh": "500ms", "hold": "3s", "maxAge": "10s"}
        document: Object = {
            "kind": "ReplicasAdapterConfiguration",
            "prometheus": {"url": self.prometheus},
            "metrics": [
                {"name": E, "role": "expected", **own},
                {"name": S, "role": "index", **own},
            ],
        }
        self.adapter = serve(self.plane, "adapter", document)
        register(self.plane, self.adapter.port)

    def _start_guard(self) -> None:
        document: Object = {
            "kind": "ReplicasGuardConfiguration",
            "prometheus": {"url": self.prometheus},
            "index": {"name": S, "role": "index", "refresh": "500ms", "hold": "3s"},
        }
        guard = serve(self.plane, "guard", document)
        self.plane.create(HOOKS, registration(self.plane, guard.port))


@contextmanager
def full_stack(planes: Planes, folder: Path, **companies: dict[str, Any]) -> Iterator[FullStack]:
    """Run the stack and assert that no component logs an unexpected exception."""
    if shutil.which("prometheus") is None:
        pytest.skip("There is no prometheus: install it.")
    if find_kubectl() is None:
        pytest.skip(KUBECTL_MISSING)
    found = FullStack(_plane(planes), folder)
    for net, (name, more) in enumerate(companies.items(), start=21):
        found.companies[name] = StackWorkload(found, StackIdentity(name=name, **more), net=net)
    with found.running():
        yield found
    for name in found.plane.processes.names:
        assert '"event":"bug"' not in found.plane.processes.log(name).read_text(errors="replace")


def _plane(planes: Planes) -> ControlPlane:
    """Return a control plane with controllers and a namespace administrator."""
    users = ACCOUNT | {"guard": f"guard-token,{GUARD},8"}
    found = planes(
        PlaneOptions(has_controllers=True, users=users, controller_flags=FAST, grace_s=SILENCE_S)
    )
    for name in ("adapter", "guard"):
        grant(found, DEPLOY / f"replicas-{name}" / "rbac.yaml")
    group = "rbac.authorization.k8s.io"
    role = {"kind": "ClusterRole", "name": "cluster-admin", "apiGroup": group}
    nobody = {"kind": "User", "name": "nobody", "apiGroup": group}
    body = {"metadata": {"name": "people"}, "roleRef": role, "subjects": [nobody]}
    found.create(f"{ROOT}/namespaces/default/rolebindings", body)
    return found
