"""A cluster of API objects on which tests run gang scheduling cycles."""

import json
from collections import Counter
from itertools import count

from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.model.gang_config import GangConfig
from springtide.model.npu import ASCEND_910
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.ascend.chip_names import format_chips
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import decode
from springtide.wire.source import InputSource


def config_map(namespace, name, data):
    metadata = {"namespace": namespace, "name": name, "labels": {"mx-consumer-cim": "true"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


class GangCluster:
    """Tests may edit `nodes`, `pods`, `groups` and `others`, which hold objects by name."""

    def __init__(self, *nodes, resource=ASCEND_910, **config):
        self.resource = resource
        self.config = GangConfig(**config)
        self.scheduler = build_scheduler(Purpose.LIVE)
        self.nodes, self.pods, self.groups, self.others = {}, {}, {}, {}
        self.now_s = 0.0
        self._uids = count()
        self._reports = {}
        for name in nodes:
            self.add_node(name)

    def add_node(self, name, chips=8, *, labels=None, super_pod=-1, rack=-1, images=()):
        capacity = {"cpu": "192", "memory": "1536Gi", "pods": "110", self.resource: chips}
        self.nodes[name] = {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {
                "name": name,
                "labels": {"kubernetes.io/hostname": name, **(labels or {})},
            },
            "spec": {},
            "status": {
                "capacity": capacity,
                "allocatable": capacity,
                "images": [{"names": [image], "sizeBytes": 30 << 30} for image in images],
            },
        }
        lists = {self.resource: format_chips(self.resource, range(chips))}
        report = {"DeviceInfo": {"DeviceList": lists}, "SuperPodID": super_pod, "RackID": rack}
        self._reports[name] = report
        self.set_health(name)
        return self.nodes[name]

    def set_health(self, node, *, unhealthy=(), network_unhealthy=(), switch="Healthy"):
        report, name = self._reports[node], f"mindx-dl-deviceinfo-{node}"
        report["DeviceInfo"]["DeviceList"] |= {
            f"{self.resource}-Unhealthy": format_chips(self.resource, unhealthy),
            f"{self.resource}-NetworkUnhealthy": format_chips(self.resource, network_unhealthy),
        }
        status = json.dumps({"NodeStatus": switch})
        data = {"DeviceInfoCfg": json.dumps(report), "SwitchInfoCfg": status}
        self.others[name] = config_map("kube-system", name, data)

    def add_job(
        self, name, size=1, chips=8, *, labels=None, annotations=None, spec=None, owner="", **group
    ):
        """Create the pod group and its missing pods. `spec` is the pods', `group` the group's."""
        reference = {"kind": "Job", "name": name, "uid": owner or name, "controller": True}
        self.groups[name] = {
            "apiVersion": "scheduling.volcano.sh/v1beta1",
            "kind": "PodGroup",
            "metadata": {
                "name": name,
                "labels": labels or {},
                "annotations": annotations or {},
                "ownerReferences": [reference],
            },
            "spec": {"minMember": size, **group},
        }
        for rank in range(size):
            if f"{name}-{rank}" not in self.pods:
                ranked = {"scheduling.k8s.io/group-name": name, "hccl/rankIndex": str(rank)}
                self.add_pod(f"{name}-{rank}", chips, image=name, annotations=ranked, spec=spec)

    def add_pod(self, name, chips=8, *, image="app", spec=None, **metadata):
        """Create a pending pod. `chips` is a number or a mapping of resources."""
        requests = {"cpu": 1, **(chips if isinstance(chips, dict) else {self.resource: chips})}
        resources = {"requests": requests, "limits": requests}
        container = {"name": "main", "image": f"{image}:1", "resources": resources}
        self.pods[name] = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": name,
                "uid": f"u{next(self._uids)}",
                "annotations": {},
                **metadata,
            },
            "spec": {"containers": [container], "schedulerName": "volcano", **(spec or {})},
            "status": {"phase": "Pending"},
        }
        return self.pods[name]

    def add_replica(self, service, suffix, chips=8, **options):
        """Create a pod of a ReplicaSet."""
        owner = {"kind": "ReplicaSet", "name": service, "uid": service, "controller": True}
        name = f"{service}-{suffix}"
        return self.add_pod(name, chips, image=service, ownerReferences=[owner], **options)

    def add_queue(self, name, **spec):
        self.others[name] = {
            "apiVersion": "scheduling.volcano.sh/v1beta1",
            "kind": "Queue",
            "metadata": {"name": name},
            "spec": spec,
        }

    def chip_users(self):
        """Count the bound pods by node and chip."""
        return Counter(
            (pod["spec"]["nodeName"], chip)
            for pod in self.pods.values()
            if pod["spec"].get("nodeName")
            for chip in pod["metadata"]["annotations"][self.resource].split(",")
        )

    def terminate(self, name, grace_s=30):
        """Delete a pod, which stays until the test removes it."""
        self.pods[name]["metadata"]["deletionTimestamp"] = format_timestamp(self.now_s + grace_s)
        self.pods[name]["spec"]["terminationGracePeriodSeconds"] = grace_s

    def delete_pods(self, job):
        self.pods = {name: pod for name, pod in self.pods.items() if _job_of(name) != job}

    def nodes_of(self, job):
        """Return the nodes of a job's pods by number, None for pending pods."""
        names = sorted((len(name), name) for name in self.pods if _job_of(name) == job)
        return [self.pods[name]["spec"].get("nodeName") for _, name in names]

    def dump(self):
        kinds = (self.nodes, self.pods, self.groups, self.others)
        items = [obj for objects in kinds for obj in objects.values()]
        return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})

    def snapshot(self):
        """Return the arguments of a cycle."""
        decoded = decode([InputSource("cluster.json", self.dump().encode())], with_preferences=True)
        state = build_cluster_state(decoded, with_preferences=True)
        return build_gang_input(decoded, state, config=self.config), state.tables, state.classifier

    def decide(self, snapshot=None):
        """Run a cycle without carrying out its decisions."""
        self.now_s += 1
        gang_input, tables, classifier = snapshot or self.snapshot()
        before = dict(tables.ledger.holdings)
        result = self.scheduler.run_cycle(gang_input, tables, classifier, now_s=self.now_s)
        self.result = result
        assert tables.ledger.holdings == before
        return result

    def cycle(self):
        """Run a cycle, bind and delete its pods, and let the scheduler see the bindings."""
        gang_input, tables, _ = snapshot = self.snapshot()
        result = self.decide(snapshot)
        jobs = {job.key: job for job in gang_input.jobs}
        for assignment in result.assignments:
            pod, node = (
                self.pods[assignment.task.pod.name],
                tables.ledger.nodes[assignment.holding.row],
            )
            npu = gang_input.npu_nodes.get(assignment.node)
            pod["metadata"]["annotations"] |= pod_annotations(
                jobs[assignment.job], assignment, npu, node
            )
            for allocation in assignment.allocations:
                pod["metadata"]["annotations"] |= tables.families[allocation.family].encode(
                    allocation
                )
            pod["spec"]["nodeName"], pod["status"]["phase"] = assignment.node, "Running"
        for eviction in result.evictions:
            del self.pods[eviction.task.pod.name]
        if result.assignments:
            self.scheduler.history.observe(self.snapshot()[0], self.now_s)
        return result


def _job_of(pod_name):
    return pod_name.rpartition("-")[0]
