"""A read-only fake API server with pagination and scripted failures.

List items have no `kind` or `apiVersion`, as on a real server. Unknown paths get 404. `scripted`
responses are served first, in order.
"""

import json
import re
import ssl
import threading
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar
from urllib.parse import parse_qsl, urlsplit

import msgspec

from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.k8s.installation import DEPLOYMENTS

Object = dict[str, Any]
_SERVED = (*RESOURCES, DEPLOYMENTS)
PATHS = {resource.kind: resource.path(resource.versions[0]) for resource in _SERVED}
VERSIONS = {
    resource.kind: f"{resource.group}/{resource.versions[0]}"
    if resource.group
    else resource.versions[0]
    for resource in _SERVED
}
NAMESPACED_PATH = re.compile(r"(.+)/namespaces/([^/]+)(/[^/]+)")
SELECTABLE_FIELDS = ("metadata.name", "spec.nodeName")


def _field(obj: Object, path: str) -> str:
    part, name = path.split(".")
    return obj.get(part, {}).get(name, "")


class ListReply(msgspec.Struct, frozen=True, kw_only=True):
    """A scripted response, which may instead abort the connection or never respond."""

    status: int = 200
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()
    aborts: bool = False
    hangs: bool = False


def status(code: int, message: str = "", *, retry_after: str = "") -> ListReply:
    """Return an error response with a Status body."""
    body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message}
    headers = (("Retry-After", retry_after),) if retry_after else ()
    return ListReply(status=code, body=json.dumps(body).encode(), headers=headers)


class ListRequest(msgspec.Struct, frozen=True, kw_only=True):
    path: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    body: bytes = b""


class ApiServer:
    """Serves lists by path and records the requests."""

    def __init__(
        self, objects: Sequence[Object], *, page_size: int, tls: ssl.SSLContext | None
    ) -> None:
        self.lists: dict[str, tuple[str, list[Object]]] = {
            path: (kind, []) for kind, path in PATHS.items() if not path.startswith("/apis/spring")
        }
        for obj in objects:
            self.lists.setdefault(PATHS[obj["kind"]], (obj["kind"], []))[1].append(obj)
        self.scripted: dict[str, list[ListReply]] = defaultdict(list)
        self.requests: list[ListRequest] = []
        self.date: str | None = None
        """The `Date` header, if it is not this machine's time."""
        self.closed = threading.Event()
        self.has_hung = threading.Event()
        self._page_size = page_size
        self._server = _Server(self)
        if tls is not None:
            self._server.socket = tls.wrap_socket(
                self._server.socket, server_side=True, do_handshake_on_connect=False
            )
        scheme = "http" if tls is None else "https"
        self.url = f"{scheme}://127.0.0.1:{self._server.server_port}"
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))
        self._thread.start()

    def serve_namespace(self, namespace: str) -> None:
        """Serve every list in this namespace too, whichever its objects name."""
        for path, listed in list(self.lists.items()):
            root, _, plural = path.rpartition("/")
            self.lists[f"{root}/namespaces/{namespace}/{plural}"] = listed

    def reply(self, request: ListRequest) -> ListReply:
        self.requests.append(request)
        if self.scripted[request.path]:
            return self.scripted[request.path].pop(0)
        if request.path in self.lists:
            return self._page(request, *self.lists[request.path])
        namespaced = NAMESPACED_PATH.fullmatch(request.path)
        if namespaced and (path := namespaced[1] + namespaced[3]) in self.lists:
            # A user who may not list a kind at all may not list it in a namespace either.
            if self.scripted[path]:
                return self.scripted[path][0]
            kind, objects = self.lists[path]
            own = [obj for obj in objects if _field(obj, "metadata.namespace") == namespaced[2]]
            return self._page(request, kind, own)
        for namespace in (
            self.lists[PATHS["Namespace"]][1] if "/namespaces/" in request.path else ()
        ):
            if request.path == f"{PATHS['Namespace']}/{namespace['metadata']['name']}":
                return ListReply(body=msgspec.json.encode(namespace))
        return status(404, "the server could not find the requested resource")

    def _page(self, request: ListRequest, kind: str, objects: list[Object]) -> ListReply:
        for term in request.query.get("fieldSelector", "").split(","):
            field, _, value = term.partition("=")
            if field in SELECTABLE_FIELDS:
                objects = [obj for obj in objects if _field(obj, field) == value]
        start = int(request.query.get("continue", "0"))
        # Cap the page size so that small lists are paginated too.
        size = min(int(request.query.get("limit", "0")) or len(objects), self._page_size)
        size = size if "limit" in request.query else len(objects)
        end = start + size
        items = [
            {key: value for key, value in obj.items() if key not in {"kind", "apiVersion"}}
            for obj in objects[start:end]
        ]
        metadata = {"resourceVersion": "7"}
        if end < len(objects):
            metadata["continue"] = str(end)
        version = VERSIONS[kind]
        page = {"kind": f"{kind}List", "apiVersion": version, "metadata": metadata, "items": items}
        return ListReply(body=msgspec.json.encode(page))

    def count(self, path: str) -> int:
        """Return the number of requests for a path."""
        return sum(request.path == path for request in self.requests)

    def close(self) -> None:
        """Release hanging requests and stop."""
        self.closed.set()
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


@contextmanager
def api_server(
    objects: Sequence[Object] = (), *, page_size: int = 500, tls: ssl.SSLContext | None = None
) -> Iterator[ApiServer]:
    server = ApiServer(objects, page_size=page_size, tls=tls)
    try:
        yield server
    finally:
        server.close()


def kubeconfig(
    path: Path,
    server: str,
    *,
    user: Mapping[str, Any] | None = None,
    cluster: Mapping[str, Any] | None = None,
) -> str:
    """Write a kubeconfig with the context `test`, and return its path."""
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": server, **(cluster or {})}}],
        "users": [{"name": "u", "user": dict(user or {"token": "t0ken"})}],
    }
    path.write_text(json.dumps(document), encoding="utf-8")
    return str(path)


class _Server(ThreadingHTTPServer):
    daemon_threads = False
    request_queue_size = 64

    def __init__(self, api: ApiServer) -> None:
        self.api = api
        super().__init__(("127.0.0.1", 0), _Handler)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore client disconnects, which tests cause on purpose."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # or the body waits 40 ms for the ACK of the headers
    # Keep-alive connections must not block shutdown.
    timeout: ClassVar[float | None] = 1.0

    def do_PATCH(self) -> None:
        """Accept a patch without applying it."""
        self.do_GET()

    def do_GET(self) -> None:
        assert isinstance(self.server, _Server)
        api = self.server.api
        parts = urlsplit(self.path)
        request = ListRequest(
            path=parts.path,
            query=dict(parse_qsl(parts.query)),
            headers={name: ", ".join(self.headers.get_all(name, ())) for name in self.headers},
            body=self.rfile.read(int(self.headers.get("Content-Length", "0"))),
        )
        reply = api.reply(request)
        if reply.hangs:
            api.has_hung.set()
            api.closed.wait()
        if reply.hangs or reply.aborts:
            self.close_connection = True
            return
        self.send_response_only(reply.status)
        self.send_header("Date", self.date_time_string() if api.date is None else api.date)
        for name, value in reply.headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(reply.body)))
        self.end_headers()
        self.wfile.write(reply.body)

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""
