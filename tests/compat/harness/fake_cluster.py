"""A Kubernetes API server in memory.

It can list, watch, get, create, update, patch, delete, bind and evict. A custom resource group
exists if the cluster starts with an object of it.
"""

import copy
import json
import re
import threading
import uuid
from contextlib import contextmanager
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit

from tests.compat.harness.clock import timestamp
from tests.compat.harness.loopback import serving
from tests.compat.harness.objects import ADMINISTRATOR, name_of, object_list
from tests.compat.harness.patches import json_patch, merge_patch

ROUTE = re.compile(
    r"/(?:api/v1|apis/(?P<group>[^/]+)/[^/]+)(?:/namespaces/(?P<namespace>[^/]+)(?=/))?"
    r"/(?P<plural>[^/]+)(?:/(?P<name>[^/]+))?(?:/(?P<subresource>[^/]+))?$"
)
BUILT_IN_GROUP = re.compile(r"[^.]*|.*\.k8s\.io")
SELECTOR_TERM = re.compile(r"([^!=]+)(!=|==?|)(.*)")
# A client may leave out the kind of what it creates.
KINDS = {
    "pods": "Pod",
    "nodes": "Node",
    "configmaps": "ConfigMap",
    "events": "Event",
    "leases": "Lease",
}


class Key(NamedTuple):
    plural: str
    namespace: str
    name: str | None


@contextmanager
def fake_cluster(workspace, items):
    cluster = FakeCluster(items)
    with serving(cluster.respond) as url:
        cluster.kubeconfig = workspace.kubeconfig(url)
        try:
            yield cluster
        finally:
            cluster.is_open = False


