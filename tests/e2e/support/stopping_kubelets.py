"""Kubelets whose pods take time to stop, and then report how they ended, as a Job needs it."""

import json
import threading
import time
import urllib.request
from contextlib import contextmanager, suppress

from springtide.base.timestamps import format_timestamp
from springtide.edge.machine import MachineWallClock
from tests.support.fakes.kubernetes.behavior import EXIT_CODE, STOP_S

_STATUS_PATCH = "application/strategic-merge-patch+json"
_REMOVAL_S = 0.5
"""From a pod's final status to its deletion."""


class StoppingKubelets:
    """Runs every bound pod. `pods` are by uid. A pod's annotations say how it reacts to SIGTERM.

    A pod without them takes `stop_s` to exit. While its namespace is `loading`, a new pod is not ready.
    """

    def __init__(self, plane, stop_s):
        self.pods = {}
        self.loading = set()
        self._plane = plane
        self._stop_s = stop_s
        self._begun = set()

    def end(self, pod, code):
        """Let a pod's containers exit, unless they have done so."""
        if self.pods.get(pod["metadata"]["uid"], pod)["status"]["phase"] in {"Pending", "Running"}:
            state = {"terminated": {"exitCode": code, "finishedAt": _now()}}
            self._report(pod, "Failed" if code else "Succeeded", state)

    def apply(self, change, pod):
        uid = pod["metadata"]["uid"]
        if change == "DELETED":
            del self.pods[uid]
            return
        self.pods[uid] = pod
        step = self._stop if "deletionTimestamp" in pod["metadata"] else self._start
        if pod["spec"].get("nodeName") and (uid, step) not in self._begun:
            self._begun.add((uid, step))
            threading.Thread(target=step, args=(pod,), daemon=True).start()

    def _start(self, pod):
        address = {"podIP": "10.1.0.1", "podIPs": [{"ip": "10.1.0.1"}]}
        now = _now()
        state = {"running": {"startedAt": now}}
        if pod["metadata"]["namespace"] in self.loading:
            self._report(pod, "Running", state, is_loading=True, startTime=now, **address)
        while pod["metadata"]["namespace"] in self.loading:
            time.sleep(0.1)
        if "deletionTimestamp" not in self.pods.get(pod["metadata"]["uid"], pod)["metadata"]:
            self._report(pod, "Running", state, startTime=now, **address)

    def _stop(self, pod):
        metadata = pod["metadata"]
        annotations = metadata.get("annotations", {})
        needs_s = float(annotations.get(STOP_S, self._stop_s))
        grace_s = metadata["deletionGracePeriodSeconds"]
        time.sleep(min(needs_s, grace_s))
        self.end(pod, int(annotations.get(EXIT_CODE, 143)) if needs_s <= grace_s else 137)
        time.sleep(_REMOVAL_S)
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
        with suppress(OSError):
            self._plane.request("DELETE", pod_path(pod), options)

    def _report(self, pod, phase, state, *, is_loading=False, **status):
        is_ready = phase == "Running" and not is_loading
        shared = {"imageID": "", "ready": is_ready, "restartCount": 0, "state": state}
        status |= {
            "phase": phase,
            "conditions": [
                {"type": "Ready", "status": str(is_ready), "lastTransitionTime": _now()}
            ],
            "containerStatuses": [
                {"name": item["name"], "image": item["image"], **shared}
                for item in pod["spec"]["containers"]
            ],
        }
        body = {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status}
        with suppress(OSError):
            self._plane.request(
                "PATCH", f"{pod_path(pod)}/status", body, content_type=_STATUS_PATCH
            )


def _now():
    return format_timestamp(MachineWallClock().unix_s())


def pod_path(pod):
    return f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"


@contextmanager
def watching(plane, path, receive):
    """Pass the type and the object of each change in a collection to `receive`, in a thread."""

    def watch():
        version = "0"
        while not is_over.is_set():
            url = f"{plane.url}{path}?watch=1&timeoutSeconds=2&resourceVersion={version}"
            request = urllib.request.Request(url, headers={"Authorization": "Bearer admin-token"})
            with urllib.request.urlopen(request, context=plane.trust) as lines:
                for event in map(json.loads, lines):
                    version = event["object"]["metadata"]["resourceVersion"]
                    receive(event["type"], event["object"])

    is_over, thread = threading.Event(), threading.Thread(target=watch)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@contextmanager
def stopping_kubelets(plane, stop_s):
    kubelets = StoppingKubelets(plane, stop_s)
    with watching(plane, "/api/v1/pods", kubelets.apply):
        yield kubelets
