"""Runs a real etcd and kube-apiserver, optionally with controllers and scheduler.

Binaries come from `make controlplane` or KUBEBUILDER_ASSETS. Each control plane has its own
directory, loopback ports and certificates, and never outlives this process.
"""

import json
import re
import signal
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec
import trustme

from tests.e2e.support import commands
from tests.e2e.support.commands import API_SERVICE_IP, PlaneLayout, PlaneOptions, Ports
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes
from tools.controlplane.build import PROGRAMS, VARIABLE, find_binaries

CORE_PROGRAMS: Final = PROGRAMS[:2]
MISSING: Final = f"There is no control plane: run `make controlplane`, or name one in {VARIABLE}"
START_S: Final = 90.0
REQUEST_TIMEOUT_S: Final = 30.0
ADMIN: Final = "system:masters"
_DENIAL: Final = re.compile(
    r'apiserver_validating_admission_policy_check_total{enforcement_action="deny",'
    r'.*policy="springtide-(accounts|cleanup|extender)'
)
# All but the first two are subject to RBAC.
USERS: Final = {
    "admin": f'admin-token,admin,1,"{ADMIN}"',
    "controllers": "controllers-token,system:kube-controller-manager,2",
    "scheduler": "scheduler-token,system:kube-scheduler,3",
    "reader": "reader-token,reader,4",
    "nobody": "nobody-token,nobody,5",
}


class ControlPlane(msgspec.Struct, frozen=True, kw_only=True):
    """A running control plane."""

    layout: PlaneLayout
    authority: trustme.CA
    trust: ssl.SSLContext
    processes: Processes

    @property
    def url(self) -> str:
        return self.layout.url

    @property
    def ca_pem(self) -> bytes:
        return self.authority.cert_pem.bytes()

    def kubeconfig(self, user: str) -> str:
        """Write a kubeconfig for a user, who may be unknown to the server."""
        # Another thread's kubectl must never find the file empty, and fall back to its default host.
        written = kubeconfig(
            self.layout.file(f"{user}.{threading.get_ident()}.json"),
            self.url,
            user={"token": f"{user}-token"},
            cluster={"certificate-authority": str(self.layout.file("ca.pem"))},
        )
        return str(Path(written).replace(self.layout.file(f"{user}.json")))

    def request(
        self,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        content_type: str = "application/json",
    ) -> Any:
        """Send a request as the administrator; raise HTTPError on failure."""
        headers = {"Authorization": "Bearer admin-token", "Content-Type": content_type}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            f"{self.url}{path}", data=data, headers=headers, method=method
        )
        with urllib.request.urlopen(
            request, context=self.trust, timeout=REQUEST_TIMEOUT_S
        ) as response:
            text = response.read()
        return json.loads(text) if text.startswith(b"{") else text.decode()

    def create(self, path: str, body: Mapping[str, Any]) -> Any:
        """Create an object as the administrator."""
        return self.request("POST", path, body)

    def patch(self, path: str, body: Mapping[str, Any]) -> Any:
        """Apply a merge patch as the administrator."""
        return self.request("PATCH", path, body, content_type="application/merge-patch+json")

    def stop(self, name: str, *, sig: signal.Signals = signal.SIGTERM) -> None:
        """Stop a component, by default gracefully."""
        self.processes.stop(name, sig=sig)

    def start(self, name: str) -> None:
        """Restart a component and wait until it is ready."""
        self.processes.restart(name)
        self._wait(name)

    def run(self, name: str, command: list[str]) -> None:
        """Start a component and wait until it is ready."""
        self.processes.start(name, command)
        self._wait(name)

    def _wait(self, name: str) -> None:
        probe, trust = _probe_url(self.layout, name), self.trust
        self.processes.wait_until(
            lambda: _is_healthy(probe, trust), "ready", name=name, timeout_s=START_S
        )


def assets() -> Path | None:
    """Return the folder with etcd and kube-apiserver, None if there is none."""
    return find_binaries(CORE_PROGRAMS)


def all_programs() -> Path | None:
    """Return the folder with all four programs, None if there is none."""
    return find_binaries()


