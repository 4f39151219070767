"""Command lines and configuration files of the control plane components."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

Object = dict[str, Any]

CLIENT_QPS: Final = 2000
CLIENT_BURST: Final = 4000
API_SERVICE_IP: Final = "10.0.0.1"
"""The address of the Service `kubernetes`, the first of the service range."""


class Ports(msgspec.Struct, frozen=True, kw_only=True):
    """Loopback ports of the components."""

    etcd: int
    peer: int
    api: int
    controllers: int
    scheduler: int


class PlaneOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Control plane options.

    `has_controllers` adds the controller manager and scheduler. `extenders` and `profiles` go into
    the scheduler configuration. `grace_s` is the node monitor grace period. The `*_flags`
    override the defaults; `users` are added to the built-in ones.
    `mounts_tokens` gives pods their ServiceAccount's token, and rejects them until it exists.
    Without `expects_denials`, a request that the policy of our accounts denies fails the test.
    """

    has_controllers: bool = False
    extenders: Sequence[Object] = ()
    profiles: Sequence[Object] = ()
    grace_s: int = 40
    api_flags: Sequence[str] = ()
    controller_flags: Sequence[str] = ()
    users: Mapping[str, str] = {}
    mounts_tokens: bool = False
    scheduler_flags: Sequence[str] = ()
    expects_denials: bool = False


class PlaneLayout(msgspec.Struct, frozen=True, kw_only=True):
    """The binary directory, working directory and ports."""

    programs: Path
    folder: Path
    ports: Ports

    @property
    def etcd_url(self) -> str:
        return f"http://127.0.0.1:{self.ports.etcd}"

    @property
    def url(self) -> str:
        return f"https://127.0.0.1:{self.ports.api}"

    def program(self, name: str) -> str:
        return str(self.programs / name)

    def file(self, name: str) -> Path:
        return self.folder / name


def etcd(layout: PlaneLayout) -> list[str]:
    """Return the etcd command, with fsync disabled."""
    peers = f"http://127.0.0.1:{layout.ports.peer}"
    return [
        layout.program("etcd"),
        f"--data-dir={layout.file('etcd')}",
        f"--listen-client-urls={layout.etcd_url}",
        f"--advertise-client-urls={layout.etcd_url}",
        f"--listen-peer-urls={peers}",
        f"--initial-advertise-peer-urls={peers}",
        f"--initial-cluster=default={peers}",
        "--log-level=warn",
        "--unsafe-no-fsync",
    ]


def api_server(layout: PlaneLayout, options: PlaneOptions) -> list[str]:
    """Return the kube-apiserver command, with webhooks and aggregation."""
    disabled = [] if options.mounts_tokens else ["ServiceAccount"]
    if not options.has_controllers:
        # No controller would remove the taint.
        disabled.append("TaintNodesByCondition")
    return [
        layout.program("kube-apiserver"),
        f"--etcd-servers={layout.etcd_url}",
        "--bind-address=127.0.0.1",
        f"--secure-port={layout.ports.api}",
        f"--cert-dir={layout.folder}",
        *_tls_flags(layout),
        f"--client-ca-file={layout.file('ca.pem')}",
        f"--token-auth-file={layout.file('tokens.csv')}",
        "--authorization-mode=Node,RBAC",
        "--service-cluster-ip-range=10.0.0.0/24",
        "--service-account-issuer=https://127.0.0.1/",
        f"--service-account-key-file={layout.file('tls.key')}",
        f"--service-account-signing-key-file={layout.file('tls.key')}",
        f"--disable-admission-plugins={','.join(disabled)}",
        # Open watches must not block shutdown.
        "--shutdown-watch-termination-grace-period=1s",
        *_front_proxy_flags(layout),
        *options.api_flags,
    ]


def controller_manager(layout: PlaneLayout, options: PlaneOptions) -> list[str]:
    """Return the controller manager command, with fast node failure detection."""
    return [
        layout.program("kube-controller-manager"),
        f"--kubeconfig={layout.file('controllers.json')}",
        "--bind-address=127.0.0.1",
        f"--secure-port={layout.ports.controllers}",
        *_tls_flags(layout),
        f"--root-ca-file={layout.file('ca.pem')}",
        f"--service-account-private-key-file={layout.file('tls.key')}",
        # The default RBAC roles are bound per controller.
        "--use-service-account-credentials=true",
        "--leader-elect=false",
        "--node-monitor-period=1s",
        f"--node-monitor-grace-period={options.grace_s}s",
        f"--kube-api-qps={CLIENT_QPS}",
        f"--kube-api-burst={CLIENT_BURST}",
        *options.controller_flags,
    ]


def scheduler(layout: PlaneLayout) -> list[str]:
    return [
        layout.program("kube-scheduler"),
        f"--config={layout.file('scheduler-config.json')}",
        "--bind-address=127.0.0.1",
        f"--secure-port={layout.ports.scheduler}",
        *_tls_flags(layout),
    ]


def write_scheduler_configuration(layout: PlaneLayout, options: PlaneOptions) -> None:
    document: Object = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {
            "kubeconfig": str(layout.file("scheduler.json")),
            "qps": CLIENT_QPS,
            "burst": CLIENT_BURST,
        },
        "leaderElection": {"leaderElect": False},
    }
    for key, items in (("extenders", options.extenders), ("profiles", options.profiles)):
        if items:
            document[key] = list(items)
    layout.file("scheduler-config.json").write_text(json.dumps(document), encoding="utf-8")


def _tls_flags(layout: PlaneLayout) -> list[str]:
    return [
        f"--tls-cert-file={layout.file('tls.pem')}",
        f"--tls-private-key-file={layout.file('tls.key')}",
    ]


def _front_proxy_flags(layout: PlaneLayout) -> list[str]:
    """Return the aggregation flags. Only ExternalName Services are reachable."""
    return [
        f"--requestheader-client-ca-file={layout.file('front-ca.pem')}",
        "--requestheader-allowed-names=front-proxy-client",
        "--requestheader-username-headers=X-Remote-User",
        "--requestheader-group-headers=X-Remote-Group",
        "--requestheader-extra-headers-prefix=X-Remote-Extra-",
        f"--proxy-client-cert-file={layout.file('front.pem')}",
        f"--proxy-client-key-file={layout.file('front.key')}",
    ]
