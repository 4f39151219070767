"""The stored data of 0.5.0.

`freezing/writers_0_5_0.py` describes the stored data. A job that takes `omitted` runs once on that
data, and once as a control without the fields of those names.
"""

import json
import re
from contextlib import contextmanager
from functools import partial

from tests.compat.checks import commands_0_5_0, inject_effects
from tests.compat.checks.reports import new_nodes
from tests.compat.checks.zonal_prices import zonal_prices
from tests.compat.freezing import anonymized_0_5_0
from tests.compat.freezing import writers_0_5_0 as writers
from tests.compat.freezing.writers_0_5_0 import (
    COST,
    FIXTURES,
    FULL_MODE,
    GANG_MARK,
    LOAD_COST,
    annotations_of,
    contested_node,
    gang_settings,
)
from tests.compat.harness.autoscaler import run_companion, settle
from tests.compat.harness.clock import timestamp, until
from tests.compat.harness.etcd import stored_etcd
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import read_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import (
    GPU,
    name_of,
    pending_pod,
    pod_for_pool,
)
from tests.compat.harness.release import Release, job, with_control
from tests.compat.harness.routes import call_routes
from tests.compat.harness.servers import run_gang
from tests.compat.harness.sidecars import (
    round_of,
    run_etcd_member,
    run_light,
    run_member,
    status_of,
)
from tests.compat.harness.stored_clusters import stored_check, stored_objects, without_fields

CHECKSUM = "springtide.io/configuration-checksum"
INJECTED = "springtide.io/injected-for"
FLOOR = "hpa_workload_floor"


def objects_of(name, omitted):
    return without_fields(stored_objects(FIXTURES, name, moves_replica_status=True), *omitted)


def stored_file(workspace, name, omitted):
    items = read_json(FIXTURES / "stored" / name)["items"]
    return workspace.list_file(without_fields(items, *omitted))


@contextmanager
def drain_url():
    """Yield a URL, and the methods of the requests that it gets."""
    methods = set()

    def respond(request):
        methods.add(request.command)
        request.reply(200)

    with serving(respond) as url:
        yield f"{url}/drain", methods


def delete_and_drain(cluster, name, sidecar, methods):
    with cluster.changed:
        pod = cluster.get("Pod", name)
        pod["metadata"]["deletionTimestamp"] = timestamp()
        cluster.put(pod)
    # The application never becomes idle, so each hook ends at its timeout.
    until(lambda: sidecar.get("/hpa/prestop?timeout=2") and methods)
    return sorted(methods)


def light_mode(workspace):
    """Both sidecars restart, and see a lower load."""
    gauge = "vllm:num_requests_waiting"
    with fake_cluster(workspace, stored_objects(FIXTURES, "costs")) as cluster:
        before = annotations_of(cluster, "ours")
        with run_light(workspace, cluster, "theirs", gauge):
            has_acted = until(
                lambda: annotations_of(cluster, "theirs").get(LOAD_COST) != before[LOAD_COST]
            )
        with (
            drain_url() as (url, methods),
            run_light(workspace, cluster, "ours", gauge, "--drain-url", url) as sidecar,
        ):
            until(lambda: annotations_of(cluster, "ours") != before)
            return call_routes("light", sidecar) | {
                "stored: a light sidecar changes only its own cost": {
                    "isOursChanged": annotations_of(cluster, "ours")[COST] != before[COST],
                    "theirs": has_acted and annotations_of(cluster, "theirs")[COST],
                },
                "metrics: light mode": metrics_of(sidecar),
                "cli: --drain-url is called": delete_and_drain(cluster, "ours", sidecar, methods),
            }


def pod_template(items):
    return next(item for item in items if item["kind"] == "Deployment")["spec"]["template"]


def inject_again(workspace, mode, *omitted):
    path = stored_file(workspace, f"injected-{mode}.json.gz", omitted)
    done = writers.inject(workspace, path, *(FULL_MODE if mode == "full" else ()))
    seen = {"exit": done.returncode}
    if done.returncode == 0:
        items = json.loads(done.stdout)["items"]
        template = pod_template(items)
        seen["containers"] = len(template["spec"]["containers"])
        seen["hasDuplicates"] = len({(item["kind"], name_of(item)) for item in items}) < len(items)
        seen["scaledObjects"] = sum(item["kind"] == "ScaledObject" for item in items)
    return {stored_check(f"replicas inject on its output of the {mode} mode", omitted): seen}


