"""The stored data of 0.6.0.

`freezing/writers_0_6_0.py` describes the stored data, and `checks/commands_0_6_0.py` has the checks
that need no server. A job that takes `omitted` also runs as a control without those fields.
"""

import json
import re
import time
import urllib.error
from collections import defaultdict
from urllib.parse import urlencode

from tests.compat.checks import commands_0_6_0, inject_effects
from tests.compat.checks.commands_0_6_0 import (
    PROXY_CONFIGURATION,
    avoided_types,
    hook_path,
    stored_items,
    template_of,
    unmarked_copy,
)
from tests.compat.freezing import writers_0_6_0 as writers
from tests.compat.freezing.builders import ready_node
from tests.compat.freezing.writers_0_5_0 import annotations_of, restart_container
from tests.compat.freezing.writers_0_6_0 import (
    ANCHOR,
    EARLIER_CONFIGS,
    FILLER,
    FIXTURES,
    GANG_STATUS,
    NEVER_COUNTED,
    REQUESTS_LEFT,
    gang_pod,
    replica_status,
)
from tests.compat.harness.autoscaler import COMPANION_STATUS, settle
from tests.compat.harness.clock import until
from tests.compat.harness.command_cases import commands
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.fake_proxy import fake_proxy
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import GPU, name_of, without
from tests.compat.harness.release import Release, job, with_control
from tests.compat.harness.servers import run_gang
from tests.compat.harness.sidecars import run_light_with, run_member
from tests.compat.harness.stored_clusters import stored_check, stored_objects, without_fields
from tests.compat.interface.ui import open_url, serve_ui

HOOK_DELAY_S = 7
"""The sleep in `inputs/chat.yaml`."""
POOL_FAILURES = "poolFailures"


def some_metrics(endpoint, *names):
    metrics = metrics_of(endpoint)
    return {name: metrics.get(name) for name in names}


def placeholders_of(cluster, group):
    """An anchor has another selector, and a filler has a label."""
    return [
        pod
        for pod in cluster.all("Pod")
        if pod["metadata"]["namespace"] != "t"
        and pod["spec"]["nodeSelector"].get("pool") == group
        and FILLER not in pod["metadata"]["labels"]
    ]


def configured_fields(pod):
    container = pod["spec"]["containers"][0]
    return {
        "namespace": pod["metadata"]["namespace"],
        "team": pod["metadata"]["labels"].get("team"),
        "owners": [owner["name"] for owner in pod["metadata"].get("ownerReferences", ())],
        "image": container["image"],
        "imagePullSecrets": pod["spec"]["imagePullSecrets"],
        "runAsUser": container["securityContext"]["runAsUser"],
    }


def companion(workspace, *omitted):
    """`large` has gone, and `small` is bound. New pods need nodes of `broken-b` and `spare`."""
    stored = stored_objects(FIXTURES, "companion")
    names = {}
    for label in (ANCHOR, FILLER):
        (pod,) = (item for item in stored if label in item["metadata"].get("labels", ()))
        names[label] = name_of(pod)
    items = without_fields(without(stored, "large"), *omitted)
    for item in items:
        if name_of(item) == COMPANION_STATUS and POOL_FAILURES in omitted:
            status = item["data"]["status"]
            item["data"]["status"] = re.sub(rf"(?m)^{POOL_FAILURES}:\n( .*\n)*", "", status)
    items += [writers.whole_card_pod(group, group) for group in ("broken-b", "spare")]
    items.append(unmarked_copy(stored))
    for item in items:
        if name_of(item) in ("small", "theirs"):
            item["spec"]["nodeName"] = "elsewhere"
    with (
        fake_cluster(workspace, items) as cluster,
        writers.run_placeholder(workspace, cluster) as autoscaler,
    ):
        settle(autoscaler, lambda: placeholders_of(cluster, "spare"))
        seen = {
            stored_check("a companion's anchor, filler and failing pool", omitted): {
                "keepsAnchor": bool(cluster.get("Pod", names[ANCHOR])),
                "keepsFiller": bool(cluster.get("Pod", names[FILLER])),
                "placeholdersOfSlow": len(placeholders_of(cluster, "slow")),
                "placeholdersOfBroken": len(placeholders_of(cluster, "broken-b")),
            }
        }
        if omitted:
            return seen
        until(lambda: not avoided_types(cluster)["small"]["isMarked"])
        return seen | {
            "stored: a companion removes only the types of card that it added": avoided_types(
                cluster
            ),
            "config: placeholder's file over SPRINGTIDE_PLACEHOLDER_DEFAULTS": configured_fields(
                placeholders_of(cluster, "spare")[0]
            ),
            "metrics: the wait of device pods": some_metrics(
                autoscaler, "springtide_autoscaler_device_pod_wait_seconds"
            ),
        }


