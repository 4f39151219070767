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

    A pod without them takes `stop_s` to exit.
    """

    def __init__(self, plane, stop_s):
        self.pods = {}
        self._plane = plane
        self._stop_s = stop_s
        self._begun = set()

    def end(self, pod, code):
        """Let a pod's containers exit, unless they have done so."""
        if self.pods.get(pod["metadata"]["uid"], pod)["status"]["phase"] in {"Pending", "Running"}:
            state = {"terminated": {"exitCode": code, "finishedAt": _now()}}
            self._report(pod, "Failed" if code else "Succeeded", state)

    def watch(self, is_over):
        version = "0"
        while not is_over.is_set():
            url = (
                f"{self._plane.url}/api/v1/pods?watch=1&timeoutSeconds=2&resourceVersion={version}"
            )
            request = urllib.request.Request(url, headers={"Authorization": "Bearer admin-token"})
            with urllib.request.urlopen(request, context=self._plane.trust) as lines:
                for event in map(json.loads, lines):
                    version = event["object"]["metadata"]["resourceVersion"]
                    self._apply(event["type"], event["object"])

    def _apply(self, change, pod):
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
        self._report(pod, "Running", {"running": {"startedAt": now}}, startTime=now, **address)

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

    def _report(self, pod, phase, state, **status):
        is_ready = phase == "Running"
        shared = {"imageID": "", "ready": is_ready, "restartCount": 0, "state": state}
        status |= {
            "phase": phase,
            "conditions": [{"type": "Ready", "status": str(is_ready)}],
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
def stopping_kubelets(plane, stop_s):
    kubelets, is_over = StoppingKubelets(plane, stop_s), threading.Event()
    thread = threading.Thread(target=kubelets.watch, args=(is_over,))
    thread.start()
    try:
        yield kubelets
    finally:
        is_over.set()
        thread.join()
