"""Workloads that get their sidecar from `replicas inject`, and a scale-down by their own KEDA trigger."""

import json
import random
import time
from contextlib import ExitStack
from copy import deepcopy
from typing import Final

import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.kubelet.configuration import IMAGE
from tests.e2e.support.replicas.stack_base import springtide
from tests.e2e.support.replicas.stack_manifests import StackIdentity
from tests.e2e.support.serving import manifests, prometheus
from tests.e2e.support.serving.keda import trigger_value
from tests.e2e.support.serving.manifests import Protection
from tests.e2e.support.serving.servers import PROXY_FOLDER
from tests.e2e.support.serving.workload import WAIT_S, ServingWorkload
from tests.support.harness.polling import eventually

PROXY: Final = "springtide-proxy"
PODS, BUSY = 5, 2
WINDOW_S: Final = 45
"""The HPA's stabilization window, whose default is 300 s."""
SESSION_REST_S: Final = 60
"""How long the sessions last after the count has been lowered."""
QUICK_HPA: Final = ("--allow-scale-down", "--scale-down-window=2", "--scale-down-period=2")
_IMAGE_USER: Final = 65532
_POLL_S: Final = 0.25


class ScaleDown(msgspec.Struct, frozen=True, kw_only=True):
    """The times run from the first deletion until only `BUSY` pods exist."""

    busy_deleted: int
    cut: list[str]
    duration_s: float
    surplus_pod_s: float


def plain(
    workload: ServingWorkload, replicas: int, protection: Protection = Protection.NONE
) -> Object:
    identity = StackIdentity(name=workload.name, kind=workload.kind)
    return manifests.workload(identity, workload.cluster.server, protection, replicas)


def server_options(workload: ServingWorkload) -> list[str]:
    server = workload.cluster.server
    url = f"http://127.0.0.1:{server.stats_port}/metrics"
    return [f"--metrics-url={url}", *(f"--gauge={gauge}" for gauge in server.gauges)]


def inject(workload: ServingWorkload, objects: list[Object], *options: str) -> dict[str, Object]:
    """Return the output by kind. Each added container gets only what its image would bring.

    The workload starts at its count, which `inject` would refuse beside an autoscaler.
    """
    objects = deepcopy(objects)
    (body,) = (item for item in objects if item["kind"] == workload.kind)
    count = body["spec"].pop("replicas", None)
    file = workload.plane.layout.file(f"{workload.name}-chart.json")
    file.write_text(json.dumps(objects))
    output = springtide(
        "replicas", "inject", f"--filename={file}", f"--image={IMAGE}", "-ojson", *options
    )
    by_kind = {item["kind"]: item for item in json.loads(output)["items"]}
    if count is not None:
        by_kind[workload.kind]["spec"]["replicas"] = count
    pod = by_kind[workload.kind]["spec"]["template"]["spec"]
    server, sidecar = pod["containers"]
    sidecar["command"] = manifests.SPRINGTIDE
    sidecar["env"].append({"name": "PYTHONPATH", "value": manifests.PYTHON_PATH})
    sidecar.setdefault("volumeMounts", []).extend(server["volumeMounts"])
    sidecar["securityContext"]["runAsUser"] = _IMAGE_USER
    if "--proxy" in options:
        _replace_proxy_image(pod)
    return by_kind


def _replace_proxy_image(pod: Object) -> None:
    proxy = pod["initContainers"][-1]
    assert proxy["name"] == PROXY
    proxy["image"] = IMAGE
    environment = {
        "PATH": f"{PROXY_FOLDER}/bin:/programs",
        "LD_LIBRARY_PATH": f"{PROXY_FOLDER}/lib",
    }
    for name, value in environment.items():
        proxy.setdefault("env", []).append({"name": name, "value": value})
    for index, path in enumerate((PROXY_FOLDER, "/usr", "/lib", "/lib64")):
        name = f"proxy-image-{index}"
        pod["volumes"].append({"name": name, "hostPath": {"path": path}})
        proxy["volumeMounts"].append({"name": name, "mountPath": path, "readOnly": True})


def install(workload: ServingWorkload, chart: list[Object], *options: str) -> None:
    """Apply the output of `inject`."""
    objects = inject(workload, chart, *options)
    if monitor := objects.pop("PodMonitor", None):
        workload.cluster.prometheus.scrape(monitor)
    workload.apply(*objects.values())