@contextmanager
def control_plane(
    programs: Path, folder: Path, options: PlaneOptions | None = None
) -> Iterator[ControlPlane]:
    """Run a control plane and yield it once it is ready."""
    resolved = options or PlaneOptions()
    layout = PlaneLayout(programs=programs, folder=folder, ports=_ports())
    authority = trustme.CA()
    _write_certificates(layout, authority)
    tokens = [*USERS.values(), *resolved.users.values()]
    layout.file("tokens.csv").write_text("\n".join(tokens) + "\n", encoding="utf-8")
    trust = ssl.create_default_context(cadata=authority.cert_pem.bytes().decode())
    with Processes(folder / "logs") as processes:
        plane = ControlPlane(layout=layout, authority=authority, trust=trust, processes=processes)
        _start(plane, resolved)
        yield plane
        if not resolved.expects_denials:
            assert not _policy_denials(plane), f"see the logs in {folder}"


def _policy_denials(plane: ControlPlane) -> int:
    """Return how many requests the admission policy of our accounts has denied."""
    try:
        text = plane.request("GET", "/metrics")
    except OSError:
        return 0  # The test has stopped the API server.
    counted = sum(int(line.split()[-1]) for line in text.splitlines() if _DENIAL.match(line))
    # A request whose client is killed during the check counts as denied too.
    log = plane.processes.log("kube-apiserver").read_text()
    return max(counted - log.count("operation interrupted: context canceled"), 0)


def _start(plane: ControlPlane, options: PlaneOptions) -> None:
    layout = plane.layout
    plane.run("etcd", commands.etcd(layout))
    plane.run("kube-apiserver", commands.api_server(layout, options))
    if options.has_controllers:
        for user in ("controllers", "scheduler"):
            plane.kubeconfig(user)
        commands.write_scheduler_configuration(layout, options)
        plane.run("kube-controller-manager", commands.controller_manager(layout, options))
        plane.run("kube-scheduler", [*commands.scheduler(layout), *options.scheduler_flags])


def _write_certificates(layout: PlaneLayout, authority: trustme.CA) -> None:
    """Write the serving certificate, and a front-proxy certificate with its own CA."""
    authority.cert_pem.write_to_path(str(layout.file("ca.pem")))
    _write_pair(layout, "tls", authority.issue_cert("127.0.0.1", "localhost", API_SERVICE_IP))
    front = trustme.CA()
    front.cert_pem.write_to_path(str(layout.file("front-ca.pem")))
    _write_pair(layout, "front", front.issue_cert("front", common_name="front-proxy-client"))


def _write_pair(layout: PlaneLayout, name: str, pair: trustme.LeafCert) -> None:
    pair.cert_chain_pems[0].write_to_path(str(layout.file(f"{name}.pem")))
    pair.private_key_pem.write_to_path(str(layout.file(f"{name}.key")))


def _probe_url(layout: PlaneLayout, name: str) -> str:
    """Return a component's readiness URL."""
    ports = layout.ports
    return {
        "etcd": f"{layout.etcd_url}/readyz",
        "kube-apiserver": f"{layout.url}/readyz",
        "kube-controller-manager": f"https://127.0.0.1:{ports.controllers}/healthz",
        "kube-scheduler": f"https://127.0.0.1:{ports.scheduler}/readyz",
    }[name]


def _is_healthy(url: str, trust: ssl.SSLContext) -> bool:
    try:
        with urllib.request.urlopen(
            url, context=trust if url.startswith("https") else None, timeout=REQUEST_TIMEOUT_S
        ) as response:
            return bool(response.status == 200)
    except urllib.error.HTTPError as error:
        error.close()
        # etcd 3.4 and kube-scheduler 1.30 have no /readyz.
        older = "/healthz" if url.startswith("https") else "/health"
        is_missing = error.code == 404 and url.endswith("/readyz")
        return is_missing and _is_healthy(url.removesuffix("/readyz") + older, trust)
    except OSError:
        return False


def _ports() -> Ports:
    return Ports(**{name: free_port() for name in Ports.__struct_fields__})