def checksum(workspace):
    """A new checksum replaces every pod. The input has none that could be passed on."""
    stored = pod_template(read_json(FIXTURES / "stored/injected-full.json.gz")["items"])
    changed = workspace.new_path("changed.yaml")
    changed.write_text((FIXTURES / "configs/inject.yaml").read_text().replace("9090", "9091"))
    is_kept = {}
    for name, config in (("same", "configs/inject.yaml"), ("changed", changed)):
        done = writers.inject(
            workspace, "inputs/chat.yaml", "--config", config, "--metrics-api", "keda"
        )
        annotations = pod_template(json.loads(done.stdout)["items"])["metadata"]["annotations"]
        is_kept[name] = annotations[CHECKSUM] == stored["metadata"]["annotations"][CHECKSUM]
    return {"stored: only the same configuration keeps its checksum": is_kept}


def victim(workspace, *omitted):
    """`chat-1` restarts, and keeps its rank."""
    with fake_cluster(workspace, objects_of("victim", omitted)) as cluster:
        writers.restart_container(cluster, "chat-1")
        with run_member(workspace, FIXTURES, cluster, 1) as member:
            until(lambda: len(member.get("/v1/members").json()) == 2 and round_of(member))
            until(lambda: sample(member, FLOOR) == (2 if omitted else 3))
            ranks = {each["name"]: each["index"] for each in status_of(member)["members"]}
            seen = {
                "victims": round_of(member).get("victims", []),
                "floor": sample(member, FLOOR),
                "keepsRank": ranks["chat-1"] == 2,
            }
            return {
                stored_check("the scale-down of a Deployment", omitted): seen,
                "http: member GET /hpa/started": until(
                    lambda: member.get("/hpa/started").status == 200
                ),
                "metrics: the floor of a workload": {FLOOR: metrics_of(member).get(FLOOR)},
            }


def etcd_victims(workspace, *omitted):
    """`chat-1` restarts. The lock of `chat-0` stays, so no member writes a new status."""
    with (
        stored_etcd(workspace, FIXTURES, *omitted) as etcd,
        run_etcd_member(workspace, FIXTURES, etcd, 1) as member,
    ):
        has_read = until(lambda: round_of(member))
        victims = round_of(member).get("victims", []) if has_read else None
    return {stored_check("the victims in etcd", omitted): victims}


def raised_count(workspace, *omitted):
    """The StatefulSet was scaled from one replica to four while no member led."""
    items = [*objects_of("stateful-set", omitted), writers.stateful_set(4)]
    with fake_cluster(workspace, items) as cluster, drain_url() as (url, methods):

        def status():
            return json.loads(cluster.get("ConfigMap", "chat-hpa-status")["data"]["status"])

        writers.restart_container(cluster, "chat-0")
        with run_member(workspace, FIXTURES, cluster, 0, url) as member:
            has_acted = until(lambda: status().get("workload_replicas") == 4)
            count = status()["expect_replicas"] if has_acted else None
            seen = {stored_check("a count that was raised by hand", omitted): count}
            if not omitted:
                seen["config: application.drain is called"] = delete_and_drain(
                    cluster, "chat-0", member, methods
                )
            return seen


def gang_cache(workspace, *omitted):
    """The pods of the evicted job are new, so only the cache knows its preemptor."""
    items = [*objects_of("eviction", omitted), writers.train_pod(0), writers.train_pod(1)]
    with fake_cluster(workspace, items) as cluster, run_gang(workspace, FIXTURES, cluster, "run"):

        def conditions():
            return cluster.get("Pod", "train-0")["status"]["conditions"]

        until(conditions)
        is_named = "urgent" in conditions()[0]["message"]
    return {stored_check("the gang cache names a preemptor", omitted): is_named}


def evicted_prefix(workspace):
    items = writers.held_node()
    control = json.loads(json.dumps(items).replace("evicted for ", ""))
    seen = {}
    for name, objects in (("with", items), ("without", control)):
        _, report = workspace.report("gang", "plan", workspace.list_file(objects))
        seen[name] = not any(each["ranks"] for each in report["jobs"])
    return {"stored: a node is held by the prefix of a pod's message": seen}


def gang_mark(workspace, *omitted):
    items = without_fields(writers.marked_gang(), *omitted)
    _, report = workspace.report("plan", workspace.list_file(items))
    return {
        stored_check("the mark of a workload's gang", omitted): {
            "fitting": len(report["fitting"]),
            "gangs": len(report["gangs"]),
        }
    }


def eviction_count(workspace, *files):
    _, report = workspace.report("gang", "plan", *files)
    return len(report["evictions"])


def eviction_flag(workspace, flag):
    objects = workspace.list_file(contested_node(flag))
    stored = FIXTURES / "stored/gang-settings.yaml"
    control = workspace.new_path("settings.yaml")
    control.write_text(stored.read_text().replace(f'{flag}: "false"', ""))
    return {
        f"stored: evictions in gang plan, by the chart's key {flag}": {
            "with": eviction_count(workspace, objects, stored),
            "without": eviction_count(workspace, objects, control),
        }
    }


