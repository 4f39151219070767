"""Companion mode in virtual time, beside stand-ins for Cluster Autoscaler and Karpenter."""

import itertools
from dataclasses import dataclass, field

import msgspec

from springtide.apps.autoscaler.companion.defaults import with_drain_defaults
from springtide.apps.autoscaler.providers import ProviderSettings, open_provider
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.base.taints import SHUTDOWN_TAINT
from springtide.edge.cluster import ALL_OBJECTS, ForbiddenError
from springtide.engine.scaledown.inputs import Manager, ScaleDownOptions
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_labels import KARPENTER_INITIALIZED, REGION, ZONE
from springtide.state.informers import watched_resources
from tests.support.builders.pools import GPU, node, yaml_status
from tests.support.fakes.cloud import timestamp
from tests.support.fakes.object_store import matches
from tests.support.fakes.written_keys import note_own_pod
from tests.support.harness.autoscaler import (
    CARD_MIB,
    NODE_KIND,
    POD_KIND,
    AutoscaledCluster,
    FlakyCluster,
)

BOOT_S, DRIVER_S = 60, 30
STARTUP_S = 900
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
SYSTEM = "kube-system"
CONFIG_MAPS, EVENTS = ("", "configmaps"), ("", "events")
NODE_POOLS, CLAIMS = ("karpenter.sh", "nodepools"), ("karpenter.sh", "nodeclaims")
NODE_CLASSES = ("karpenter.k8s.aws", "ec2nodeclasses")
_DRAINING = with_drain_defaults(
    AutoscalerSettings(consolidates=True, scale_down=ScaleDownOptions(manager=Manager.SPRINGTIDE))
)
DRAINS = {
    name: value
    for name, value in msgspec.structs.asdict(_DRAINING).items()
    if value != getattr(AutoscalerSettings(), name)
}
"""The settings that `--scale-down-in-companion-mode` changes."""
HAMI_PLUGIN = {
    "apiVersion": "apps/v1",
    "kind": "DaemonSet",
    "metadata": {"name": "hami-device-plugin", "namespace": SYSTEM},
    "spec": {
        "selector": {"matchLabels": {"app": "plugin"}},
        "template": {
            "metadata": {"labels": {"app": "plugin"}},
            "spec": {
                "nodeSelector": {"gpu": "on"},
                "tolerations": [{"operator": "Exists"}],
                "containers": [{"name": "plugin", "image": "hami"}],
            },
        },
    },
}


@dataclass
class ScalingGroup:
    """Cluster Autoscaler reports `max_size`, and refuses to go beyond `quota` too.

    If it `awaits_gpus`, it replaces a young node without any by an empty upcoming one.
    """

    name: str
    labels: dict
    prefix: str = "node"
    zones: tuple = ("eastus-1",)
    max_size: int = 8
    quota: int = 99
    booting: list = field(default_factory=list)
    awaits_gpus: bool = True


class ListingCluster(FlakyCluster):
    def __init__(self, store):
        super().__init__(store)
        self.forbidden, self._numbers = set(), itertools.count(100)

    async def list_objects(self, resource, schema, scope=ALL_OBJECTS):
        if resource.plural in self.forbidden:
            raise ForbiddenError(f"{resource.plural} is forbidden")
        return [
            msgspec.convert(obj, schema)
            for obj in self.store.list_objects((resource.group, resource.plural))
            if scope.namespace in {"", obj["metadata"].get("namespace")}
            and matches(scope.labels, scope.fields, obj)
        ]

    async def discover(self, resource):
        return resource if (resource.group, resource.plural) in self.store.objects else None

    async def create(self, resource, body, *, namespace=""):
        name = f"{body['metadata']['generateName']}{next(self._numbers)}"
        if resource.kind == "Pod":
            note_own_pod(self.server, body["metadata"] | {"name": name})
        named = body | {"metadata": body["metadata"] | {"name": name}}
        self.store.create((resource.group, resource.plural), namespace, named)
        return name


