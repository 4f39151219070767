"""The inference recipe with short periods, and the same workload without Springtide."""

import enum
import json
import re
import sys
from typing import Final, assert_never

from tests.e2e.support.commands import Object
from tests.e2e.support.kubelet.configuration import IMAGE
from tests.e2e.support.kubelet.node import PYTHON_FOLDERS, REPOSITORY
from tests.e2e.support.replicas import stack_manifests
from tests.e2e.support.replicas.stack_manifests import ADMIN_PORT, METRICS_PORT, StackIdentity
from tests.e2e.support.serving import prometheus
from tests.e2e.support.serving.servers import INPUT_FILE, PORT, PROGRAM_FOLDER, SLOTS, Server

SERVER, SIDECAR = "server", "replicas"
SPRINGTIDE: Final = (sys.executable, "-m", "springtide")
TOKEN: Final = "admin-api-token"
LOADING_S: Final = 3
"""Stands in for loading a model: the sidecar runs before its server does."""
GRACE_S: Final = 300
"""Longer than any wait of the tests, so a pod that ends has not just run out of time."""
UNAVAILABLE_TIMEOUT_S: Final = 15
CLIENTS_FOR_PODS: Final = {1: 2, 3: 9}
"""Loads for which both thresholds give the same count."""
PYTHON_PATH: Final = f"{REPOSITORY}/src"
"""The environment may be installed from another checkout, which the node does not have."""
_HOST_PATHS: Final = sorted({"/usr", "/lib", "/lib64", PROGRAM_FOLDER, INPUT_FILE, *PYTHON_FOLDERS})


class Protection(enum.Enum):
    """What protects a departing pod's sessions."""

    NONE = "SIGTERM"
    HOOK = "preStop hook"
    SPRINGTIDE = "Springtide"


def configuration(identity: StackIdentity, server: Server) -> Object:
    stats = f"http://127.0.0.1:{server.stats_port}"
    policy = {
        "metric": "hpa_inflight_requests",
        "aggregation": {"operator": "sum"},
        "thresholds": {"up": SLOTS, "down": SLOTS - 1},
    }
    requests = {
        "url": f"{stats}/metrics",
        "health": f"{stats}/health",
        "gauges": server.gauges,
        "quietTime": "1s",
    }
    return stack_manifests.configuration(identity, prometheus.URL) | {
        "controller": {"enabled": True, "earlyReady": True, "stopGrace": f"{GRACE_S}s"},
        "replicas": {"min": 1, "max": 4},
        # Longer than Prometheus takes to scrape a new pod, whose sessions are missing till then.
        "scaleDown": {"window": "10s"},
        "schedule": {"period": "2s"},
        "scaleUpPublish": "early",
        "unavailableTimeout": f"{UNAVAILABLE_TIMEOUT_S}s",
        "application": {"requests": requests},
        "policies": {"custom": [policy]},
        "store": {"kubernetes": {"selector": f"app={identity.name}", "container": SIDECAR}},
        # This kubelet serves no `kubectl exec`, so the status is read over the network.
        "process": {
            "prestopOnMetrics": True,
            "bindAddress": f"0.0.0.0:{ADMIN_PORT}",
            "tokenFile": "/config/token",
        },
    }


def config_map(identity: StackIdentity, document: Object) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": identity.name},
        "data": {"replicas.json": json.dumps(document), "token": TOKEN},
    }


def service(name: str) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": "http"}]},
    }


def workload(
    identity: StackIdentity, server: Server, protection: Protection, replicas: int
) -> Object:
    """Return the workload, before the patch of `replicas manifest`."""
    paths = {f"host-{index}": path for index, path in enumerate(_HOST_PATHS)}
    mounts = [{"name": name, "mountPath": path, "readOnly": True} for name, path in paths.items()]
    container = _server_container(server, mounts)
    spec: Object = {
        "containers": [container],
        "volumes": [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()],
    }
    match protection:
        case Protection.NONE:
            pass
        case Protection.HOOK:
            container["lifecycle"] = {"preStop": {"exec": {"command": _plain_hook(server)}}}
            spec["terminationGracePeriodSeconds"] = GRACE_S
        case Protection.SPRINGTIDE:
            spec["containers"].append(_sidecar(mounts))
            spec["volumes"].append({"name": "config", "configMap": {"name": identity.name}})
        case _:
            assert_never(protection)
    body = stack_manifests.workload(identity, replicas)
    body["spec"]["template"]["spec"] = spec
    return body


def _server_container(server: Server, mounts: list[Object]) -> Object:
    return {
        "name": SERVER,
        "image": IMAGE,
        "workingDir": PROGRAM_FOLDER,
        "command": ["sh", "-c", f"sleep {LOADING_S}; {server.script}"],
        "ports": [{"name": "http", "containerPort": PORT}],
        "readinessProbe": {
            "httpGet": {"path": "/health", "port": server.stats_port},
            "periodSeconds": 1,
            "timeoutSeconds": 10,
        },
        "volumeMounts": mounts,
    }


def _sidecar(mounts: list[Object]) -> Object:
    return {
        "name": SIDECAR,
        "image": IMAGE,
        "command": SPRINGTIDE,
        "args": ["replicas", "run", "--config=/config/replicas.json"],
        "env": [{"name": "PYTHONPATH", "value": PYTHON_PATH}],
        "ports": [{"name": "metrics", "containerPort": METRICS_PORT}],
        "volumeMounts": [*mounts, {"name": "config", "mountPath": "/config"}],
    }


def _plain_hook(server: Server) -> list[str]:
    gauges = "|".join(map(re.escape, server.gauges))
    page = f"http://127.0.0.1:{server.stats_port}/metrics"
    is_busy = f"wget -qO- {page} | grep -Eq '^({gauges}) [1-9]'"
    return ["sh", "-c", f"sleep 5; while {is_busy}; do sleep 1; done"]
