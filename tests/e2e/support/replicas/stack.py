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

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.rbac import ROOT, grant
from tests.e2e.support.replicas.autoscaling import (
    ACCOUNT,
    DEPLOY,
    EXPECTED,
    FAST_HPA_FLAGS,
    STATEFUL,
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

NODE_GRACE_S: Final = 3600
"""Our node has no heartbeat."""
GUARD: Final = "system:serviceaccount:kube-system:springtide-replicas-guard"


class FullStack(StackBase):
    def __init__(self, plane: ControlPlane, folder: Path) -> None:
        super().__init__(plane, folder)
        self.workloads: dict[str, StackWorkload] = {}
        self.adapter: ServerProcess
        self._background: BackgroundLoop
        self._proxy: TcpProxy

    def cut(self, *, is_cut: bool) -> None:
        """Partition only the members from the API server, or reconnect them."""
        mode = ProxyMode.REFUSE if is_cut else ProxyMode.PASS
        self._background.loop.call_soon_threadsafe(self._proxy.set_mode, mode)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run all components except the workloads."""
        with ExitStack() as stack:
            self._background = stack.enter_context(BackgroundLoop())
            proxy_context = tcp_proxy(self.plane.layout.ports.api)
            self._proxy = self._background.run(proxy_context.__aenter__())
            stack.callback(lambda: self._background.run(proxy_context.__aexit__(None, None, None)))
            hooks = {name: workload.hooks for name, workload in self.workloads.items()}
            url = f"https://127.0.0.1:{self._proxy.port}"
            self.kubelet = ProcessKubelet(self.plane, url, hooks)
            self.kubelet.register()
            stack.callback(self.kubelet.close)
            self._start_prometheus()
            self.start_servers()
            self.watch = stack.enter_context(watching(self.plane))
            self.watch.listeners.append(self.kubelet.on_event)
            yield

    def start_servers(self) -> None:
        self._start_adapter()
        self._start_guard()

    def _start_prometheus(self) -> None:
        program = shutil.which("prometheus")
        assert program is not None
        scrapes = [
            config for workload in self.workloads.values() for config in workload.scrape_configs()
        ]
        file = self.folder / "prometheus.json"
        file.write_text(json.dumps({"scrape_configs": scrapes}))
        options = [
            f"--config.file={file}",
            f"--storage.tsdb.path={self.folder / 'samples'}",
            f"--web.listen-address={self.prometheus.removeprefix('http://')}",
        ]
        self.plane.processes.start("prometheus", [program, *options])

    def _start_adapter(self) -> None:
        timing = {"refresh": "500ms", "hold": "3s", "maxAge": "10s"}
        document: Object = {
            "kind": "ReplicasAdapterConfiguration",
            "prometheus": {"url": self.prometheus},
            "metrics": [
                {"name": EXPECTED, "role": "expected", **timing},
                {"name": STATEFUL, "role": "index", **timing},
            ],
        }
        self.adapter = serve(self.plane, "adapter", document)
        register(self.plane, self.adapter.port)

    def _start_guard(self) -> None:
        document: Object = {
            "kind": "ReplicasGuardConfiguration",
            "prometheus": {"url": self.prometheus},
            "index": {"name": STATEFUL, "role": "index", "refresh": "500ms", "hold": "3s"},
        }
        guard = serve(self.plane, "guard", document)
        self.plane.create(HOOKS, registration(self.plane, guard.port))


@contextmanager
def full_stack(
    planes: PlaneFactory,
    folder: Path,
    kind: type[FullStack] = FullStack,
    /,
    **workloads: dict[str, Any],
) -> Iterator[FullStack]:
    """Run the stack and assert that no component logs an unexpected exception."""
    if shutil.which("prometheus") is None:
        pytest.skip("There is no prometheus: install it.")
    if find_kubectl() is None:
        pytest.skip(KUBECTL_MISSING)
    stack = kind(_plane(planes), folder)
    for subnet, (name, fields) in enumerate(workloads.items(), start=21):
        stack.workloads[name] = fields.pop("factory", StackWorkload)(
            stack, StackIdentity(name=name, **fields), subnet=subnet
        )
    with stack.running():
        yield stack
    for name in stack.plane.processes.names:
        assert '"event":"bug"' not in stack.plane.processes.log(name).read_text(errors="replace")


def _plane(planes: PlaneFactory) -> ControlPlane:
    """Return a control plane with controllers and a namespace administrator."""
    users = ACCOUNT | {"guard": f"guard-token,{GUARD},8"}
    plane = planes(
        PlaneOptions(
            has_controllers=True, users=users, controller_flags=FAST_HPA_FLAGS, grace_s=NODE_GRACE_S
        )
    )
    for name in ("adapter", "guard"):
        grant(plane, DEPLOY / f"replicas-{name}" / "rbac.yaml")
    group = "rbac.authorization.k8s.io"
    role = {"kind": "ClusterRole", "name": "cluster-admin", "apiGroup": group}
    subject = {"kind": "User", "name": "nobody", "apiGroup": group}
    body = {"metadata": {"name": "people"}, "roleRef": role, "subjects": [subject]}
    plane.create(f"{ROOT}/namespaces/default/rolebindings", body)
    return plane
