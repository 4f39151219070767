"""The configuration of the pod's HAProxy, and the answers of its master socket.

The names of the sections and variables are a contract between `inject` and the sidecar. The
frontend's name has its version.
"""

import csv
import re
from collections.abc import Mapping
from typing import Final

import msgspec

SHOW_WORKERS: Final = "show proc"
SHOW_STATS: Final = "show stat -1 3 -1"
"""Frontends and backends, without servers."""
SHOW_PORTS: Final = "get var proc.server_ports"
SHOW_GOAWAY_SAFE: Final = "get var proc.goaway_safe"
_FRONTEND: Final = "springtide-v1"
_COUNTED: Final = ("kept", "closed", "http2")

_CONFIGURATION: Final = """\
global
  nbthread 1
  # Some runtimes allow a billion files, and HAProxy sizes its tables by that.
  fd-hard-limit 65536
  # A server on the same port must fail, not share the requests.
  noreuseport
  # A request's headers must fit in one buffer.
  tune.bufsize 73728
  tune.http.maxhdr 1000
  # By default, a gRPC client would queue its 101st call. From 3.1 on, one upload may fill the
  # buffers of all these streams.
  .if version_before(3.1)
    tune.h2.max-concurrent-streams 10000
    # By default, an upload waits a round trip for each 64 KiB. More than this would delay the
    # calls that queue behind the window of an upload which the server reads slowly.
    tune.h2.initial-window-size 1048576
  .endif
  # Otherwise an upload can hang if the server responds before it has read all of it.
  .if version_atleast(2.9)
    tune.disable-zero-copy-forwarding
  .endif
  # Newer releases would end a worker after 50 reloads, and so cut its streams.
  mworker-max-reloads 2000000000
  set-var proc.server_ports str({server_ports})
  set-var proc.goaway_safe int(1)

defaults
  mode http
  retries 0
  option http-no-delay
  option abortonclose
  option clitcpka
  # The longest that HAProxy takes.
  timeout connect 24d
  timeout client 24d
  timeout server 24d
  # Longer than load balancers keep an idle connection, so that they close first.
  timeout http-keep-alive 2h

frontend {frontend}
{listeners}
  # A further address would make a server that counts its proxies take the last one for the client.
  option forwardfor if-none
  # The sidecar sets this table's only entry while the pod drains.
  stick-table type integer size 1 store gpt0
  acl closing int(1),table_gpt0({frontend}) -m int eq 1
  acl http2 fc_http_major 2
  acl checker req.fhdr(user-agent) -m beg kube-probe/ Prometheus/ springtide/ GoogleHC/ ELB-HealthChecker/ Envoy/HC
  acl checker req.fhdr(x-prometheus-scrape-timeout-seconds) -m found
  acl checker path /metrics /metrics/ /v1/metrics /health /healthz /livez /readyz /ping /v1/models
  acl checker path_beg /v1/health/ /v2/health/
  acl grpc_check path_beg /grpc.health.v1.Health/
  acl grpc_check path /inference.GRPCInferenceService/ServerLive /inference.GRPCInferenceService/ServerReady
  # Some HTTP/2 clients, such as httpx and grpclib, fail their running requests at a GOAWAY.
  acl takes_goaway req.fhdr(content-type) -m beg application/grpc
  acl takes_goaway req.fhdr(user-agent) -m beg Go-http-client/
  acl grpclib req.fhdr(user-agent) -m sub grpclib
  http-request set-var(proc.goaway_safe) int(0) if http2 !takes_goaway !checker || http2 grpclib
  http-request set-var(txn.began_ms) date(0,ms)
  http-request set-var(sess.began_ms,ifnotset) date(0,ms)
  use_backend http2-checks if http2 grpc_check || http2 METH_GET checker
  use_backend http2 if http2
  use_backend checks if METH_GET checker
  use_backend closed if closing || {{ req.hdr(upgrade) -i websocket }}
  default_backend kept
  http-after-response set-header connection close if closing !http2 {{ status ge 200 }}
  # A Service chooses a pod only for a new connection, so a new pod needs connections to end.
  # Many short responses have no length either, so a stream does not end a young connection.
  acl expired date(0,ms),sub(sess.began_ms) -m int ge 10000
  acl expired date(0,ms),sub(txn.began_ms) -m int ge 1000
  acl young date(0,ms),sub(sess.began_ms) -m int lt 1000
  acl stream res.hdr(transfer-encoding) -m found
  http-after-response set-header connection close if expired !http2 {{ status ge 200 }}
  http-after-response set-header connection close if stream !young !http2 {{ status ge 200 }}

# 0.0.0.0:0 is the address that the client called, so the server does not take it for localhost.
# No connection to the server is shared: its idle timeout could end a request, and one stream that
# its client does not read would block the others.
# Without a server, the client's connection ends, as it would without the proxy.
"""
# With `defer-accept`, a connection goes to the worker that is current when its first bytes arrive.
# A stopping worker would answer the handshake with GOAWAY. In HTTP, the client always speaks first.
_LISTENER: Final = """\
  bind 0.0.0.0:{port} defer-accept
  .if defined(HAS_IPV6)
    bind :::{port} v6only defer-accept
  .endif
  http-request set-dst-port int({server_port}) if {{ dst_port {port} }}"""