def full_mode(
    workload: ServingWorkload, thresholds: Object | None = None, **sections: object
) -> list[str]:
    """Return the options for a configuration without the fields that are derived."""
    identity = StackIdentity(name=workload.name, kind=workload.kind)
    document = manifests.configuration(identity, workload.cluster.server) | sections
    for field in ("workload", "store", "deployment", "process", "application"):
        del document[field]
    if thresholds:
        document["policies"]["custom"][0]["thresholds"] = thresholds
    file = workload.plane.layout.file(f"{workload.name}-config.json")
    file.write_text(json.dumps(document))
    options = [f"--config={file}", "--without=PrometheusRule"]
    if workload.cluster.has_keda:
        options.append("--metrics-api=keda")
    return options


def scale_down(workload: ServingWorkload, protection: Protection, seed: int) -> ScaleDown:
    """Give each pod a session, end all but `BUSY` of them, and let KEDA follow."""
    pods = sorted(_start_with_keda(workload, protection))
    busy = set(random.Random(seed).sample(pods, BUSY))
    with workload.clients.counting() as tally, ExitStack() as lasting:
        with ExitStack() as ending:
            for pod in pods:
                (lasting if pod in busy else ending).enter_context(workload.clients.holding(pod, 1))
            eventually(
                lambda: trigger_value(workload.plane, workload.name, 0),
                lambda sessions: sessions == str(PODS),
                timeout_s=WAIT_S,
            )
            patch = json.dumps({"spec": {"minReplicaCount": BUSY}})
            workload.kubectl("patch", "so", workload.name, "--type=merge", "-p", patch)
        eventually(workload.endpoints.ready, lambda ready: len(ready) < PODS, timeout_s=WAIT_S)
        start_s = last_s = time.monotonic()
        surplus_pod_s = 0.0
        while surplus := len(workload.pods()) - BUSY:
            time.sleep(_POLL_S)
            now_s = time.monotonic()
            surplus_pod_s, last_s = surplus_pod_s + surplus * (now_s - last_s), now_s
            assert now_s - start_s < SESSION_REST_S + WAIT_S, "the surplus pods stay"
            if now_s - start_s >= SESSION_REST_S:
                lasting.close()
    return ScaleDown(
        busy_deleted=len(busy - set(workload.pods())),
        cut=tally.cut,
        duration_s=last_s - start_s,
        surplus_pod_s=surplus_pod_s,
    )


def _start_with_keda(workload: ServingWorkload, protection: Protection) -> set[str]:
    is_injected = protection is Protection.SPRINGTIDE
    body = plain(workload, PODS, Protection.NONE if is_injected else protection)
    (server,) = body["spec"]["template"]["spec"]["containers"]
    server["ports"].append({"name": "stats", "containerPort": workload.cluster.server.stats_port})
    chart = [manifests.service(workload.name), body, _scaled_object(workload)]
    if is_injected:
        chart = [*inject(workload, chart, *server_options(workload)).values()]
    endpoint = {
        "port": "stats",
        "path": "/metrics",
        "honorLabels": False,
        "relabelings": [],
        "metricRelabelings": [],
    }
    spec = {"selector": body["spec"]["selector"], "podMetricsEndpoints": [endpoint]}
    workload.cluster.prometheus.scrape({"metadata": {"name": workload.name}, "spec": spec})
    workload.apply(*chart)
    return workload.wait_for_pods(PODS)


def _scaled_object(workload: ServingWorkload) -> Object:
    """A pod for each session."""
    (gauge,) = workload.cluster.server.gauges
    query = f'sum({gauge} and on (job) up{{job="{workload.name}"}})'
    metadata = {"serverAddress": prometheus.URL, "query": query, "threshold": "1"}
    behavior = {"scaleDown": {"stabilizationWindowSeconds": WINDOW_S}}
    return {
        "apiVersion": "keda.sh/v1alpha1",
        "kind": "ScaledObject",
        "metadata": {"name": workload.name},
        "spec": {
            "scaleTargetRef": {"name": workload.name},
            "minReplicaCount": PODS,
            "maxReplicaCount": PODS,
            "advanced": {"horizontalPodAutoscalerConfig": {"behavior": behavior}},
            "triggers": [{"type": "prometheus", "metadata": metadata}],
        },
    }
