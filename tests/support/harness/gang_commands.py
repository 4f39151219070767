"""Inputs with gangs, and the commands that plan them."""

import json

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.apps.autoscaler.simulation import Simulator
from springtide.apps.autoscaler.simulation_types import SimulationInput
from springtide.apps.gang.plan import plan_gangs
from springtide.apps.plan.run import PlanRequest
from springtide.apps.plan.run import run as run_plan
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as run_why
from springtide.engine.templates.builder import group_nodes
from springtide.model.provider import ProviderGroup
from springtide.state.informers import ClusterInformers
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.harness.autoscaler import UNSCHEDULABLE
from tests.support.harness.gang_cluster import GangCluster

GANG, SIZE = "springtide.io/gang", "springtide.io/gang-min-size"
VOLCANO_GROUP, VOLCANO_SIZE = (
    "scheduling.k8s.io/group-name",
    "scheduling.volcano.sh/group-min-member",
)

SIZE_LABELS = {
    "pod-group.scheduling.sigs.k8s.io/name": "train",
    "pod-group.scheduling.sigs.k8s.io/min-available": "3",
}


def gpu_cluster(nodes, gpus):
    cluster = GangCluster(resource="nvidia.com/gpu")
    for name in nodes:
        cluster.add_node(name, gpus)
    cluster.others.clear()
    return cluster


def both_plans(decoded):
    return (
        run_plan(decoded, PlanRequest(), clock=FixedClock(), rng=FirstRng()),
        plan_gangs(decoded, previous=DecodedInput(), policies=PlacementPolicies()),
    )


def read(cluster, *objects):
    texts = [cluster.dump(), *map(json.dumps, objects)]
    return decode([InputSource("input", text.encode()) for text in texts], with_preferences=True)


def reports(cluster, *objects):
    decoded = read(cluster, *objects)
    return (*both_plans(decoded), run_why(decoded, WhyRequest(), clock=FixedClock()))


def workload(kind, spec, *, annotations=None, labels=None, scheduler="default-scheduler"):
    container = {"name": "main", "resources": {"limits": {"nvidia.com/gpu": "1"}}}
    template = {
        "metadata": {"labels": labels or {}},
        "spec": {"schedulerName": scheduler, "containers": [container]},
    }
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": "train", "annotations": annotations or {}},
        "spec": spec | {"template": template},
    }


def autoscaler_loop(cluster, *, starting=(), upcoming=None, is_companion=False):
    """Return one simulation. `upcoming` has the requested nodes that have not joined, by group."""
    for pod in cluster.pods.values():
        if not pod["spec"].get("nodeName"):
            pod["status"]["conditions"] = [UNSCHEDULABLE]
    decoded = decode([InputSource("dump", cluster.dump().encode())])
    informers = ClusterInformers(None, decoded, log=print)
    cache, clock = informers.cache, FixedClock()
    for node in decoded.nodes:
        cache.set_node(node.name, node)
    for pod in decoded.pods:
        cache.set_pod(pod.key, pod)
    context = AutoscalerContext(
        cluster=None,
        informers=informers,
        settings=AutoscalerSettings(),
        clock=clock,
        wall_clock=clock,
        rng=FirstRng(),
        log=lambda *_, **__: None,
        offload=None,
    )
    group_of = {n.name: g.name for g in decoded.groups for n in group_nodes(g, decoded.nodes)}
    groups = []
    for sized in cache.sized_groups(decoded.groups, decoded.nodes):
        absent = (upcoming or {}).get(sized.group.name, 0)
        joined = sum(group_of[name] == sized.group.name for name in starting)
        groups.append(
            replace(sized, size=sized.size + absent, absent=absent, upcoming=absent + joined)
        )
    inputs = SimulationInput(
        cache_version=cache.version,
        groups=tuple(groups),
        provided={
            s.group.name: ProviderGroup(group=s.group, target=s.size, instances=()) for s in groups
        },
        group_of=group_of,
        starting=frozenset(starting),
        deleted=frozenset(),
        draining=frozenset(),
    )
    return Simulator(context, is_companion=is_companion).run(inputs, now_s=0)