_HTTP1_BACKEND: Final = """\
backend {name}
  option http-server-close
  errorfile 502 /dev/null
  errorfile 503 /dev/null
  server pod 0.0.0.0:0
"""
_HTTP2_BACKEND: Final = """\
backend {name}
  http-reuse never
  server pod 0.0.0.0:0 proto h2 max-reuse 0
"""


class ProxyWorker(msgspec.Struct, frozen=True, kw_only=True):
    """The numbers of one worker process. The totals run from its start.

    A `kept` request is one of HTTP/1 whose client may not have been told to close its connection.
    """

    pid: int
    connections: int = 0
    requests: int = 0
    requests_total: int = 0
    kept: int = 0
    kept_total: int = 0
    http2: int = 0
    http2_total: int = 0
    http2_refused_total: int = 0


def proxy_configuration(server_ports: Mapping[int, int]) -> str:
    """The keys are the ports on which the proxy listens."""
    listeners = [
        _LISTENER.format(port=port, server_port=server_port)
        for port, server_port in server_ports.items()
    ]
    text = _CONFIGURATION.format(
        frontend=_FRONTEND,
        listeners="\n".join(listeners),
        server_ports="-".join(map(str, server_ports.values())),
    )
    for name in ("kept", "closed", "checks"):
        text += _HTTP1_BACKEND.format(name=name)
    for name in ("http2", "http2-checks"):
        text += _HTTP2_BACKEND.format(name=name)
    return text


def closing_command(*, is_closing: bool) -> str:
    return f"set table {_FRONTEND} key 1 data.gpt0 {int(is_closing)}"


def pausing_command(*, is_paused: bool) -> str:
    """A worker with a connection has reached a limit of 1, and 0 restores its original limit."""
    return f"set maxconn global {int(is_paused)}"


def read_pids(answer: str) -> list[int]:
    """Return the current worker, and then those from before a reload. Raises ValueError."""
    # The headings do not tell: after a failed reload, even the current worker is listed as old.
    rows = re.findall(r"^(\d+) +worker +(\d+) ", answer, re.MULTILINE)
    if not rows:
        raise ValueError("it lists no worker")
    reloads = {int(pid): int(count) for pid, count in rows}
    return sorted(reloads, key=reloads.__getitem__)


def read_server_ports(answer: str) -> list[int]:
    """Raises ValueError."""
    found = re.search(r"value=<([\d-]+)>", answer)
    if found is None:
        raise ValueError("it names no server port")
    return [int(port) for port in found[1].split("-")]


def read_goaway_safe(answer: str) -> bool:
    return "value=<1>" in answer


def read_worker(pid: int, answer: str) -> ProxyWorker:
    """Raises ValueError, also for an answer that was cut short."""
    try:
        rows = {row["# pxname"]: row for row in csv.DictReader(answer.splitlines(), restval="")}
        # A frontend's sessions are connections, and a backend's are requests.
        return ProxyWorker(
            pid=pid,
            connections=int(rows[_FRONTEND]["scur"]),
            requests=sum(int(rows[name]["scur"]) for name in _COUNTED),
            requests_total=sum(int(rows[name]["stot"]) for name in _COUNTED),
            kept=int(rows["kept"]["scur"]),
            kept_total=int(rows["kept"]["stot"]),
            http2=int(rows["http2"]["scur"]),
            http2_total=int(rows["http2"]["stot"]),
            http2_refused_total=int(rows["http2"]["econ"]),
        )
    except (KeyError, csv.Error) as error:
        raise ValueError(f"its statistics lack {error}") from error
