"""Turns a seed and an index into a cluster, and manifests of built-in kinds to apply to it."""

import copy
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from random import Random

from tools.verification.api import Object, new_object
from tools.verification.appliers import CLIENT_SIDE, HELM_FLAGS, KUBECTL_FLAGS
from tools.verification.clusters import (
    INSTANCE_TYPE,
    node_terms,
    reserved_pools,
    with_probability,
)
from tools.verification.features import REQUIRED, reserved_pod_spec
from tools.verification.generator import WorkloadGenerator, generate
from tools.verification.scenario import (
    ENDS_AT_ONCE,
    GPU,
    MIG,
    NEVER_READY,
    Cluster,
    Pool,
    Workload,
)

# Clusters take these in turn. An "update" is of any workload, and a "rollout" of one in the reserved pools.
TOPICS = (
    ("new", "update", "misspelt", "update", "namespace", "rollout", "suspended", "update", "chart", "rollout"),
    ("chart", "update", "parked", "update", "cron", "rollout", "new", "update", "chart", "rollout"),
)  # fmt: skip
APPLIERS = (CLIENT_SIDE, *KUBECTL_FLAGS, *HELM_FLAGS)
STRATEGY_FIELDS = {"Deployment": "strategy", "StatefulSet": "updateStrategy"}
STRATEGIES = {
    "Deployment": (
        {"type": "Recreate"},
        {"type": "Recreate"},
        {"type": "Recreate"},
        {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
        {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
        {"rollingUpdate": {"maxSurge": "50%", "maxUnavailable": "50%"}},
        {"rollingUpdate": {"maxSurge": 0}},
    ),
    "StatefulSet": ({"type": "OnDelete"}, {"rollingUpdate": {"partition": 1}}),
}
CHANGES = (
    *("image", "image", "image", "more", "less", "pool", "nothing"),
    *("rename selector", "rename container", "drop env", "drop requests"),
)
DROPPED_FIELDS = ("nodeSelector", "tolerations", "affinity", "topologySpreadConstraints")
ADDED_REPLICAS = (-1, 0, 0, 0, 0, 1, 2, 4)
HOOK = "helm.sh/hook"


@dataclass(kw_only=True)
class ManifestCase:
    """How a manifest is applied, and how `why` is asked about it.

    `namespace_from` is "manifest", "flag" or "context". A case that `is_live` reads the cluster
    instead of a dump.
    """

    name: str
    command: str
    """The row of the summary."""
    namespace: str
    features: list[str] = field(default_factory=list)
    applier: str = CLIENT_SIDE
    namespace_from: str = "manifest"
    is_live: bool = False
    has_managed_fields: bool = False
    flags: list[str] = field(default_factory=list)

    def choose_delivery(self, rng: Random, appliers: tuple[str, ...] = APPLIERS) -> None:
        self.applier = rng.choice(appliers)
        if self.command.endswith("/namespace") or with_probability(rng, 0.2):
            self.namespace_from = rng.choice(("flag", "context"))
        self.is_live = self.namespace_from == "context" or with_probability(rng, 0.25)
        self.has_managed_fields = self.is_live or with_probability(rng, 0.5)
        self.flags = ["--server-dry-run"] if self.is_live and with_probability(rng, 0.5) else []


@dataclass(kw_only=True)
class BuiltInCase(ManifestCase):
    """A manifest of `workload`. The `earlier` one is applied first, with as many pods as fit.

    Another manager then applies `patch` to the stored object, and may pause it. If it `is_scaled`,
    `kubectl scale` or an HPA sets `replicas`, which both manifests have or both omit.
    """

    topic: str
    workload: Workload
    earlier: Workload | None = None
    patch: Object = field(default_factory=dict)
    is_paused: bool = False
    is_scaled: bool = False
    omits_replicas: bool = False
    added_replicas: int = 0

    def earlier_documents(self, replicas: int) -> list[Object]:
        assert self.earlier is not None
        objects = replace(self.earlier, replicas=replicas).objects()
        if self.is_scaled and self.omits_replicas:
            del objects[-1]["spec"]["replicas"]
        return objects

    def documents(self) -> list[Object]:
        workload = self.workload
        objects = copy.deepcopy(workload.objects())
        if self.topic == "cron":
            spec = {"schedule": "0 3 1 1 *", "jobTemplate": {"spec": objects[-1]["spec"]}}
            objects[-1] = new_object("CronJob", workload.name, workload.namespace, spec=spec)
        if self.omits_replicas:
            del objects[-1]["spec"]["replicas"]
        if self.topic == "misspelt":
            _misspell(Random(self.name), objects[-1])  # noqa: S311
        return objects


def generate_manifests(seed: int, index: int) -> tuple[Cluster, list[BuiltInCase]]:
    cluster, _ = generate(seed, index)
    rng = Random(f"{seed}/{index}/manifests")  # noqa: S311
    workloads = WorkloadGenerator(rng, cluster, first_number=100)
    reserved, namespace = reserved_pools(rng), f"serving-{index}"
    cases = []
    for position, topic in enumerate(TOPICS[index % len(TOPICS)]):
        if topic in ("rollout", "chart"):
            workload = _server(rng, f"serve{position}", namespace, reserved)
        else:
            workload = _workload(rng, workloads, topic)
        case = BuiltInCase(
            name=f"{index}.{position}",
            command=f"built-in/{topic}",
            namespace=workload.namespace,
            features=workload.features,
            topic=topic,
            workload=workload,
        )
        appliers = APPLIERS
        match topic:
            case "update":
                _update(rng, case, cluster.pools, CHANGES)
            case "rollout":
                _update(rng, case, reserved[:2], (*CHANGES, "slices", "slices"))
            case "chart":
                _chart(rng, case, reserved[0])
                appliers = tuple(HELM_FLAGS)
            case "parked":
                case.earlier = _parked(workload, _workload(rng, workloads, "suspended"))
                # A release would delete the parked Job.
                appliers = tuple(KUBECTL_FLAGS)
            case "misspelt":
                # Helm's patches may drop an unknown field, where `why` refuses it on purpose.
                appliers = tuple(KUBECTL_FLAGS)
        case.choose_delivery(rng, appliers)
        cases.append(case)
    cluster.pools += reserved
    cluster.objects.append(new_object("Namespace", namespace))
    return cluster, cases


def _workload(rng: Random, workloads: WorkloadGenerator, topic: str) -> Workload:
    if topic == "update":
        kind = rng.choice((*["Deployment"] * 6, "StatefulSet", "StatefulSet", "Job"))
        workload = workloads.generate(kind, rng.randint(1, 6), is_running=True)
    elif topic in ("suspended", "cron"):
        workload = workloads.generate("Job", rng.randint(1, 3))
        workload.controller_spec["suspend"] = topic == "suspended"
    else:
        kind = rng.choice(("Pod", "Job", "Deployment", "StatefulSet"))
        workload = workloads.generate(kind, rng.randint(1, 3), is_running=topic != "new")
    workload.annotations.pop(NEVER_READY, None)
    return workload


def _server(rng: Random, name: str, namespace: str, pools: list[Pool]) -> Workload:
    """Return a workload that takes all or most GPUs of the reserved pools, or of the first one."""
    gpus, large = rng.choice((1, 2, 2, 4, 4)), pools[0]
    spec, room = reserved_pod_spec("main", gpus), large.size * (large.gpus // gpus)
    match rng.choice(("selector", "affinity", "anywhere", "anywhere")):
        case "selector":
            spec["nodeSelector"]["pool"] = large.name
        case "affinity":
            spec["affinity"] = {"nodeAffinity": {REQUIRED: node_terms("pool", [large.name])}}
        case _:
            room += pools[1].gpus // gpus
    return Workload(
        kind=rng.choice(("Deployment", "StatefulSet")),
        name=name,
        namespace=namespace,
        replicas=min(8, max(1, room - rng.choice((0, 0, 1)))),
        spec=spec,
    )


def _parked(workload: Workload, job: Workload) -> Workload:
    """Return a suspended Job that would take all the room of a workload."""
    spec = {"containers": [copy.deepcopy(workload.container)], "restartPolicy": "Never"}
    spec["containers"][0].pop("volumeMounts", None)
    spec["containers"][0]["resources"].pop("claims", None)
    spec["tolerations"] = [{"operator": "Exists"}]
    return replace(job, replicas=40, spec=spec, companions=[], annotations={})


def _chart(rng: Random, case: BuiltInCase, pool: Pool) -> None:
    """Add hooks or an HPA. An upgrade finds the first release's completed hook."""
    workload = case.workload
    workload.kind = "Deployment"
    parts = rng.sample(("hook", "hook", "test", "hpa", "hpa"), 2)
    case.features += parts
    case.is_scaled = case.omits_replicas = "hpa" in parts
    if with_probability(rng, 0.4):
        case.earlier = copy.deepcopy(replace(workload, replicas=max(1, workload.replicas - 1)))
        _add_chart_parts(case.earlier, parts, hook_gpus=0)
        case.features.append("upgrade")
    workload.replicas += rng.choice((0, 0, 0, 2))
    _add_chart_parts(workload, parts, hook_gpus=rng.choice((1, 2, pool.gpus, pool.gpus, 16)))


def _add_chart_parts(workload: Workload, parts: list[str], *, hook_gpus: int) -> None:
    def add_hook(kind: str, suffix: str, events: str, gpus: int) -> None:
        hook = Workload(
            kind=kind,
            name=workload.name + suffix,
            namespace=workload.namespace,
            replicas=1,
            spec=reserved_pod_spec(suffix, gpus) | {"restartPolicy": "Never"},
            annotations={ENDS_AT_ONCE: "true"},
        )
        (item,) = hook.objects()
        item["metadata"]["annotations"] = {HOOK: events}
        workload.companions.append(item)

    if "hook" in parts:
        add_hook("Job", "warmup", "pre-install,pre-upgrade", hook_gpus)
    if "test" in parts:
        add_hook("Pod", "test", "test", 16)
    if "hpa" in parts:
        target = {"apiVersion": "apps/v1", "kind": workload.kind, "name": workload.name}
        spec = {"scaleTargetRef": target, "minReplicas": workload.replicas, "maxReplicas": 20}
        workload.companion("HorizontalPodAutoscaler", "hpa", spec=spec)


def _update(rng: Random, case: BuiltInCase, pools: list[Pool], changes: tuple[str, ...]) -> None:
    workload = case.workload
    workload.container["env"] = [{"name": "MODE", "value": "eager"}]
    case.earlier = earlier = copy.deepcopy(workload)
    droppable = [f"drop {name}" for name in DROPPED_FIELDS if name in workload.spec]
    chosen = rng.sample((*changes, *droppable, *droppable), rng.choice((1, 1, 2)))
    if case.topic == "rollout" and workload.kind == "StatefulSet" and with_probability(rng, 0.6):
        # Such a rollout can stick between its first and its last step.
        chosen = [rng.choice(("more", "less", "less")), rng.choice(("pool", "pool", "nothing"))]
    for change in chosen:
        _change(workload, change, rng.choice(pools))
    case.features += chosen
    if workload.kind == "Job":
        return
    # Each version has its own strategy, so an update adds, changes or drops one.
    for version in earlier, workload:
        if with_probability(rng, 0.5 if workload.kind == "Deployment" else 0.15):
            strategy = rng.choice(STRATEGIES[workload.kind])
            version.controller_spec[STRATEGY_FIELDS[workload.kind]] = strategy
    case.added_replicas = rng.choice(ADDED_REPLICAS)
    case.omits_replicas = with_probability(rng, 0.1)
    case.features.append(f"{case.added_replicas} more replicas")
    _add_other_managers(rng, case)


def _change(workload: Workload, change: str, pool: Pool) -> None:
    spec, container = workload.spec, workload.container
    match change.split():
        case ["image"]:
            container["image"] += "-next"
        case ["more" | "less" | "slices"]:
            for side in "requests", "limits":
                _resize(container["resources"].get(side, {}), change)
        case ["pool"]:
            spec["nodeSelector"] = spec.get("nodeSelector", {}) | {"pool": pool.name}
        case ["rename", "selector"]:
            spec["nodeSelector"] = {INSTANCE_TYPE: pool.labels[INSTANCE_TYPE]}
        case ["rename", "container"]:
            container["name"] = "engine"
        case ["drop", "env"]:
            del container["env"]
        case ["drop", "requests"]:
            container["resources"].pop("requests", None)
        case ["drop", name]:
            spec.pop(name, None)


def _add_other_managers(rng: Random, case: BuiltInCase) -> None:
    kind = case.workload.kind
    names = ("strategy", "annotation", "env", "replicas", "paused")
    for name in rng.sample(names, rng.choice((0, 0, 1, 2))):
        match name:
            case "strategy":
                cleared = {"type": "RollingUpdate", "rollingUpdate": None}
                case.patch[STRATEGY_FIELDS[kind]] = cleared | rng.choice(STRATEGIES[kind])
            case "annotation":
                metadata = {"annotations": {"example.com/reloaded": "1"}}
                case.patch.setdefault("template", {})["metadata"] = metadata
            case "env":
                container = {"name": "main", "env": [{"name": "INJECTED", "value": "1"}]}
                case.patch.setdefault("template", {})["spec"] = {"containers": [container]}
            case "replicas":
                case.is_scaled, case.omits_replicas = True, with_probability(rng, 0.75)
            case "paused":
                case.is_paused = kind == "Deployment" and with_probability(rng, 0.5)
        case.features.append(f"stored {name}")


def _resize(amounts: Object, change: str) -> None:
    factor = 2 if change == "more" else 0.5
    if change == "slices":
        if amounts.pop(GPU, None):
            amounts[MIG] = 1
    elif GPU in amounts:
        amounts[GPU] = max(1, int(int(amounts[GPU]) * factor))
    elif str(amounts.get("cpu")).endswith("m"):
        amounts["cpu"] = f"{int(int(amounts['cpu'][:-1]) * factor)}m"


def _misspell(rng: Random, item: Object) -> None:
    """Drop a letter of one key, write it in lower case, or move it up. Some results are valid."""
    outer, owner, key = rng.choice(list(_keys(item["spec"], item)))
    value, position = owner.pop(key), rng.randrange(len(key))
    match rng.choice(("letter", "letter", "case", "place")):
        case "letter":
            owner[key[:position] + key[position + 1 :]] = value
        case "case":
            owner[key.lower()] = value
        case _:
            outer.setdefault(key, value)


def _keys(value: object, outer: Object) -> Iterator[tuple[Object, Object, str]]:
    """Yield each key with its mapping, and the mapping around that."""
    if isinstance(value, list):
        for entry in value:
            yield from _keys(entry, outer)
    elif isinstance(value, dict):
        for key, entry in value.items():
            yield outer, value, key
            yield from _keys(entry, value)