class CompanionCluster(AutoscaledCluster):
    """`bought` has the labels of each node that was launched or started again for a request."""

    def __init__(self, *groups, node_pool=None):
        super().__init__()
        self.groups, self.documents, self.bought = list(groups), [], []
        self.cluster, self.cloud = ListingCluster(self.store), self
        self._provider = "karpenter" if node_pool else "placeholder"
        self._due, self.driver_s = [], DRIVER_S
        self.is_broken = self.is_sold_out = lambda _labels: False
        self.store.objects |= {("apps", "daemonsets"): {}, NODE_POOLS: {}, CLAIMS: {}}
        self.add_watched(HAMI_PLUGIN)
        self.add_node({REGION: "eastus"}, name="system")
        if node_pool:
            self.store.create(NODE_POOLS, "", node_pool)
        else:
            self.store.create(CONFIG_MAPS, SYSTEM, yaml_status({}))
            self.write_status()

    @classmethod
    def of_dump(cls, objects):
        """Return a cluster with these objects, beside Karpenter if they have a NodePool."""
        pools = [obj for obj in objects if obj["kind"] == "NodePool"]
        cluster = cls(node_pool=pools[0] if pools else None)
        cluster.store.delete(NODE_KIND, "", "system", {})
        watched = {api.kind: (api.group, api.plural) for api in watched_resources()}
        karpenter = {"NodePool": NODE_POOLS, "NodeClaim": CLAIMS, "EC2NodeClass": NODE_CLASSES}
        for obj in objects:
            kind = obj["kind"]
            if kind == "ConfigMap":
                name = obj["metadata"]["name"]
                cluster.store.merge(CONFIG_MAPS, SYSTEM, name, {"data": obj["data"]})
            elif kind in karpenter and obj is not pools[0]:
                cluster.store.objects.setdefault(karpenter[kind], {})
                cluster.store.create(karpenter[kind], "", obj)
            elif kind in watched and kind != "PodGroup":
                cluster.store.objects.setdefault(watched[kind], {})
                cluster.add_watched(obj)
        return cluster

    @property
    def requests(self):
        """Count the NodeClaims and the pods in kube-system, among which are the placeholders."""
        return len(self.store.list_objects(CLAIMS)) + len(self.placeholders)

    def start(self, election=None, **settings):
        return super().start(election, **{"expanders": (), **settings})

    def open_provider(self, files, log):
        settings = ProviderSettings(
            name=self._provider, is_dry_run=self.context.settings.is_dry_run
        )
        return open_provider(settings, self.cluster, files, log)

    def write_status(self, **fields):
        status = yaml_status({group.name: group.max_size for group in self.groups}, **fields)
        self.store.merge(CONFIG_MAPS, SYSTEM, status["metadata"]["name"], status)

    @property
    def placeholders(self):
        pods = self.store.list_objects(POD_KIND)
        return [pod for pod in pods if pod["metadata"]["namespace"] == SYSTEM]

    def add_node(self, labels, prefix="node", *, is_new=False, name="", mib=CARD_MIB):
        """A new node with HAMi's label registers its card after a while."""
        name = name or f"{prefix}-{next(self._numbers)}"
        labels = labels | {HOSTNAME_LABEL: name}
        joining = node(name, labels, providerID=f"vm://{name}")
        joining["metadata"]["creationTimestamp"] = timestamp(self._now_s - (0 if is_new else 9000))
        joining["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
        del joining["status"]["capacity"][GPU]
        self.store.create(NODE_KIND, "", joining)

        def register():
            if labels.get("gpu") == "on" and not self.is_broken(labels):
                self.store.merge(NODE_KIND, "", name, node(name, labels, hami_mib=mib))

        if is_new:
            self._due.append((self._now_s + self.driver_s, register))
        else:
            register()
        return name

    def set_stopped(self, name, *, is_stopped):
        taints = [{"key": SHUTDOWN_TAINT, "effect": "NoSchedule"}] if is_stopped else None
        ready = {"type": "Ready", "status": "Unknown" if is_stopped else "True"}
        patch = {"spec": {"taints": taints}, "status": {"conditions": [ready]}}
        self.store.merge(NODE_KIND, "", name, patch)

    def remove_nodes(self):
        for kind in (NODE_KIND, CLAIMS):
            for obj in self.store.list_objects(kind):
                if obj["metadata"]["name"] != "system":
                    self.store.delete(kind, "", obj["metadata"]["name"], {})

    def tick(self):
        due = [action for at_s, action in self._due if at_s <= self._now_s]
        self._due = [item for item in self._due if item[0] > self._now_s]
        for action in due:
            action()
        for group in self.groups:
            self._scale(group)
        for claim in self.store.list_objects(CLAIMS):
            if "status" not in claim:
                self._launch(claim)

    @property
    def _now_s(self):
        return self.wall_clock.unix_s()

    def _members(self, group):
        nodes = (obj["metadata"] for obj in self.store.list_objects(NODE_KIND))
        return [meta["name"] for meta in nodes if group.labels.items() <= meta["labels"].items()]

    def _scale(self, group):
        while group.booting and group.booting[0][0] <= self._now_s:
            _, labels = group.booting.pop(0)
            if stopped := self.tainted.intersection(self._members(group)):
                self.set_stopped(min(stopped), is_stopped=False)
            else:
                self.add_node(labels, group.prefix, is_new=True)
        template = group.labels | {ZONE: group.zones[0]}
        copied = self._copied(group)
        waiting = [
            pod
            for pod in self.placeholders
            if pod["spec"]["nodeSelector"].items() <= template.items()
            and not self._bind(pod)
            and not self._is_repelled(pod, template, copied)
        ]
        for pod in waiting[len(group.booting) + len(copied) :]:
            size = len(set(self._members(group)) - self.tainted) + len(group.booting)
            if size < min(group.max_size, group.quota):
                self.bought.append(group.labels | {ZONE: group.zones[size % len(group.zones)]})
                group.booting.append((self._now_s + BOOT_S, self.bought[-1]))
                self.record(pod, "TriggeredScaleUp")
            else:
                self.record(pod, "NotTriggerScaleUp", "1 exceeded quota")

    def _copied(self, group):
        members = self._members(group) if group.awaits_gpus else ()
        return {
            obj["metadata"]["name"]
            for obj in self.store.list_objects(NODE_KIND)
            if obj["metadata"]["name"] in members
            and GPU not in obj["status"]["capacity"]
            and obj["metadata"]["creationTimestamp"] > timestamp(self._now_s - STARTUP_S)
        }

    def _is_repelled(self, pod, labels, hidden=()):
        """Apply a pod's anti-affinity to a node with these labels, without the `hidden` nodes."""
        for other in self.placeholders:
            name = other["spec"].get("nodeName")
            host = self.store.objects[NODE_KIND].get(("", name))
            if host is None or name in hidden:
                continue
            for term in pod["spec"]["affinity"]["podAntiAffinity"][REQUIRED]:
                key, selector = term["topologyKey"], term["labelSelector"]["matchLabels"]
                is_near = key in labels and host["metadata"]["labels"].get(key) == labels[key]
                if is_near and selector.items() <= other["metadata"]["labels"].items():
                    return True
        return False

    def record(self, pod, reason, message=""):
        event = {
            "metadata": {"name": f"event-{next(self._numbers)}"},
            "involvedObject": {"uid": pod["metadata"]["uid"]},
            "lastTimestamp": timestamp(self._now_s),
        }
        self.store.create(EVENTS, SYSTEM, event | {"reason": reason, "message": message})

    def _bind(self, pod):
        """Return whether a placeholder has a node."""
        spec = pod["spec"]
        if "nodeName" in spec:
            return True
        taken = set()
        if not any(t.get("key") in {None, SHUTDOWN_TAINT} for t in spec["tolerations"]):
            taken |= self.tainted
        for meta in (obj["metadata"] for obj in self.store.list_objects(NODE_KIND)):
            is_free = meta["name"] not in taken and repr(meta["name"]) not in repr(spec["affinity"])
            is_free = is_free and not self._is_repelled(pod, meta["labels"])
            if is_free and spec["nodeSelector"].items() <= meta["labels"].items():
                bound = {"spec": {"nodeName": meta["name"]}}
                self.store.merge(POD_KIND, SYSTEM, pod["metadata"]["name"], bound)
                return True
        return False

    def _launch(self, claim):
        """Of the allowed values of each label, take the last."""
        name, terms = claim["metadata"]["name"], claim["spec"]["requirements"]
        labels = {term["key"]: term["values"][-1] for term in terms if term["operator"] == "In"}
        labels |= claim["metadata"]["labels"]
        if self.is_sold_out(labels):
            return
        self.bought.append(labels)
        launched = {"metadata": {"labels": labels}, "status": {"providerID": f"vm://{name}"}}
        self.store.merge(CLAIMS, "", name, launched)

        def join():
            self.add_node(labels | {KARPENTER_INITIALIZED: "true"}, is_new=True, name=name)
            self.store.merge(CLAIMS, "", name, {"status": {"nodeName": name}})

        self._due.append((self._now_s + BOOT_S, join))