def gang_cache(workspace, *omitted):
    """`peak` must evict `small` or `large`, and `next` fits only the node that `absent` holds."""
    items = without_fields(without(stored_objects(FIXTURES, "gangs"), GANG_STATUS), *omitted)
    items += [gang_pod("next", "b"), gang_pod("peak", "a", priority=1000)]
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, EARLIER_CONFIGS, cluster, "run"),
    ):

        def node_of(name):
            return cluster.get("Pod", name)["spec"].get("nodeName")

        until(lambda: node_of("peak"))
        until(lambda: node_of("next") or cluster.get("Pod", "next")["status"]["conditions"])
        gone = set(map(name_of, items)).difference(map(name_of, cluster.all()))
        seen = {
            "victims": sorted({name.partition("-")[0] for name in gone}),
            "holdsHome": not node_of("next"),
        }
    return {stored_check("the gang cache", omitted): seen}


def deployment_count(workspace, *omitted):
    """The HPA has lowered the count from three to two, which is no scale-up from one by hand."""
    stored = stored_objects(FIXTURES, "deployment", moves_replica_status=True)
    items = [*without_fields(stored, *omitted), writers.deployment(2)]
    with fake_cluster(workspace, items) as cluster:
        restart_container(cluster, "chat-0")
        with run_member(workspace, EARLIER_CONFIGS, cluster, 0) as member:
            has_acted = until(lambda: replica_status(cluster).get("workload_replicas") == 2)
            count = replica_status(cluster)["expect_replicas"] if has_acted else None
            seen = {stored_check("workload_replicas of a Deployment", omitted): count}
            if not omitted:
                names = ("hpa_could_serve", "hpa_scale_down_held")
                until(lambda: all(some_metrics(member, *names).values()))
                seen["metrics: a Deployment's leader"] = some_metrics(member, *names)
            return seen


def proxied_sidecar(workspace):
    """The sidecar of a pod that had no count restarts beside a proxy, whose requests never end."""
    annotations = template_of(stored_items("injected-proxy"))["metadata"]["annotations"]
    # The other sections have connections and health checks, which do not count.
    sessions = defaultdict(lambda: 100, kept=1, closed=2, http2=4)
    stored_hook = hook_path(template_of(stored_items("injected-self-draining")))
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "sidecar-marks")) as cluster,
        fake_proxy(workspace, annotations[PROXY_CONFIGURATION], sessions) as (path, tables),
        run_light_with(workspace, cluster, "probed", "--proxy-socket", path) as sidecar,
    ):
        until(lambda: sample(sidecar, "hpa_inflight_requests"))
        requests = sample(sidecar, "hpa_inflight_requests")
        is_removed = until(lambda: NEVER_COUNTED not in annotations_of(cluster, "probed"))
        writers.start_deletion(cluster, "probed")
        start_s = time.monotonic()
        hook = {"status": sidecar.get(stored_hook).status}
        hook["isDelayed"] = time.monotonic() - start_s >= HOOK_DELAY_S
        hook["statusWithoutUntil"] = sidecar.get("/hpa/prestop?timeout=1").status
        hook["statusIfInvalid"] = sidecar.get("/hpa/prestop?timeout=1&until=never").status
        until(lambda: sidecar.get("/hpa/prestop?timeout=1") and tables)
        return {
            f"stored: --proxy-socket counts and drains by {PROXY_CONFIGURATION}": {
                "requests": requests,
                "closingTables": sorted(tables),
            },
            f"stored: the first count removes {NEVER_COUNTED}": is_removed,
            "http: /hpa/prestop with delay and until": hook,
        }


def what_if(url_of, **query):
    try:
        with open_url(url_of(f"/what-if?{urlencode(query)}")) as response:
            return [answer["verdict"] for answer in json.load(response)["jobs"]]
    except urllib.error.HTTPError as error:
        return error.code


def shows_work_left(url_of):
    """The form of the page's data is not held, so the count may be anywhere in it."""
    with open_url(url_of("/events")) as stream:
        return until(lambda: re.search(rf"(?<![\d.]){REQUESTS_LEFT}\b", stream.readline().decode()))


def ui(workspace):
    """Only the A100's node has two GPUs."""
    items = stored_objects(FIXTURES, "sidecar-marks")
    for name, count, product in (("a", "2", "NVIDIA-A100-SXM4-80GB"), ("t", "1", "Tesla-T4")):
        items.append(ready_node(name, {GPU: count}, {"nvidia.com/gpu.product": product}))
    with serve_ui(workspace, workspace.list_file(items)) as url_of:
        jobs = {
            model: what_if(url_of, size="gpu=2", count=1, model=model)
            for model in ("NVIDIA-A100-SXM4-80GB", "Tesla-T4", "unknown")
        }
        return {
            "http: jobs of ui GET /what-if, by model": jobs,
            f"stored: ui shows {writers.WORK_LEFT}": shows_work_left(url_of),
        }


RELEASE = Release(
    version="0.6.0",
    jobs=[
        job(proxied_sidecar),
        job(commands, FIXTURES, *commands_0_6_0.CASES),
        *with_control(companion, ANCHOR, FILLER, POOL_FAILURES),
        *with_control(gang_cache, "eviction", "streak"),
        *with_control(deployment_count, "workload_replicas"),
        job(ui),
        job(inject_effects.effects_on_outputs, FIXTURES, "short own drain"),
    ],
    writers=writers.WRITERS | {inject_effects.OUTPUTS: inject_effects.write_outputs},
)
