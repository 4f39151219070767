"""Follows the Jobs and Workloads of a control plane, and waits until Kueue has decided."""

import json
import socket
import threading
import time
from collections import Counter, defaultdict
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException, HTTPSConnection
from urllib.error import HTTPError

from tests.e2e.support.bulk import send_all
from tests.e2e.support.kueue import API, collection
from tests.support.harness.polling import eventually

QUIET_S = 2.5
"""Longer than the second for which Kueue batches its requeues."""
SETTLE_S = 300
EVICTIONS_MAX = 6
"""A job that is preempted more often after one submission is in a loop."""
_PATHS = {"Job": "/apis/batch/v1/jobs", "Workload": f"{API}/workloads"}


def condition(obj, name):
    """Return an object's condition if it is true."""
    items = obj.get("status", {}).get("conditions", ())
    return next((c for c in items if c["type"] == name and c["status"] == "True"), None)


@contextmanager
def watched_jobs(plane):
    jobs = WatchedJobs(plane)
    with ExitStack() as stack:
        for kind, path in _PATHS.items():
            connection = HTTPSConnection("127.0.0.1", plane.layout.ports.api, context=plane.trust)
            stack.callback(connection.close)
            headers = {"Authorization": "Bearer admin-token"}
            connection.request("GET", f"{path}?watch=1&timeoutSeconds=3600", headers=headers)
            response = connection.getresponse()
            thread = threading.Thread(target=jobs.receive, args=(kind, response), daemon=True)
            thread.start()
            stack.callback(thread.join, 10)
            stack.callback(connection.sock.shutdown, socket.SHUT_RDWR)
        yield jobs


class WatchedJobs:
    """`preemptions` has, by namespace, each victim's job and the message that names the preemptor."""

    def __init__(self, plane):
        self.plane = plane
        self.preemptions = defaultdict(list)
        self.admissions = {}
        self._objects = defaultdict(dict)
        self._changed_s = defaultdict(float)
        self._lock = threading.Lock()

    def receive(self, kind, response):
        with suppress(OSError, HTTPException):
            for line in response:
                event = json.loads(line)
                with self._lock:
                    self._update(kind, event["object"], is_deleted=event["type"] == "DELETED")

    def objects(self, namespace, kind):
        """Return Jobs or Workloads by the name of the Job."""
        with self._lock:
            return {name: obj for (k, name), obj in self._objects[namespace].items() if k == kind}

    def submit(self, jobs):
        for job in jobs:
            self.admissions.pop((job["metadata"]["namespace"], job["metadata"]["name"]), None)
        send_all(self.plane, "POST", [(collection(job), job) for job in jobs])
        keys = [(job["metadata"]["namespace"], job["metadata"]["name"]) for job in jobs]
        self._wait(lambda: [key for key in keys if key[1] not in self.objects(key[0], "Workload")])

    def delete(self, keys):
        """Delete Jobs, and then their Workloads as the garbage collector would."""
        for kind in _PATHS:
            objects = filter(None, (self.objects(space, kind).get(name) for space, name in keys))
            options = {"propagationPolicy": "Background"}
            paths = [f"{collection(obj)}/{obj['metadata']['name']}" for obj in objects]
            send_all(self.plane, "DELETE", [(path, options) for path in paths])

        def remaining():
            time.sleep(0.5)
            workloads = (self.objects(space, "Workload").get(name) for space, name in keys)
            paths = [f"{collection(obj)}/{obj['metadata']['name']}" for obj in workloads if obj]
            # Kueue may fail to remove the finalizer of a Workload that is deleted so soon.
            for path in paths:
                try:
                    self.plane.patch(path, {"metadata": {"finalizers": None}})
                except HTTPError as error:
                    error.close()
            return paths

        self._wait(remaining)

    def is_looping(self, namespace):
        counts = Counter(victim for victim, _ in self.preemptions[namespace])
        return max(counts.values(), default=0) > EVICTIONS_MAX

    def settle(self, namespaces):
        """Wait until no decision has changed for a while, and every Job follows its Workload."""
        start_s = time.monotonic()

        def busy():
            time.sleep(0.3)
            since_s = time.monotonic() - QUIET_S
            return [
                name
                for name in namespaces
                if not self.is_looping(name)
                and (max(start_s, self._changed_s[name]) > since_s or self._is_pending(name))
            ]

        self._wait(busy)

    def _wait(self, remaining):
        eventually(remaining, lambda items: not items, timeout_s=SETTLE_S)

    def _is_pending(self, namespace):
        jobs, workloads = self.objects(namespace, "Job"), self.objects(namespace, "Workload")
        tried = {
            workload["spec"]["queueName"]
            for workload in workloads.values()
            if workload.get("status", {}).get("conditions") and not condition(workload, "Admitted")
        }
        for name, workload in workloads.items():
            if condition(workload, "Finished") or not workload["spec"]["active"]:
                continue
            is_admitted = bool(condition(workload, "Admitted"))
            if is_admitted == jobs[name]["spec"]["suspend"]:
                return True
            if is_admitted and condition(workload, "Evicted"):
                return True
            if not is_admitted and "Pending the preemption" in str(workload.get("status")):
                return True
            # Only a job behind the head of a StrictFIFO queue is never tried.
            if not is_admitted and workload["spec"]["queueName"] not in tried:
                return True
        return False

    def _update(self, kind, obj, *, is_deleted):
        metadata = obj["metadata"]
        namespace = metadata["namespace"]
        name = (metadata if kind == "Job" else metadata["ownerReferences"][0])["name"]
        previous = self._objects[namespace].pop((kind, name), {})
        if not is_deleted:
            self._objects[namespace][kind, name] = obj
        # Kueue rewrites the message of a blocked head forever.
        if is_deleted or not previous or _decisions(previous) != _decisions(obj):
            self._changed_s[namespace] = time.monotonic()
        if (preempted := condition(obj, "Preempted")) and not condition(previous, "Preempted"):
            self.preemptions[namespace].append((name, preempted["message"]))
        if condition(obj, "Admitted"):
            self.admissions.setdefault((namespace, name), obj)


def _decisions(obj):
    return {c["type"]: c["status"] for c in obj.get("status", {}).get("conditions", ())}