def eviction_delay(workspace, delay):
    """A pod could evict another, or get a node of the group `bare`."""
    groups = workspace.new_path("groups.yaml")
    text = (FIXTURES / "configs/kwok-groups.yaml").read_text()
    groups.write_text(re.sub(r" *missingDevicePlugin.*\n", "", text))
    items = [*contested_node("preempt"), gang_settings({"eviction-delay": delay})]
    _, report = workspace.report("why", "-f", workspace.list_file(items), "-f", groups)
    return {f"config: eviction-delay {delay}": report["waiting"]["jobs"][0]["verdict"]}


def template_origin(workspace, *omitted):
    """Four pods need a node each, but the instance group may have only three."""
    pods = [pending_pod(f"waits-{number}", {GPU: "2"}) for number in range(4)]
    items = [*objects_of("gke-template", omitted), *pods]
    with (
        fake_cluster(workspace, items) as cluster,
        run_companion(workspace, cluster, "placeholder") as autoscaler,
    ):

        def placeholders():
            return len(cluster.all("Pod")) - len(pods)

        settle(autoscaler, lambda: placeholders() >= (4 if omitted else 3))
        return {stored_check("placeholders for an empty group of GKE", omitted): placeholders()}


def planned_nodes(workspace, items):
    with fake_cluster(workspace, items) as cluster:
        _, report = workspace.report("plan", "--kubeconfig", cluster.kubeconfig)
    return new_nodes(report)


def unpublished_type(workspace, *omitted):
    items = [*objects_of("node-pool", omitted), pending_pod("large", {"cpu": "12"})]
    return {
        stored_check("new nodes of a NodePool's unpublished type", omitted): planned_nodes(
            workspace, items
        )
    }


def missing_plugin(workspace, *omitted):
    items = [*objects_of("missing-plugin", omitted), pod_for_pool("bare")]
    return {
        stored_check("new nodes of a group that lacks its plugin", omitted): planned_nodes(
            workspace, items
        )
    }


def forbidden_budgets(workspace, *omitted):
    path = stored_file(workspace, "forbidden.anonymised.json.gz", omitted)
    code, report = workspace.report("consolidate", path)
    seen = {"exit": code, "removable": len(report["removable"])}
    return {stored_check("consolidate on a snapshot with forbidden budgets", omitted): seen}


def container_claims(workspace, *omitted):
    path = stored_file(workspace, "claims.anonymised.json.gz", omitted)
    _, report = workspace.report("usage", path)
    return {stored_check("a crashing container's claim is waste", omitted): bool(report["waste"])}


RELEASE = Release(
    version="0.5.0",
    jobs=[
        job(light_mode),
        *with_control(template_origin, "origin"),
        *with_control(victim, "victims", "followsVictims", "mayHoldState"),
        *with_control(raised_count, "workload_replicas"),
        *with_control(gang_cache, "evicted"),
        *with_control(gang_mark, GANG_MARK),
        *with_control(unpublished_type, "followsNodePools"),
        *with_control(missing_plugin, "missingDevicePlugin"),
        *with_control(forbidden_budgets, "forbiddenKinds"),
        *with_control(container_claims, "claims"),
        job(inject_again, "light"),
        job(inject_again, "full"),
        job(inject_again, "full", INJECTED),
        job(checksum),
        job(evicted_prefix),
        job(eviction_flag, "preempt"),
        job(eviction_flag, "reclaim"),
        job(eviction_delay, "0s"),
        job(eviction_delay, "1h"),
        job(inject_effects.effects_on_outputs, FIXTURES),
        job(zonal_prices, FIXTURES, "stored/prices-by-group.csv"),
        *with_control(etcd_victims, "victims"),
        job(commands_0_5_0.anonymized_fields),
        job(commands_0_5_0.scheduler_taint),
    ],
    writers={
        "stored/costs.cluster.json.gz": writers.write_costs,
        "stored/injected-light.json.gz": writers.write_injected,
        "stored/injected-full.json.gz": partial(writers.write_injected, flags=FULL_MODE),
        "stored/victim.cluster.json.gz": writers.write_victim,
        "stored/stateful-set.cluster.json.gz": writers.write_stateful_set,
        "stored/eviction.cluster.json.gz": writers.write_eviction,
        "stored/gang-settings.yaml": writers.write_gang_settings,
        "stored/gke-template.cluster.json.gz": writers.write_gke_template,
        "stored/node-pool.cluster.json.gz": writers.write_node_pool,
        "stored/missing-plugin.cluster.json.gz": writers.write_missing_plugin,
        "stored/forbidden.anonymised.json.gz": writers.write_forbidden,
        "stored/claims.anonymised.json.gz": writers.write_claims,
        "stored/etcd.json": writers.write_etcd_victim,
        inject_effects.OUTPUTS: inject_effects.write_outputs,
        **anonymized_0_5_0.WRITERS,
    },
)