class FakeCluster:
    """Hold `changed` to make several changes at once."""

    def __init__(self, items):
        self.kubeconfig = None
        self.is_open = True
        self.forbidden_plurals = set()
        self.before_first_eviction = None
        self.changed = threading.Condition()
        self._objects = {}
        # Every version of every object. A resource version is a length of this list.
        self._history = []
        self._groups = {item["apiVersion"].rpartition("/")[0] for item in items}
        for item in items:
            self.put(item)

    def all(self, kind=None):
        with self.changed:
            items = [item for item in self._objects.values() if kind in (None, item["kind"])]
            return copy.deepcopy(items)

    def get(self, kind, name):
        return next((item for item in self.all(kind) if name_of(item) == name), None)

    def put(self, item):
        item = copy.deepcopy(item)
        metadata = item["metadata"]
        metadata.setdefault("name", metadata.get("generateName", "") + uuid.uuid4().hex[:5])
        metadata["uid"] = metadata.get("uid") or str(uuid.uuid4())
        metadata["creationTimestamp"] = metadata.get("creationTimestamp") or timestamp()
        key = key_of(item)
        with self.changed:
            self._record("MODIFIED" if key in self._objects else "ADDED", key, item)
            self._objects[key] = item
        return item

    def delete(self, item):
        item = copy.deepcopy(item)
        key = key_of(item)
        with self.changed:
            self._record("DELETED", key, item)
            del self._objects[key]
        return item

    def _record(self, event_type, key, item):
        item["metadata"]["resourceVersion"] = str(len(self._history) + 1)
        self._history.append((event_type, key, item))
        self.changed.notify_all()

    def respond(self, request):
        url = urlsplit(request.path)
        route = ROUTE.match(url.path)
        if url.path.rstrip("/") == "/version":
            request.reply(200, {"major": "1", "minor": "37", "gitVersion": "v1.37.2"})
        elif url.path.endswith("reviews"):
            request.reply(201, {"status": {"allowed": True} | ADMINISTRATOR})
        elif route and route["plural"] in self.forbidden_plurals:
            request.reply(*failure(403, "Forbidden"))
        elif route and self._has_group(route["group"] or ""):
            self._respond_for_resource(request, route, dict(parse_qsl(url.query)))
        else:
            request.reply(*failure(404, "NotFound"))

    def _has_group(self, group):
        return BUILT_IN_GROUP.fullmatch(group) or group in self._groups

    def _respond_for_resource(self, request, route, query):
        key = Key(route["plural"], route["namespace"] or "", route["name"])
        body = json.loads(request.body or "{}")
        if route["subresource"] == "eviction" and is_dry_run(query, body):
            request.reply(201, body)
        elif request.command != "GET" or key.name:
            with self.changed:
                request.reply(*self._apply(request.command, key, route["subresource"], body))
        elif query.get("watch", "").lower() not in ("1", "true"):
            request.reply(200, self._list(key, query))
        elif query.get("sendInitialEvents"):
            # As an API server without streaming lists does.
            request.reply(*failure(422, "Invalid"))
        else:
            self._watch(request, key, query)

    def _list(self, scope, query):
        with self.changed:
            items = [
                item for key, item in self._objects.items() if selects(scope, query, key, item)
            ]
            return object_list(items, len(self._history))

    def _watch(self, request, scope, query):
        version = int(query.get("resourceVersion") or 0)
        request.reply(200)
        while self.is_open:
            with self.changed:
                if len(self._history) <= version:
                    self.changed.wait(timeout=1)
                events = self._history[version:]
                version = len(self._history)
            for event_type, key, item in events:
                if selects(scope, query, key, item):
                    line = json.dumps({"type": event_type, "object": item}) + "\n"
                    request.wfile.write(line.encode())

    def _apply(self, method, key, subresource, body):
        """Return the status and the body of the answer to a request for one object."""
        if method == "POST" and not key.name:
            return self._create(key, body)
        old = self._objects.get(key)
        if old is None:
            return failure(404, "NotFound")
        if method == "GET":
            return 200, old
        if subresource == "eviction" and self.before_first_eviction is None:
            self.before_first_eviction = self.all()
        if method == "DELETE" or subresource == "eviction":
            return 200, self.delete(old)
        if subresource == "binding":
            body = {
                "metadata": {"annotations": body["metadata"].get("annotations", {})},
                "spec": {"nodeName": body["target"]["name"]},
                "status": {"phase": "Running", "conditions": []},
            }
        return self._update(method, old, body)

    def _create(self, scope, body):
        if scope._replace(name=body["metadata"].get("name")) in self._objects:
            return failure(409, "AlreadyExists")
        item = {"apiVersion": "v1", "kind": KINDS.get(scope.plural)} | body
        metadata = {"namespace": scope.namespace} if scope.namespace else {}
        return 201, self.put(merge_patch(item, {"metadata": metadata}))

    def _update(self, method, old, body):
        if isinstance(body, list):
            try:
                new = json_patch(old, body)
            except LookupError:
                return failure(422, "Invalid")
        elif method == "PUT":
            new = body
        else:
            new = merge_patch(old, body)
        version = old["metadata"]["resourceVersion"]
        if new["metadata"].get("resourceVersion", version) != version:
            return failure(409, "Conflict")
        immutable = {"kind": old["kind"], "apiVersion": old["apiVersion"], "metadata": {}}
        for field in ("namespace", "uid", "creationTimestamp"):
            if field in old["metadata"]:
                immutable["metadata"][field] = old["metadata"][field]
        status = 201 if method == "POST" else 200
        return status, self.put(merge_patch(new, immutable))


def key_of(item) -> Key:
    plural = re.sub(r"(?<![aeiou])ys$", "ies", item["kind"].lower() + "s").replace("sss", "sses")
    return Key(plural, item["metadata"].get("namespace", ""), name_of(item))


def failure(code, reason):
    return code, {
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "reason": reason,
        "message": reason,
        "code": code,
    }


def is_dry_run(query, eviction) -> bool:
    return bool(query.get("dryRun") or eviction.get("deleteOptions", {}).get("dryRun"))


def selects(scope, query, key, item) -> bool:
    if key.plural != scope.plural or scope.namespace not in ("", key.namespace):
        return False
    if not matches(query.get("labelSelector", ""), item["metadata"].get("labels", {}).get):
        return False
    return matches(query.get("fieldSelector", ""), lambda path: field_of(item, path))


def matches(selector, read) -> bool:
    for term in filter(None, selector.split(",")):
        key, operator, value = SELECTOR_TERM.fullmatch(term).groups()
        if not operator:
            holds = read(key) is not None
        elif operator == "!=":
            holds = read(key) != value
        else:
            holds = read(key) == value
        if not holds:
            return False
    return True


def field_of(item, path):
    value = item
    for key in path.split("."):
        value = (value or {}).get(key)
    return value or ""
